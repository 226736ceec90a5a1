package cluster

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"
)

// Keys encrypt the gossip (AES-GCM). The file has one key per line, base64 of 16, 24 or 32 bytes;
// it may have empty lines and comments that begin with #. The first key encrypts, all of them
// decrypt. To change the key without losing a member, do this on every node:
//
//  1. add the new key at the end;
//  2. once every node has it, move it to the front;
//  3. once every node has done so, remove the old one.
//
// Changes of the file take effect without a restart.

// maxKeys limits the number of keys, because an unreadable packet is tried with each one.
const maxKeys = 16

// readKeys returns the keys of a file, in order. Errors name the line, never the key.
func readKeys(path string) ([][]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var keys [][]byte
	var errs []error
	lines := bufio.NewScanner(bytes.NewReader(b))
	for n := 1; lines.Scan(); n++ {
		text := strings.TrimSpace(lines.Text())
		if text == "" || text[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(text)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("line %d is not base64", n))
		case memberlist.ValidateKey(key) != nil:
			errs = append(errs, fmt.Errorf("line %d: a key has 16, 24 or 32 bytes, this one %d", n, len(key)))
		case !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }):
			keys = append(keys, key)
		}
	}
	if err := lines.Err(); err != nil {
		errs = append(errs, err)
	}
	if len(errs) == 0 && len(keys) == 0 {
		errs = append(errs, errors.New("the file has no key"))
	}
	if len(keys) > maxKeys {
		errs = append(errs, fmt.Errorf("%d keys are too many, at most %d", len(keys), maxKeys))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("gossip keys %s: %w", path, errors.Join(errs...))
	}
	return keys, nil
}

// keyNames returns the names of the keys in use, and whether each encrypts or only decrypts, so
// that operators can follow a change of keys. A name is 32 bits of the key's hash, which reveal
// nothing about the key.
func (m *Membership) keyNames() map[string]string {
	names := map[string]string{}
	if m.ring == nil {
		return names
	}
	name := func(key []byte) string {
		sum := sha256.Sum256(key)
		return hex.EncodeToString(sum[:4])
	}
	for _, k := range m.ring.GetKeys() {
		names[name(k)] = "decrypts"
	}
	names[name(m.ring.GetPrimaryKey())] = "encrypts"
	return names
}

// useKeys makes the ring contain exactly the given keys, the first as the primary. Packets with a
// key that remains in the ring stay readable throughout.
func useKeys(ring *memberlist.Keyring, keys [][]byte) error {
	var errs []error
	for _, k := range keys {
		errs = append(errs, ring.AddKey(k))
	}
	errs = append(errs, ring.UseKey(keys[0]))
	for _, old := range ring.GetKeys() {
		if !slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, old) }) {
			errs = append(errs, ring.RemoveKey(old))
		}
	}
	return errors.Join(errs...)
}
