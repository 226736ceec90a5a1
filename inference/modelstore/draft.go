package modelstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"footfall/inference"
)

// draft is a directory that will become a version.
type draft struct {
	name  string
	dir   string
	text  []byte
	paths []string
	// files is the digest, set by copy.
	files string
}

// newDraft checks that a directory can be a version of a model.
func newDraft(name, dir string) (*draft, error) {
	c, err := inference.ReadContract(dir)
	if err != nil {
		return nil, err
	}
	if err := c.Check(name, c.Version); err != nil {
		return nil, err
	}
	d := &draft{name: name, dir: dir}
	if d.text, err = os.ReadFile(filepath.Join(dir, contractFile)); err != nil {
		return nil, err
	}
	if d.paths, err = files(dir); err != nil {
		return nil, err
	}
	if info, err := os.Stat(filepath.Join(dir, "saved_model.pb")); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(errors.New("saved_model.pb is missing"), err)
	}
	return d, nil
}

// copy copies all files but the contract, and computes their digest.
func (d *draft) copy(to func(path string) (io.WriteCloser, error)) error {
	var entries []entry
	for _, path := range d.paths {
		w, err := to(path)
		if err != nil {
			return err
		}
		e, err := read(d.dir, path, w)
		if err := errors.Join(err, w.Close()); err != nil {
			return err
		}
		entries = append(entries, e)
	}
	d.files = digest(entries)
	return nil
}

var (
	versionLine = regexp.MustCompile(`(?m)^version:[^\n]*$`)
	filesLine   = regexp.MustCompile(`(?m)^files:[^\n]*\n`)
)

// contract returns model.yaml with the version number and the digest. The rest of its text does not
// change.
func (d *draft) contract(number int) ([]byte, error) {
	text := filesLine.ReplaceAll(d.text, nil)
	text = versionLine.ReplaceAll(text, []byte("version: "+strconv.Itoa(number)+"\nfiles: "+d.files))
	c, err := inference.ParseContract(text)
	if err != nil {
		return nil, err
	}
	if c.Files != d.files {
		return nil, fmt.Errorf("%s: write version on a line of its own", filepath.Join(d.dir, contractFile))
	}
	return text, c.Check(d.name, number)
}
