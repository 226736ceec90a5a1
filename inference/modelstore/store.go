package modelstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"gocloud.dev/blob"

	"footfall/inference"
	"footfall/store/objectstore"
)

// Options configure a store. All have defaults.
type Options struct {
	// Cache is the directory for local copies. Only object stores need it.
	Cache string
	// CacheBytes limits the size of the copies, except for the last one: 4 GiB by default.
	CacheBytes int64
	// Versions is the maximum number of listed versions per model, 32 by default. The highest are
	// listed, and the versions that Keep selects.
	Versions int
	// Bucket, if set, replaces the object store of the location. It is closed with the store.
	Bucket *blob.Bucket
}

func (o *Options) applyDefaults() {
	o.CacheBytes = cmp.Or(o.CacheBytes, 4<<30)
	o.Versions = cmp.Or(o.Versions, 32)
}

// source is a directory or an object store.
type source interface {
	// list returns the current versions; before has the known ones.
	list(ctx context.Context, before *inference.Registry, keep func(model, version string) bool) (*inference.Registry, error)
	// fetch returns a local directory with the verified files of a version.
	fetch(ctx context.Context, model string, v inference.Version) (string, error)
	publish(ctx context.Context, name, dir string) (string, error)
	close() error
}

// Store has the versions of models. It is safe for concurrent use.
type Store struct {
	source source
	keep   func(model, version string) bool

	mu       sync.Mutex
	registry *inference.Registry
	err      error
}

// Open prepares a store: a directory ("file:./models", or a path) or the URL of an object store
// (see [objectstore.Parse]). It reads nothing yet: see Refresh.
func Open(ctx context.Context, location string, o Options) (*Store, error) {
	o.applyDefaults()
	s := &Store{registry: inference.NewRegistry(nil), keep: func(string, string) bool { return false }}
	if o.Bucket == nil && !objectstore.IsURL(location) {
		dir, err := inference.Directory(location)
		if err != nil {
			return nil, err
		}
		s.source = &local{dir: dir}
		return s, nil
	}
	b, err := newBucket(ctx, location, o)
	if err != nil {
		return nil, err
	}
	s.source = b
	return s, nil
}

// Keep sets which versions stay listed, however many higher ones there are. Call it before the
// first Refresh.
func (s *Store) Keep(keep func(model, version string) bool) { s.keep = keep }

// Refresh lists the current versions and reports whether they have changed. After an error the last
// list stays valid.
func (s *Store) Refresh(ctx context.Context) (r *inference.Registry, changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err = s.source.list(ctx, s.registry, s.keep)
	s.err = err
	if err != nil {
		return s.registry, false, err
	}
	if sameVersions(r, s.registry) {
		return s.registry, false, nil
	}
	s.registry = r
	return r, true, nil
}

// sameVersions reports whether two lists are of the same versions.
func sameVersions(a, b *inference.Registry) bool {
	text := func(err error) string {
		if err == nil {
			return ""
		}
		return err.Error()
	}
	x, y := a.Models(), b.Models()
	if len(x) != len(y) {
		return false
	}
	for i := range x {
		if x[i].Name != y[i].Name || text(x[i].Err) != text(y[i].Err) || len(x[i].Versions) != len(y[i].Versions) {
			return false
		}
		for j, v := range x[i].Versions {
			w := y[i].Versions[j]
			if v.Name != w.Name || v.Contract != w.Contract || text(v.Err) != text(w.Err) {
				return false
			}
		}
	}
	return true
}

// Registry returns the versions as of the last Refresh.
func (s *Store) Registry() *inference.Registry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.registry
}

// Err returns the error of the last Refresh.
func (s *Store) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Fetch returns a local directory with the files of a version. If they do not match the digest of
// the contract, it returns a [*DigestError]. Other errors are transient: [*inference.FetchError].
func (s *Store) Fetch(ctx context.Context, model string, v inference.Version) (dir string, err error) {
	if v.Contract == nil {
		return "", v.Err
	}
	dir, err = s.source.fetch(ctx, model, v)
	if _, wrong := errors.AsType[*DigestError](err); err != nil && !wrong {
		err = &inference.FetchError{Err: err}
	}
	return dir, err
}

// Publish adds a directory as the next version of a model and returns its number. The directory has
// the files of an exported model and a model.yaml; the copy of model.yaml gets a new version and
// digest. After an error the version does not exist, but its number may be lost.
//
// It returns a [*inference.ContractError] if model.yaml is invalid or describes another model, or
// else the store's error.
func (s *Store) Publish(ctx context.Context, name, dir string) (version string, err error) {
	return s.source.publish(ctx, name, dir)
}

// Close closes the connections.
func (s *Store) Close() error { return s.source.close() }

// DigestError reports that a version's files do not match its contract.
type DigestError struct {
	Model, Version string
	Want, Have     string
}

func (e *DigestError) Error() string {
	return fmt.Sprintf("%s %s: its files have the digest %s, but model.yaml says %s: copy the version again, model.yaml last", e.Model, e.Version, e.Have, e.Want)
}

var errNoDigest = errors.New("model.yaml has no digest of the other files (files: sha256:…): publish the version with footfall models publish")
