package pebbledb

import (
	"encoding/json"
	"errors"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/google/uuid"

	"footfall/messages"
	"footfall/store"
)

// identityKey is the key of the identity, as JSON. The keys of the database itself sort before all
// keys that begin with a shard.
var identityKey = []byte("\x00identity")

var uuidKey = []byte("\x00uuid")

// CheckIdentity stores want in a new database. In an old one it fails with *messages.IdentityError
// for the first field that differs.
func (db *DB) CheckIdentity(want messages.Identity) error {
	leave, err := db.Enter()
	if err != nil {
		return err
	}
	defer leave()
	b, err := db.GetCopy(identityKey)
	if err != nil {
		return err
	}
	if b == nil {
		v, err := json.Marshal(want)
		if err != nil {
			return err
		}
		return db.SetSync(identityKey, v)
	}
	var have messages.Identity
	if err := json.Unmarshal(b, &have); err != nil {
		return db.FailCorrupt("identity of the "+db.name, err.Error())
	}
	return store.CompareIdentity(have, want)
}

// UUID returns the random name of the database. The first call creates it.
func (db *DB) UUID() (string, error) {
	leave, err := db.Enter()
	if err != nil {
		return "", err
	}
	defer leave()
	b, err := db.GetCopy(uuidKey)
	if err != nil {
		return "", err
	}
	if b != nil {
		return string(b), nil
	}
	id := uuid.NewString()
	return id, db.SetSync(uuidKey, []byte(id))
}

// GetCopy returns a copy of a value; nil without one. The caller must have called Enter.
func (db *DB) GetCopy(key []byte) ([]byte, error) {
	v, closer, err := db.Pebble.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, db.ReadError(strconv.Quote(string(key)), err)
	}
	out := append(make([]byte, 0, len(v)), v...)
	return out, closer.Close()
}

// SetSync writes one value durably. The caller must have called Enter.
func (db *DB) SetSync(key, value []byte) error {
	if err := db.CheckWritable(len(key) + len(value)); err != nil {
		return err
	}
	b := db.Pebble.NewBatch()
	if err := b.Set(key, value, nil); err != nil {
		return errors.Join(err, b.Close())
	}
	return db.Commit(b)
}
