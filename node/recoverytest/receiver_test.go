package recoverytest_test

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
)

// receiver is a webhook that keeps a list of each audience's members, as
// docs/guides/send-to-destinations.md tells receivers to. It outlives every disaster.
type receiver struct {
	url string
	// sweeps says that it deletes the rows that a resynchronisation has not repeated. Otherwise it
	// knows only entries and exits.
	sweeps bool

	mu   sync.Mutex
	seen map[string]bool // by transition ID
	// list has the sequence of each row's last entry.
	list map[listRow]uint64
	// newEntries counts the entries for which a receiver would send a message.
	newEntries map[listRow]int
	// calls has the calls for each customer ID, to explain a difference.
	calls   map[string][]string
	resyncs int
	// erased are the IDs whose erase has returned a receipt.
	erased map[string]bool
	faults []string
}

type listRow struct{ audience, customer, record string }

// receivedTransition is the field data of a call.
type receivedTransition struct {
	ID, Audience, Change, Cause string
	Customer                    string `json:"customer_id"`
	Record                      string `json:"record_id"`
	Shard                       uint32
	Sequence                    json.Number
	Resync                      struct {
		Shards        uint32
		FirstSequence json.Number `json:"first_sequence"`
	}
}

func newReceiver(t *testing.T, sweeps bool) *receiver {
	t.Helper()
	r := &receiver{
		sweeps: sweeps, seen: map[string]bool{}, list: map[listRow]uint64{}, newEntries: map[listRow]int{},
		calls: map[string][]string{}, erased: map[string]bool{},
	}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	r.url = server.URL
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	var call struct{ Data receivedTransition }
	if err := json.NewDecoder(req.Body).Decode(&call); err != nil {
		w.WriteHeader(http.StatusInternalServerError) // the caller was killed
		return
	}
	r.apply(call.Data)
}

func (r *receiver) apply(tr receivedTransition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen[tr.ID] {
		return
	}
	r.seen[tr.ID] = true
	if tr.Change == "resynced" {
		if r.sweeps {
			maps.DeleteFunc(r.list, func(row listRow, sequence uint64) bool {
				return crc32.ChecksumIEEE([]byte(row.record))%tr.Resync.Shards == tr.Shard && sequence < parseSequence(tr.Resync.FirstSequence)
			})
		}
		return
	}
	r.calls[tr.Customer] = append(r.calls[tr.Customer], fmt.Sprintf("%s %s (%s, record %s)", tr.Change, tr.Audience, tr.Cause, tr.Record))
	if tr.Cause == "resync" {
		r.resyncs++
	}
	row := listRow{tr.Audience, tr.Customer, tr.Record}
	if tr.Change == "left" {
		delete(r.list, row)
		return
	}
	_, listed := r.list[row]
	r.list[row] = parseSequence(tr.Sequence)
	if r.erased[tr.Customer] {
		r.faults = append(r.faults, fmt.Sprintf("%s entered after the erase: %q", tr.Customer, r.calls[tr.Customer]))
	}
	if tr.Cause != "resync" {
		if r.newEntries[row]++; r.newEntries[row] > 1 || listed {
			r.faults = append(r.faults, fmt.Sprintf("%s is a new entry twice: %q", tr.Customer, r.calls[tr.Customer]))
		}
	}
}

func parseSequence(n json.Number) uint64 {
	sequence, _ := n.Int64() // 0 if it is missing, which a sweep then shows
	return uint64(sequence)
}

func (r *receiver) noteErased(ids ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		r.erased[id] = true
	}
}

// members returns the sorted audiences of each customer on the list.
func (r *receiver) members() map[string][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	members := map[string][]string{}
	for row := range r.list {
		members[row.customer] = append(members[row.customer], row.audience)
		slices.Sort(members[row.customer])
	}
	return members
}

func (r *receiver) callsFor(customer string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls[customer])
}

// summary returns the numbers of calls and of resynchronisations, and the calls that were wrong.
func (r *receiver) summary() (calls, resyncs int, faults []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.seen), r.resyncs, slices.Clone(r.faults)
}
