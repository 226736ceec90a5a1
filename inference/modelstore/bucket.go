package modelstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"footfall/inference"
	"footfall/store/objectstore"
)

// reservationFile reserves a version number for a publisher.
const reservationFile = ".claim"

const (
	// maxObjects limits alisting.
	maxObjects = 1 << 18
	// maxContractBytes limits the size of model.yaml.
	maxContractBytes = 1 << 20
)

// bucket is a source backed by an object store.
type bucket struct {
	*blob.Bucket
	location string // for error messages
	versions int
	cache    *cache
}

func newBucket(ctx context.Context, location string, o Options) (*bucket, error) {
	if o.Cache == "" {
		return nil, errors.New("models: an object store needs a directory for local copies")
	}
	b := &bucket{Bucket: o.Bucket, location: location, versions: o.Versions}
	if b.Bucket == nil {
		u, err := objectstore.Parse(location)
		if err != nil {
			return nil, fmt.Errorf("models: %w", err)
		}
		if b.Bucket, err = u.Open(ctx); err != nil {
			return nil, fmt.Errorf("models: %w", err)
		}
		b.location = u.String()
	}
	var err error
	if b.cache, err = newCache(o.Cache, o.CacheBytes); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// listedVersion has the objects of a version.
type listedVersion struct {
	name  string
	files []object
	// contract is model.yaml; nil before it is written.
	contract *object
}

type object struct {
	// path is relative to the version.
	path  string
	size  int64
	stamp string
}

// list lists all objects and reads new contracts.
func (b *bucket) list(ctx context.Context, before *inference.Registry, keep func(model, version string) bool) (*inference.Registry, error) {
	found, err := b.objects(ctx)
	if err != nil {
		return nil, fmt.Errorf("models: %s: %w", b.location, err)
	}
	var models []inference.Model
	for _, name := range sortedKeys(found) {
		m := inference.Model{Name: name}
		versions := slices.SortedFunc(values(found[name]), func(x, y *listedVersion) int { return cmp.Compare(number(y.name), number(x.name)) })
		for i, l := range versions {
			if i >= b.versions && !keep(name, l.name) {
				continue
			}
			v, err := b.version(ctx, before, name, l)
			if err != nil {
				return nil, fmt.Errorf("models: %s: %s %s: %w", b.location, name, l.name, err)
			}
			if v != nil {
				m.Versions = append(m.Versions, *v)
			}
		}
		if len(m.Versions) > 0 {
			models = append(models, m)
		}
	}
	return inference.NewRegistry(models), nil
}

func number(version string) int {
	n, _ := inference.VersionNumber(version)
	return n
}

// objects returns the versions by model and name.
func (b *bucket) objects(ctx context.Context) (map[string]map[string]*listedVersion, error) {
	found := make(map[string]map[string]*listedVersion)
	it := b.List(nil)
	for n := 0; ; n++ {
		o, err := it.Next(ctx)
		switch {
		case errors.Is(err, io.EOF):
			return found, nil
		case err != nil:
			return nil, err
		case n == maxObjects:
			return nil, fmt.Errorf("it has more than %d objects: use a bucket or a prefix only for models", maxObjects)
		}
		parts := strings.SplitN(o.Key, "/", 3)
		if len(parts) < 3 || !inference.ValidName(parts[0]) || number(parts[1]) == 0 || o.IsDir {
			continue
		}
		versions := found[parts[0]]
		if versions == nil {
			versions = make(map[string]*listedVersion)
			found[parts[0]] = versions
		}
		l := versions[parts[1]]
		if l == nil {
			l = &listedVersion{name: parts[1]}
			versions[parts[1]] = l
		}
		f := object{parts[2], o.Size, fmt.Sprintf("%x %d %d", o.MD5, o.Size, o.ModTime.UnixNano())}
		if f.path == contractFile {
			l.contract = &f
		} else if !isHidden(f.path) {
			l.files = append(l.files, f)
		}
	}
}

// isHidden reports whether a path is not a file of the version: see [Digest].
func isHidden(p string) bool {
	return strings.HasSuffix(p, "/") || slices.ContainsFunc(strings.Split(p, "/"), func(part string) bool { return strings.HasPrefix(part, ".") })
}

// version reads a contract, unless it is known. It returns nil if there is none yet.
func (b *bucket) version(ctx context.Context, before *inference.Registry, model string, l *listedVersion) (*inference.Version, error) {
	if l.contract == nil {
		return nil, nil
	}
	if old, ok := before.Version(model, l.name); ok && old.Stamp == l.contract.stamp {
		return &old, nil
	}
	v := &inference.Version{Name: l.name, Stamp: l.contract.stamp}
	if l.contract.size > maxContractBytes {
		v.Err = fmt.Errorf("model.yaml is longer than %d bytes", maxContractBytes)
		return v, nil
	}
	text, err := b.ReadAll(ctx, path.Join(model, l.name, contractFile))
	if err != nil {
		if gcerrors.Code(err) == gcerrors.NotFound {
			return nil, nil // it was removed meanwhile
		}
		return nil, err
	}
	if v.Contract, v.Err = inference.ParseContract(text); v.Err == nil {
		v.Err = v.Contract.Check(model, number(l.name))
	}
	if v.Err == nil && v.Contract.Files == "" {
		v.Err = errNoDigest
	}
	if v.Err != nil {
		v.Contract = nil
	}
	return v, nil
}

// fetch returns the local copy of a version, which it makes if necessary.
func (b *bucket) fetch(ctx context.Context, model string, v inference.Version) (string, error) {
	return b.cache.get(model, v.Name, v.Contract.Files, func(part string) (string, error) {
		prefix := path.Join(model, v.Name) + "/"
		var entries []entry
		it := b.List(&blob.ListOptions{Prefix: prefix})
		for {
			o, err := it.Next(ctx)
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return "", err
			}
			name := strings.TrimPrefix(o.Key, prefix)
			if isHidden(name) {
				continue
			}
			e, err := b.download(ctx, o.Key, part, name)
			if err != nil {
				return "", err
			}
			if name != contractFile {
				entries = append(entries, e)
			}
		}
		return digest(entries), nil
	})
}

