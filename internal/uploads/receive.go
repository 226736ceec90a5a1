package uploads

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"
)

const (
	// stallTimeout is how long a sender of files may send nothing.
	stallTimeout = time.Minute
	// maxFormBytes bounds what a form has besides the content of its files.
	maxFormBytes = maxMappingBytes + maxFiles<<10
	// diskCheckBytes is after how many received bytes the free disk space is checked again.
	diskCheckBytes = 4 << 20
	// maxNameRunes keeps a file's name within the 255 bytes that file systems allow.
	maxNameRunes = 60
)

// create stores the files of a form, and begins to read them.
func (s *Service) create(w http.ResponseWriter, r *http.Request, token string) error {
	if s.MaxBytes == 0 {
		return refuse(http.StatusRequestEntityTooLarge, "too_large", "this node accepts no files, because limits.max_upload is 0: %s", useCommand)
	}
	if r.ContentLength > s.MaxBytes+maxFormBytes {
		return s.tooLarge()
	}
	body := &slowBody{ReadCloser: http.MaxBytesReader(w, r.Body, s.MaxBytes+maxFormBytes), control: http.NewResponseController(w), end: time.Now().Add(lifetime)}
	r.Body = body
	u, err := s.add(token)
	if err == nil {
		body.upload = u
		if err = s.receive(r, u); err != nil {
			s.remove(func(other *upload) bool { return other == u })
		}
	}
	if err != nil {
		// Browsers read the response only after they have sent the whole body.
		if body.upload = nil; body.err == nil && (body.begun || r.Header.Get("Expect") == "") {
			_, _ = io.Copy(io.Discard, body) // the response is the same
		}
		return err
	}
	s.show(w, u)
	return nil
}

func (s *Service) tooLarge() error {
	return refuse(http.StatusRequestEntityTooLarge, "too_large",
		"the files have more than %s, the node's limits.max_upload: compress them as ZIP, or %s", formatBytes(s.MaxBytes), useCommand)
}

// receive stores the files of a new upload, and launches its first request.
func (s *Service) receive(r *http.Request, u *upload) error {
	defer u.busy.Done()
	names, mapping, err := s.readForm(r, filepath.Join(u.dir, filesDir))
	_, isRefusal := errors.AsType[*refusal](err)
	_, isLarge := errors.AsType[*http.MaxBytesError](err)
	_, isLocal := errors.AsType[*os.PathError](err)
	switch {
	case isLarge:
		return s.tooLarge()
	case isDiskFull(err):
		return errDiskFull
	case isRefusal || isLocal:
		return err
	case err != nil:
		return invalid("body", "is not a complete form of the type multipart/form-data (%.200v): send the files as with curl -F file=@orders.csv", err)
	case len(names) == 0:
		return invalid("file", "is required: send the files as with curl -F file=@orders.csv")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u.Files, u.FilesKept = names, true
	s.launch(u, request{Change: Change{Mapping: mapping}})
	return nil
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// readForm writes the files of a form into a new folder.
func (s *Service) readForm(r *http.Request, dir string) (names []string, mapping string, err error) {
	form, err := r.MultipartReader()
	if err != nil {
		return nil, "", err
	}
	if err := s.checkDisk(max(r.ContentLength, 0)); err != nil {
		return nil, "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, "", err
	}
	left := s.MaxBytes
	for {
		part, err := form.NextPart()
		if err == io.EOF { // a wrapped EOF means that the form is incomplete
			return names, mapping, nil
		}
		if err != nil {
			return nil, "", err
		}
		switch part.FormName() {
		case "mapping":
			text, err := io.ReadAll(io.LimitReader(part, maxMappingBytes+1))
			if err != nil {
				return nil, "", err
			}
			if len(text) > maxMappingBytes {
				return nil, "", invalid("mapping", "has more than %s", formatBytes(maxMappingBytes))
			}
			mapping = string(text)
		case "file":
			if len(names) == maxFiles {
				return nil, "", invalid("file", "an upload may have %d files: put them into one ZIP file, or %s", maxFiles, useCommand)
			}
			name := safeName(part.FileName(), names)
			n, err := s.writeFile(filepath.Join(dir, name), part, left)
			if err != nil {
				return nil, "", err
			}
			names, left = append(names, name), left-n
		default:
			return nil, "", invalid("body", "the form has no field %.40q: it has file and mapping", part.FormName())
		}
	}
}

// writeFile copies at most limit bytes into a new file.
func (s *Service) writeFile(path string, from io.Reader, limit int64) (size int64, err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for {
		n, err := io.Copy(f, io.LimitReader(from, min(diskCheckBytes, limit-size+1)))
		if size += n; size > limit {
			return 0, s.tooLarge()
		}
		if err != nil || n == 0 {
			return size, err
		}
		if err := s.checkDisk(0); err != nil {
			return 0, err
		}
	}
}

// safeName returns a harmless name for a file that differs from the taken names. It stays close to
// the sender's name, because messages and the joins of a mapping refer to it.
func safeName(name string, taken []string) string {
	runes := []rune(strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.IsMark(r) || strings.ContainsRune(" ._-()+,", r) {
			return r
		}
		return '_'
	}, name[strings.LastIndexAny(name, `/\`)+1:]))
	if len(runes) > maxNameRunes {
		runes = slices.Concat(runes[:maxNameRunes/2], runes[len(runes)-maxNameRunes/2:])
	}
	if name = strings.TrimLeft(string(runes), " .-"); name == "" {
		name = "file"
	}
	unique := name
	for n := 2; slices.ContainsFunc(taken, func(other string) bool { return strings.EqualFold(other, unique) }); n++ {
		stem, extension, _ := strings.Cut(name, ".")
		unique = strings.TrimSuffix(fmt.Sprintf("%s (%d).%s", stem, n, extension), ".")
	}
	return unique
}

// slowBody extends the server's read timeout while bytes arrive, up to a deadline.
type slowBody struct {
	io.ReadCloser
	control *http.ResponseController
	end     time.Time
	// upload ends the reading when it is removed; it may be nil.
	upload *upload
	begun  bool
	err    error
}

func (b *slowBody) Read(p []byte) (n int, _ error) {
	if b.upload != nil && b.upload.ctx.Err() != nil {
		b.err = errStopping
		return 0, b.err
	}
	now := time.Now()
	_ = b.control.SetReadDeadline(now.Add(min(stallTimeout, b.end.Sub(now)))) // otherwise the server's timeout applies
	b.begun = true
	n, b.err = b.ReadCloser.Read(p)
	return n, b.err
}
