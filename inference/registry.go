package inference

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"footfall/messages/redact"
)

// Registry lists the models of a location at one moment. It is immutable: refreshing returns
// another registry, in which an unchanged version has the same *Contract.
type Registry struct {
	dir    string
	models []Model
}

// Model is a model of a registry.
type Model struct {
	Name string
	// Versions are in descending order, unreadable names last.
	Versions []Version
	// Err is why there are no versions.
	Err error
}

// Version is a version of a model.
type Version struct {
	// Name is the name of its directory: the version number, if it is valid.
	Name string
	Dir  string
	// Contract is nil if Err is set.
	Contract *Contract
	// Err is why the version can't be loaded.
	Err error
	// Stamp changes with the version's files. They should never change.
	Stamp string
}

// NewRegistry returns a registry of models that the caller has listed, in order of name, with
// versions in descending order.
func NewRegistry(models []Model) *Registry { return &Registry{models: models} }

// OpenRegistry lists the models in a directory: "file:./models" or a path. Errors are about the
// directory as a whole; a model or version has its own Err.
func OpenRegistry(location string) (*Registry, error) {
	dir, err := Directory(location)
	if err != nil {
		return nil, err
	}
	return (&Registry{dir: dir}).Refresh()
}

// Refresh lists the directory of the registry again.
func (r *Registry) Refresh() (*Registry, error) {
	entries, err := os.ReadDir(r.dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("models: there is no directory %s: %w", r.dir, fs.ErrNotExist)
	case err != nil:
		return nil, fmt.Errorf("models: %w", err)
	}
	next := &Registry{dir: r.dir}
	for _, name := range directories(r.dir, entries) {
		if m, ok := r.readModel(name); ok {
			next.models = append(next.models, m)
		}
	}
	return next, nil
}

// namePattern is the schema's pattern for names, which become directories and metric labels.
var namePattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,62}$`)

// ValidName reports whether a model may have a name.
func ValidName(name string) bool { return namePattern.MatchString(name) }

// Directory returns the path of a location.
func Directory(location string) (string, error) {
	scheme, rest, found := strings.Cut(location, ":")
	if !found {
		scheme, rest = "file", location
	}
	switch {
	case scheme != "file":
		return "", fmt.Errorf("models: scheme %q is not supported: name a directory, like file:./models", scheme)
	case strings.HasPrefix(rest, "//"):
		// In file://host/srv/models the host names another machine.
		u, err := url.Parse(location)
		if err != nil || u.Host != "" && u.Host != "localhost" {
			return "", fmt.Errorf("models: %q names no directory of this machine: write file:./models or file:///srv/models", redact.URL(location))
		}
		rest = u.Path
	}
	if rest == "" {
		return "", errors.New("models: the location is empty: name a directory, like file:./models")
	}
	return filepath.Clean(rest), nil
}

// directories returns the names of the directories among entries, including links to directories.
// It leaves out hidden ones, where tools keep their files.
func directories(dir string, entries []fs.DirEntry) []string {
	var names []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") {
			continue
		}
		if info, err := os.Stat(filepath.Join(dir, e.Name())); err == nil && info.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

// DraftPrefix begins the name of the directory in which a publisher writes a version.
const DraftPrefix = ".draft-"

// readModel lists the versions of a model. ok is false while its first version is being published.
func (r *Registry) readModel(name string) (m Model, ok bool) {
	m = Model{Name: name}
	dir := filepath.Join(r.dir, name)
	if !namePattern.MatchString(name) {
		m.Err = fmt.Errorf("%s: %q is not a valid model name: use lower-case letters, digits and _, starting with a letter", dir, name)
		return m, true
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		m.Err = err
		return m, true
	}
	for _, v := range directories(dir, entries) {
		m.Versions = append(m.Versions, r.readVersion(name, v))
	}
	if len(m.Versions) == 0 {
		if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), DraftPrefix) }) {
			return m, false
		}
		m.Err = fmt.Errorf("%s: there is no version: put the model into %s", dir, filepath.Join(dir, "1"))
	}
	number := func(v Version) int {
		n, _ := VersionNumber(v.Name)
		return n
	}
	slices.SortStableFunc(m.Versions, func(a, b Version) int { return cmp.Compare(number(b), number(a)) })
	return m, true
}

// VersionNumber returns the version number of a directory name.
func VersionNumber(folder string) (int, bool) {
	n, err := strconv.ParseInt(folder, 10, 32)
	if err != nil || n < 1 || strconv.FormatInt(n, 10) != folder {
		return 0, false
	}
	return int(n), true
}

// readVersion returns the known version if its files have not changed.
func (r *Registry) readVersion(name, folder string) Version {
	v := Version{Name: folder, Dir: filepath.Join(r.dir, name, folder)}
	v.Stamp = stamp(v.Dir)
	if known, ok := r.Version(name, folder); ok && known.Stamp == v.Stamp {
		return known
	}
	c, err := r.readContract(name, folder, v.Dir)
	if err != nil {
		v.Err = fmt.Errorf("%s: %w", v.Dir, err)
		return v
	}
	v.Contract = c
	return v
}

// stamp returns a hash of the names, sizes and modification times of a directory's files.
func stamp(dir string) string {
	h := xxhash.New()
	//nolint:errcheck // unreadable files are left out, and reading the version reports them
	filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := e.Info(); err == nil && !e.IsDir() {
			fmt.Fprintf(h, "%s %d %d\n", path, info.Size(), info.ModTime().UnixNano())
		}
		return nil
	})
	return strconv.FormatUint(h.Sum64(), 16)
}

// readContract reads and checks the contract of a version.
func (r *Registry) readContract(name, folder, dir string) (*Contract, error) {
	number, ok := VersionNumber(folder)
	if !ok {
		return nil, fmt.Errorf("%q is not a version: use whole numbers from 1, without leading zeros", folder)
	}
	c, err := ReadContract(dir)
	if err != nil {
		return nil, err
	}
	if err := c.Check(name, number); err != nil {
		return nil, err
	}
	info, err := os.Stat(filepath.Join(dir, "saved_model.pb"))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("saved_model.pb is missing: %w", fs.ErrNotExist)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("saved_model.pb is not a file")
	}
	return c, nil
}

// ReadContract reads model.yaml in a version's directory.
func ReadContract(dir string) (*Contract, error) {
	path := filepath.Join(dir, "model.yaml")
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("model.yaml is missing: %w", fs.ErrNotExist)
	case err != nil:
		return nil, err
	case info.Size() > maxContract:
		return nil, &ContractError{Fields: []FieldError{{Reason: fmt.Sprintf("is longer than %d bytes", maxContract)}}}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return ParseContract(text)
}

// Models returns the models in order of name. The caller must not change them.
func (r *Registry) Models() []Model { return r.models }

// Contract returns the contract of a version; nil if the registry has none.
func (r *Registry) Contract(model, version string) *Contract {
	v, _ := r.Version(model, version)
	return v.Contract
}

// Version returns a version by its name.
func (r *Registry) Version(model, version string) (Version, bool) {
	for _, m := range r.models {
		if m.Name != model {
			continue
		}
		for _, v := range m.Versions {
			if v.Name == version {
				return v, true
			}
		}
	}
	return Version{}, false
}
