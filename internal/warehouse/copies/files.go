package copies

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"footfall/internal/warehouse"
	"footfall/messages"
)

// root is the folder of the warehouse that has the copies.
const root = "copies"

const (
	logFile = root + "/log"
	// listTimeout bounds how long the start of a node waits for a warehouse that does not answer.
	// fileTimeout bounds the transfer of a file.
	listTimeout = 5 * time.Second
	fileTimeout = 30 * time.Second
)

// files reads and writes the copies in a warehouse. They are compressed with gzip, whose checksum
// reveals damage.
type files struct{ *warehouse.Warehouse }

// claim marks the copies as a log's, and fails if they belong to another log. Otherwise a new
// cluster with the wrong warehouse.url would adopt and overwrite them.
func (f files) claim(ctx context.Context, log string) error {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	have, err := f.Get(ctx, logFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f.Put(ctx, logFile, []byte(log))
	case err == nil && string(have) != log:
		return fmt.Errorf("%s belongs to another log: set warehouse.url to an empty location, or run 'footfall rebuild'", f.Location())
	}
	return err
}

func (f files) list(ctx context.Context, folder string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return f.Paths(ctx, folder)
}

func (f files) write(ctx context.Context, path string, body []byte) error {
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
	if err != nil {
		return err
	}
	if _, err := z.Write(body); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, fileTimeout)
	defer cancel()
	return f.Put(ctx, path, packed.Bytes())
}

func (f files) read(ctx context.Context, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fileTimeout)
	defer cancel()
	body, err := f.Get(ctx, path)
	if err != nil {
		return nil, err
	}
	z, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		body, err = io.ReadAll(z)
	}
	if err != nil {
		return nil, f.corrupt(path, err)
	}
	return body, nil
}

func (f files) remove(ctx context.Context, paths []string) error {
	for _, path := range paths {
		ctx, cancel := context.WithTimeout(ctx, fileTimeout)
		err := f.Remove(ctx, path)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (f files) corrupt(path string, cause error) error {
	return &messages.CorruptError{What: f.Location() + "/" + path, Reason: cause.Error() + "; delete the file to go on without it"}
}
