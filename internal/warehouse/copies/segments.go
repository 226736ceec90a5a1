package copies

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

const (
	segmentFolder = root + "/dead-letters"
	// fullSegment is the size in bytes, before compression, from which a segment is not merged.
	fullSegment = 4 << 20
)

// segment names a file with dead letters. Each is the time at which it was queued, as a varint, and
// a footfall.v1.DeadLetter with its length.
type segment struct {
	path string
	// time is when the oldest dead letters were copied, in Unix microseconds.
	time int64
	size int
}

// entry is a dead letter with the time at which it was queued, in Unix milliseconds. The time is 0
// for the dead letters of a store.
type entry struct {
	letter *footfallv1.DeadLetter
	queued int64
}

var segmentPattern = regexp.MustCompile(`^([0-9]{1,18})-[A-Z0-9]+-([0-9]{1,18})\.gz$`)

// listSegments returns the segments, oldest first.
func (f files) listSegments(ctx context.Context) (segments []segment, err error) {
	paths, err := f.list(ctx, segmentFolder)
	for _, p := range paths {
		if m := segmentPattern.FindStringSubmatch(path.Base(p)); m != nil {
			s := segment{path: p}
			s.time, _ = strconv.ParseInt(m[1], 10, 64) // the pattern admits only valid numbers
			s.size, _ = strconv.Atoi(m[2])
			segments = append(segments, s)
		}
	}
	return segments, err
}

// writeSegment writes a new segment, unless there are no entries.
func (f files) writeSegment(ctx context.Context, time int64, entries []entry) error {
	if len(entries) == 0 {
		return nil
	}
	var body bytes.Buffer
	for _, e := range entries {
		body.Write(binary.AppendVarint(nil, e.queued))
		if _, err := protodelim.MarshalTo(&body, e.letter); err != nil {
			return fmt.Errorf("dead letter %s: %w", e.letter.GetId(), err)
		}
	}
	return f.write(ctx, fmt.Sprintf("%s/%016d-%s-%d.gz", segmentFolder, time, rand.Text()[:10], body.Len()), body.Bytes())
}

func (f files) readSegment(ctx context.Context, s segment) (entries []entry, err error) {
	body, err := f.read(ctx, s.path)
	if err != nil {
		return nil, err
	}
	for r := bytes.NewReader(body); r.Len() > 0; {
		e := entry{letter: &footfallv1.DeadLetter{}}
		if e.queued, err = binary.ReadVarint(r); err == nil {
			err = protodelim.UnmarshalOptions{MaxSize: int64(len(body))}.UnmarshalFrom(r, e.letter)
		}
		if err != nil {
			return nil, f.corrupt(s.path, err)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// eachEntry calls each with the entries of all segments. An ID may come several times.
func (f files) eachEntry(ctx context.Context, each func(entry) error) error {
	segments, err := f.listSegments(ctx)
	if err != nil {
		return err
	}
	for _, s := range segments {
		entries, err := f.readSegment(ctx, s)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := each(e); err != nil {
				return err
			}
		}
	}
	return nil
}

// rewrite replaces the segments that have entries to drop. With merge it also merges the small
// ones. The error is [fs.ErrNotExist] if another node has replaced one meanwhile.
func (f files) rewrite(ctx context.Context, segments []segment, merge bool, drop func(entry) bool) error {
	var (
		sources []string
		kept    []entry
		time    int64
		size    int
	)
	flush := func() error {
		if err := f.writeSegment(ctx, time, kept); err != nil {
			return err
		}
		replaced := sources
		sources, kept, size = nil, nil, 0
		return f.remove(ctx, replaced)
	}
	for _, s := range segments {
		entries, err := f.readSegment(ctx, s)
		if err != nil {
			return err
		}
		before := len(entries)
		if entries = slices.DeleteFunc(entries, drop); len(entries) == before && (!merge || s.size >= fullSegment) {
			continue
		}
		if len(sources) == 0 {
			time = s.time
		}
		sources, kept = append(sources, s.path), append(kept, entries...)
		for _, e := range entries {
			size += proto.Size(e.letter)
		}
		if size >= fullSegment {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}
