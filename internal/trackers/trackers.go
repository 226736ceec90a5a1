package trackers

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/valyala/fastjson"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Request is an HTTP request of an SDK.
type Request struct {
	// Path is the path of the endpoint. It selects the protocol and, where the body is a single
	// call, the type of the call: /v1/track.
	Path string
	// Body is the decompressed body.
	Body []byte
	// Received is when the node has received the request.
	Received time.Time
	// Browser is set if a web page sent the request. Only then are times corrected for the sender's
	// clock skew.
	Browser bool
	// Rules say which texts stand for a missing ID, and which calls become custom events.
	Rules *messages.Rules
}

// Batch is the content of a request.
type Batch struct {
	// Key is the write key in the body; "" if there is none.
	Key   string
	Calls []Call
}

// Call is one call of an SDK, such as track or page.
type Call struct {
	// Name is the shop's name for the call, such as "Order Completed". A call without a name uses
	// its type, such as "page".
	Name string
	// Library names the SDK with its version: "analytics-python 2.4.0".
	Library string
	// Events are the events that the call maps to; none if the call is ignored. They are not
	// validated, and may lack a customer, for example. Only a call that is not valid JSON has
	// FieldError and Raw set.
	Events []messages.DecodedEvent
}

// protocol describes the request format of a vendor's SDKs.
type protocol struct {
	// list is the member of a body that has several calls.
	list string
	// read reads the call's IDs and time, and adds its events.
	read func(*call)
	// sent is the member with the time of the request by the sender's clock.
	sent string
}

var (
	segment  = &protocol{"batch", (*call).segment, "sentAt"}
	snowplow = &protocol{"data", (*call).snowplow, "stm"}
)

// callTypes maps the last path segment of an endpoint to the type of its call; "" for batches.
var callTypes = map[string]string{
	"t": "track", "i": "identify", "p": "page", "s": "screen", "g": "group", "a": "alias",
	"track": "track", "identify": "identify", "page": "page", "screen": "screen", "group": "group", "alias": "alias",
	"batch": "", "b": "", "import": "",
}

// protocolOf returns the protocol of a path, nil for another path. kind is the type of a single
// call.
func protocolOf(p string) (_ *protocol, kind string) {
	p = path.Clean(p)
	if p == "/com.snowplowanalytics.snowplow/tp2" {
		return snowplow, ""
	}
	dir, last := path.Split(p)
	kind, ok := callTypes[last]
	if !ok || dir != "/v1/" && p != "/beacon/v1/batch" {
		return nil, ""
	}
	return segment, kind
}

// Limits on the cost of a request, since an attacker can send one with a web page's key. One byte
// of JSON may take fifty bytes of memory.
const (
	// maxCallBytes is the maximum size of a call. Most SDKs refuse more than 32 KiB.
	maxCallBytes = 512 << 10
	// maxParts is the maximum number of events and line items in a request.
	maxParts = 1 << 18
)

// Decode reads the calls of a request, in order of time. The error says why the body has no calls;
// one invalid call does not affect the others.
func Decode(r *Request) (*Batch, error) {
	p, kind := protocolOf(r.Path)
	if p == nil {
		return nil, errors.New("there is no tracker with the path " + r.Path)
	}
	parts, rest, err := messages.SplitJSONList(r.Body, p.list)
	if err != nil {
		return nil, err
	}
	d, batch := &decoder{Request: r, protocol: p, kind: kind}, &Batch{}
	switch {
	case parts != nil:
		if len(rest) > maxCallBytes {
			return nil, fmt.Errorf("the request has %d bytes beside its calls, more than %d", len(rest), maxCallBytes)
		}
		if d.envelope, err = parse(new(fastjson.Parser), rest); err != nil {
			return nil, err
		}
		unescapeAll(d.envelope)
		batch.Key = string(d.envelope.GetStringBytes("writeKey"))
	case kind == "":
		return nil, fmt.Errorf("the body has no list %q", p.list)
	default:
		parts = [][]byte{rest}
	}
	if p == snowplow {
		d.readItems(parts)
	}
	people := make([]person, len(parts))
	batch.Calls = make([]Call, len(parts))
	var made atomic.Int64
	messages.ParallelFor(len(parts), func(i int) {
		if made.Load() > maxParts {
			return
		}
		c := callPool.Get().(*call)
		c.decode(d, parts[i])
		made.Add(int64(len(c.Events) + c.lines))
		batch.Calls[i], people[i] = c.Call, c.person
		c.decoder, c.part = nil, nil // otherwise the pool retains the request
		callPool.Put(c)
	})
	if made.Load() > maxParts {
		return nil, fmt.Errorf("the request has more than %d events and lines of orders", maxParts)
	}
	sortByTime(batch.Calls, people)
	identifyGuests(batch.Calls, people)
	for i := range people {
		batch.Key = cmp.Or(batch.Key, people[i].key)
	}
	return batch, nil
}

// decoder holds the state that the calls of a request share. It is immutable while they are
// decoded.
type decoder struct {
	*Request
	*protocol
	// envelope is the body without its calls; nil if it is a call itself.
	envelope *fastjson.Value
	// kind is the type of a call that does not name it.
	kind string
	// items are the products of Snowplow's legacy transactions, by order number.
	items map[string][]propertyValues
}

// person identifies who made a call, and when.
type person struct {
	// user and guest are the customer IDs; "" if the call does not have them.
	user, guest string
	at          time.Time
	// key is the write key, if the call has it.
	key string
}

