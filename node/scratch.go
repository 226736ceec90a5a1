package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// scratch is a node's own folder for temporary files. They may hold customers' data, so the folder
// of a killed node must not stay: a node locks its folder, and removes the unlocked ones beside it.
type scratch struct {
	dir  string
	lock *os.File
}

const scratchPrefix = "footfall-scratch-"

// ensureScratch opens the node's scratch folder, unless it is open.
func (n *Node) ensureScratch() (err error) {
	if n.scratch != nil {
		return nil
	}
	if n.scratch, err = openScratch(n.cfg.ReportsFolder()); err != nil {
		return fmt.Errorf("reports.dir: %w", err)
	}
	return nil
}

func openScratch(parent string) (*scratch, error) {
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return nil, err
	}
	others, err := os.ReadDir(parent)
	if err != nil {
		return nil, err
	}
	for _, e := range others {
		if matches, _ := filepath.Match(scratchPrefix+"*", e.Name()); !matches || !e.IsDir() {
			continue
		}
		if abandoned, err := lockScratch(filepath.Join(parent, e.Name())); err == nil {
			_ = abandoned.Close() // it may belong to another user
		}
	}
	// The folder gets its name once it is locked, so that no starting node removes it.
	fresh, err := os.MkdirTemp(parent, "."+scratchPrefix)
	if err != nil {
		return nil, err
	}
	s, err := lockScratch(fresh)
	if err != nil {
		return nil, err
	}
	s.dir = filepath.Join(parent, filepath.Base(fresh)[1:])
	return s, os.Rename(fresh, s.dir)
}

func lockScratch(dir string) (*scratch, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &scratch{dir, f}, nil
}

// Close removes the folder.
func (s *scratch) Close() error { return errors.Join(os.RemoveAll(s.dir), s.lock.Close()) }
