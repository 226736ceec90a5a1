package messages

import "footfall/messages/footfallv1"

// CustomerRecord is a customer's stored state. Stores do not interpret the value.
type CustomerRecord struct {
	ID    string
	Value []byte
}

// DeadLetter is an event, or a whole message, that could not be folded.
type DeadLetter struct {
	Position   Position
	Field      string
	Reason     string
	EventID    string
	CustomerID string
	// Type says how to read Body: EventRecord and JSONRecord are one event, with the bytes that it
	// had in the log; any other type is a whole message that could not be divided into events.
	Type RecordType
	Body []byte
}

// TransitionRow is a customer's transition into or out of an audience.
type TransitionRow struct {
	// Seq increases within a shard. The shard's owner assigns it.
	Seq uint64
	// Body is a footfallv1.Transition.
	Body []byte
}

// DeliveryRow is a destination's progress through the transitions of a shard.
type DeliveryRow struct {
	Destination string
	// Body is a footfallv1.Delivery. An empty one deletes the row.
	Body []byte
}

// ShardTransitions holds a shard's new transitions and the changes to its delivery progress.
type ShardTransitions struct {
	Shard      int
	Epoch      uint64
	Rows       []TransitionRow
	Deliveries []DeliveryRow
}

// DueCustomer is a customer whose audiences have to be evaluated at a given time.
type DueCustomer struct {
	// At is in Unix milliseconds.
	At int64
	ID string
}

// ShardValue is a small named value of a shard. Stores do not interpret it.
type ShardValue struct {
	// Name is text. The part before its first slash says which component the value belongs to.
	Name string
	// Body is the stored value. An empty body deletes it.
	Body []byte
}

// Checkpoint is an atomic change of a shard's durable state. A store writes all of it or nothing,
// and refuses it with [StaleEpochError] if the shard was acquired under a higher epoch.
type Checkpoint struct {
	Shard     int
	Epoch     uint64
	Meta      *footfallv1.CheckpointMeta
	Customers []CustomerRecord
	// Dead has the new dead letters, in order of position. Their positions are higher than the
	// positions of all earlier checkpoints. The store ignores a dead letter with a lower position: it
	// was written before, even if it has been removed since.
	Dead []DeadLetter
	// DueThrough, if above 0, deletes the shard's due times up to and including it, before Due is
	// written.
	DueThrough int64
	// Due has new due times, including for customers who are not in the checkpoint.
	Due []DueCustomer
	// Values has the values of the shard that change with the checkpoint.
	Values []ShardValue
	// Release ends the ownership of the shard with this checkpoint.
	Release bool
}

// Identity holds the settings that folded state depends on in addition to the log. It is stored
// when log and store are created, and must match at every start.
type Identity struct {
	// FoldVersion is the fold version of the store. It is 0 for a log, since events do not depend
	// on the fold.
	FoldVersion int `json:"fold_version,omitempty"`
	Shards      int `json:"shards"`
	// Timezone is the name of the time zone. Its offsets are part of the log: see footfallv1.Rules.
	Timezone string `json:"timezone"`
	Currency string `json:"currency"`
}