// call is the state while a call is decoded.
type call struct {
	*decoder
	Call
	person
	// callID is the ID that the SDK has given the call, the same in every attempt to send it.
	callID string
	// url is the page on which a browser has made the call.
	url string
	// lines is the number of lines of the call's order.
	lines int
	// part is the raw JSON of the call, and body its parsed form. properties is the call's payload.
	part             []byte
	body, properties *fastjson.Value

	// The remaining fields are buffers that the next call reuses. A parsed value is valid until its
	// parser is used again.
	reader
	parser, eventParser, contextParser fastjson.Parser
	products                           []propertyValues
	library                            string
}

var callPool = sync.Pool{New: func() any { return new(call) }}

func (c *call) decode(d *decoder, part []byte) {
	c.decoder, c.Call, c.person, c.callID, c.url, c.lines, c.part, c.properties = d, Call{}, person{}, "", "", 0, part, nil
	if err := c.parse(); err != nil {
		c.Name, c.at = "invalid", d.Received
		c.Events = []messages.DecodedEvent{{FieldError: &messages.FieldError{Reason: err.Error()}, Raw: part}}
		return
	}
	c.read(c)
	c.Name = truncateName(c.Name)
}

func (c *call) parse() (err error) {
	if len(c.part) > maxCallBytes {
		return fmt.Errorf("has %d bytes, more than %d", len(c.part), maxCallBytes)
	}
	if c.body, err = parse(&c.parser, c.part); err == nil && c.body.Type() != fastjson.TypeObject {
		err = errors.New("must be an object, not " + c.body.Type().String())
	}
	return err
}

// setID sets the ID of the call. Programs without an SDK may send none: then it is a hash of the
// call.
func (c *call) setID(v *fastjson.Value) {
	if c.callID = c.text(v); c.callID == "" {
		c.callID = strconv.FormatUint(xxhash.Sum64(c.part), 36)
	}
}

// setLibrary sets the name of the SDK. It reuses the previous string, which is nearly always equal.
func (c *call) setLibrary(name, version []byte) {
	c.buffer = append(append(append(c.buffer[:0], name...), ' '), version...)
	if full := bytes.TrimSpace(c.buffer); string(full) != c.library {
		c.library = truncateName(string(full))
	}
	c.Library = c.library
}

// setCustomerIDs sets the user ID and the guest ID of the call.
func (c *call) setCustomerIDs(user, guest string) {
	c.user = messages.NormalizeID(c.normalizeID(user))
	if guest = c.normalizeID(guest); guest != "" {
		c.guest = guestID(guest)
	}
}

// guestID returns the customer ID for an anonymous ID.
func guestID(anonymous string) string { return messages.NormalizeID(messages.GuestPrefix + anonymous) }

// normalizeID normalizes an ID as imports do. It returns "" for a placeholder: one of the rules'
// missing IDs, or 0 and false, which PHP writes.
func (d *decoder) normalizeID(id string) string {
	id = messages.TrimFloatSuffix(id)
	if id == "0" || id == "false" || d.Rules.IsMissing(id) {
		return ""
	}
	return id
}

// setTime sets the time of the call from the first of the members that holds a valid time. For
// browsers it corrects the clock skew, in whole minutes, so that network delay does not matter and
// a retried call gets the same time.
func (c *call) setTime(members ...string) {
	ok := false
	for _, name := range members {
		if c.at, ok = c.readTime(c.body.Get(name)); ok {
			break
		}
	}
	if ok && !c.Browser {
		return
	}
	sent, dated := c.readTime(c.body.Get(c.sent))
	if !dated {
		sent, dated = c.readTime(c.envelope.Get(c.sent))
	}
	if !dated {
		sent = c.Received
	}
	if !ok {
		c.at = sent
	}
	if c.Browser {
		c.at = c.at.Add(c.Received.Sub(sent).Round(time.Minute))
	}
}

// event adds an event of the person. The caller sets its kind. A browser's events have revision 0,
// so that they never replace a server's events, and reloading the page changes nothing.
func (c *call) event(id string) *footfallv1.Event {
	ev := c.add(id, cmp.Or(c.user, c.guest), c.at)
	if c.Browser {
		ev.Revision = new(uint32)
	}
	return ev
}

// add adds an event of a customer.
func (c *Call) add(id, customer string, at time.Time) *footfallv1.Event {
	ev := &footfallv1.Event{EventId: id, CustomerId: customer, Time: timestamp(at)}
	c.Events = append(c.Events, messages.DecodedEvent{Event: ev, EventID: id, CustomerID: customer})
	return ev
}

// sortByTime sorts the calls of a request. In a browser's batch, identify may stand last.
func sortByTime(calls []Call, people []person) {
	if slices.IsSortedFunc(people, func(a, b person) int { return a.at.Compare(b.at) }) {
		return
	}
	order := make([]int, len(calls))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return people[a].at.Compare(people[b].at) })
	sortedCalls, sortedPeople := make([]Call, len(calls)), make([]person, len(calls))
	for i, from := range order {
		sortedCalls[i], sortedPeople[i] = calls[from], people[from]
	}
	copy(calls, sortedCalls)
	copy(people, sortedPeople)
}

// identifyGuests adds identify events that merge guests into their users. It adds one per change of
// user, since nearly all calls have both IDs.
func identifyGuests(calls []Call, people []person) {
	var users map[string]string
	for i := range people {
		p := &people[i]
		if p.user == "" || p.guest == "" || users[p.guest] == p.user || max(len(p.user), len(p.guest)) > messages.MaxID {
			continue
		}
		if users == nil {
			users = map[string]string{}
		}
		users[p.guest] = p.user
		calls[i].addIdentify(p.guest, p)
	}
}

// addIdentify adds an event that merges an ID into the user. All such events of a user have the
// same ID and revision 0, so that repeats change nothing.
func (c *Call) addIdentify(id string, p *person) *footfallv1.Event {
	ev := c.add(p.user, id, p.at)
	ev.Revision = new(uint32)
	ev.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: p.user}}
	return ev
}