func (b *bucket) download(ctx context.Context, key, dir, name string) (entry, error) {
	r, err := b.NewReader(ctx, key, nil)
	if err != nil {
		return entry{}, err
	}
	defer r.Close() //nolint:errcheck // only read
	f, err := create(dir, name)
	if err != nil {
		return entry{}, err
	}
	e, err := tee(name, r, f)
	return e, errors.Join(err, f.Close())
}

// publish reserves a number, copies the files, and writes the contract last.
func (b *bucket) publish(ctx context.Context, name, dir string) (string, error) {
	d, err := newDraft(name, dir)
	if err != nil {
		return "", err
	}
	n, err := b.reserveVersion(ctx, name)
	if err != nil {
		return "", err
	}
	version := strconv.Itoa(n)
	// Canceling the context discards an unfinished object.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err = d.copy(func(file string) (io.WriteCloser, error) {
		return b.NewWriter(ctx, path.Join(name, version, file), &blob.WriterOptions{ContentType: "application/octet-stream"})
	})
	if err != nil {
		return "", err
	}
	text, err := d.contract(n)
	if err != nil {
		return "", err
	}
	return version, b.put(ctx, path.Join(name, version, contractFile), text)
}

// put writes a new object. It fails if the object exists.
func (b *bucket) put(ctx context.Context, key string, text []byte) error {
	w, err := b.NewWriter(ctx, key, &blob.WriterOptions{IfNotExist: true, ContentType: "text/plain; charset=utf-8"})
	if err != nil {
		return err
	}
	_, err = io.Copy(w, bytes.NewReader(text))
	return errors.Join(err, w.Close())
}

// reserveVersion reserves the next version number of a model permanently.
func (b *bucket) reserveVersion(ctx context.Context, name string) (int, error) {
	n := 0
	it := b.List(&blob.ListOptions{Prefix: name + "/", Delimiter: "/"})
	for {
		o, err := it.Next(ctx)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return 0, err
		}
		n = max(n, number(path.Base(strings.TrimSuffix(o.Key, "/"))))
	}
	for {
		n++
		err := b.put(ctx, path.Join(name, strconv.Itoa(n), reservationFile), []byte(time.Now().UTC().Format(time.RFC3339)+"\n"))
		if err == nil {
			return n, nil
		}
		if gcerrors.Code(err) != gcerrors.FailedPrecondition {
			return 0, err
		}
	}
}

func (b *bucket) close() error { return b.Close() }
