// Command receive receives transitions from Footfall, checks their signatures, and keeps a list.
//
//	WEBHOOK_SECRET=whsec_… go run . 127.0.0.1:9000
package main

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"maps"
	"net/http"
	"os"
	"sync"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

type member struct {
	Audience   string
	RecordID   string `json:"record_id"`
	CustomerID string `json:"customer_id"`
}

type transition struct {
	member
	ID, Change, Cause string
	Shard             uint32
	Sequence          uint64
	Resync            struct {
		Shards        uint32
		FirstSequence uint64 `json:"first_sequence"`
	}
}

// list has the sequence of each member's entry. Use your database.
type list struct {
	mu      sync.Mutex
	members map[member]uint64
}

func (l *list) update(t *transition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch t.Change {
	case "entered":
		l.members[t.member] = t.Sequence
	case "left":
		delete(l.members, t.member)
	case "resynced": // after a recovery: the shard has repeated all its members
		maps.DeleteFunc(l.members, func(m member, sequence uint64) bool {
			return sequence < t.Resync.FirstSequence && crc32.ChecksumIEEE([]byte(m.RecordID))%t.Resync.Shards == t.Shard
		})
		fmt.Println(len(l.members), "members")
	}
}

func main() {
	signer, err := standardwebhooks.NewWebhook(os.Getenv("WEBHOOK_SECRET"))
	if err != nil {
		log.Fatal(err)
	}
	members := &list{members: map[member]uint64{}}
	server := &http.Server{Addr: os.Args[1], ReadTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil || signer.Verify(body, r.Header) != nil {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		var message struct{ Data transition }
		if err := json.Unmarshal(body, &message); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		// The same ID may come again: store it with your work, and skip known IDs.
		t := &message.Data
		members.update(t)
		if t.Cause != "resync" { // send your message here
			fmt.Println(t.ID, t.CustomerID, t.Change, t.Audience)
		}
		w.WriteHeader(http.StatusNoContent)
	})}
	log.Fatal(server.ListenAndServe())
}
