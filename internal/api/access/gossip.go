package access

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// gossipKeyBytes is the size of an AES-256 key.
const gossipKeyBytes = 32

// AddGossipKey appends a new key to a file of gossip keys, and creates the file if necessary. It
// returns the number of keys.
func AddGossipKey(path string) (keys int, err error) {
	var b [gossipKeyBytes]byte
	_, _ = rand.Read(b[:]) // it never fails
	err = changeKeys(path, true, func(lines []string) ([]string, error) {
		return append(lines, base64.StdEncoding.EncodeToString(b[:])), nil
	}, &keys)
	return keys, err
}

// UseGossipKey moves the last key of a file to the front, which makes it the encryption key.
func UseGossipKey(path string) (keys int, err error) {
	err = changeKeys(path, false, func(lines []string) ([]string, error) {
		if len(lines) < 2 {
			return nil, errors.New("it has only one key: add another first")
		}
		return slices.Insert(lines[:len(lines)-1], 0, lines[len(lines)-1]), nil
	}, &keys)
	return keys, err
}

// PruneGossipKeys removes all keys of a file but the first.
func PruneGossipKeys(path string) (keys int, err error) {
	err = changeKeys(path, false, func(lines []string) ([]string, error) {
		if len(lines) == 0 {
			return nil, errors.New("it holds no key")
		}
		return lines[:1], nil
	}, &keys)
	return keys, err
}

// isGossipKey reports whether a line is a key that nodes accept: base64 of 16, 24 or 32 bytes.
func isGossipKey(line string) bool {
	key, err := base64.StdEncoding.DecodeString(line)
	return err == nil && (len(key) == 16 || len(key) == 24 || len(key) == gossipKeyBytes)
}

// changeKeys rewrites a file of keys. Comments move before the keys.
func changeKeys(path string, create bool, change func([]string) ([]string, error), count *int) error {
	text, err := os.ReadFile(path)
	if err != nil && (!create || !errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	var keys, comments []string
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		switch line = strings.TrimSpace(line); {
		case line == "":
		case strings.HasPrefix(line, "#"):
			comments = append(comments, line)
		case !isGossipKey(line): // it may be another kind of file
			return fmt.Errorf("line %d is not a key: the file was not changed", n)
		default:
			keys = append(keys, line)
		}
	}
	if keys, err = change(keys); err != nil {
		return err
	}
	*count = len(keys)
	mode := fs.FileMode(0o600)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	return WriteFile(path, []byte(strings.Join(append(comments, keys...), "\n")+"\n"), mode)
}
