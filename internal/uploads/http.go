package uploads

import (
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"footfall/internal/api"
	"footfall/internal/api/access"
	"footfall/internal/imports"
)

// maxMappingBytes bounds a mapping, and the body of a request without files.
const maxMappingBytes = 256 << 10

// refusal is an error with its HTTP status.
type refusal struct {
	status int
	body   api.Error
}

func (r *refusal) Error() string { return r.body.Message }

func refuse(status int, code, format string, args ...any) *refusal {
	return &refusal{status, api.Error{Code: code, Message: fmt.Sprintf(format, args...)}}
}

func invalid(field, format string, args ...any) *refusal {
	r := refuse(http.StatusBadRequest, "invalid_argument", "%s: %s", field, fmt.Sprintf(format, args...))
	r.body.Field = field
	return r
}

func conflict(format string, args ...any) *refusal {
	return refuse(http.StatusConflict, "aborted", format, args...)
}

// ServeHTTP serves the requests under /v1/uploads. The caller has checked their route and role.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	err := s.serve(w, r)
	if err == nil {
		return
	}
	refused, ok := errors.AsType[*refusal](err)
	if !ok {
		s.Logger.Error("an upload failed", "error", err)
		refused = refuse(http.StatusInternalServerError, "internal", "the node failed on this call; see its log")
	}
	if refused.body.Code == wrongNode {
		w.Header().Set("Connection", "close") // so that a load balancer chooses again
	}
	writeJSON(w, refused.status, map[string]api.Error{"error": refused.body})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the client may be gone
}

func (s *Service) serve(w http.ResponseWriter, r *http.Request) error {
	if access.Public(r.Context()) {
		return refuse(http.StatusForbidden, "permission_denied", "a write key cannot import files: use a token with the role ingest and without origins")
	}
	if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return refuse(http.StatusForbidden, "permission_denied", "a web page of another origin must not use uploads")
	}
	token := ""
	if access.Caller(r.Context()) != "" {
		_, token, _ = strings.Cut(r.Header.Get("Authorization"), " ")
		token = strings.TrimSpace(token)
	}
	s.expire()

	rest := strings.TrimPrefix(r.URL.Path, "/v1/uploads")
	switch {
	case rest == ":undo":
		return s.undo(w, r, token)
	case rest == "" && r.Method == http.MethodPost:
		return s.create(w, r, token)
	case rest == "":
		s.list(w, token)
		return nil
	}
	id, file, isDownload := strings.Cut(rest[1:], "/")
	id, verb, _ := strings.Cut(id, ":")
	u, err := s.find(id, token)
	switch {
	case err != nil:
		return err
	case isDownload:
		return s.download(w, r, u, file)
	case r.Method == http.MethodPost:
		return s.change(w, r, u, verb == "start")
	case r.Method == http.MethodDelete:
		s.remove(func(other *upload) bool { return other == u })
		writeJSON(w, http.StatusOK, struct{}{})
	default:
		s.show(w, u)
	}
	return nil
}

// wrongNode is the code of the error for an upload of another node.
const wrongNode = "wrong_node"

func (s *Service) find(id, token string) (*upload, error) {
	if _, node, _ := strings.Cut(id, "."); node != "" && node != s.Node {
		return nil, refuse(http.StatusConflict, wrongNode,
			"the upload is on the node %.64q, but %q answered: open the console at the address of one node, turn on sticky sessions in the load balancer, or %s",
			node, s.Node, useCommand)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.uploads {
		if u.ID == id && u.visibleTo(token) {
			return u, nil
		}
	}
	return nil, errNotFound
}

var errNotFound = refuse(http.StatusNotFound, "not_found",
	"there is no such upload: it belongs to another token, or was deleted after an hour, for a newer one, or by a restart of the node. Sending the files again is safe")

func (u *upload) visibleTo(token string) bool {
	return u.State != receiving && subtle.ConstantTimeCompare([]byte(u.token), []byte(token)) == 1
}

func (s *Service) show(w http.ResponseWriter, u *upload) {
	s.mu.Lock()
	shown := u.Upload // the values behind its pointers never change
	s.mu.Unlock()
	writeJSON(w, http.StatusOK, shown)
}

// List is the response of GET /v1/uploads.
type List struct {
	// Uploads are the caller's uploads on this node, newest first and without their outcomes.
	Uploads  []Upload `json:"uploads"`
	MaxBytes int64    `json:"max_bytes"`
}

func (s *Service) list(w http.ResponseWriter, token string) {
	list := List{Uploads: []Upload{}, MaxBytes: s.MaxBytes}
	s.mu.Lock()
	for _, u := range slices.Backward(s.uploads) {
		if u.visibleTo(token) {
			shown := u.Upload
			shown.Outcome = Outcome{}
			list.Uploads = append(list.Uploads, shown)
		}
	}
	s.mu.Unlock()
	writeJSON(w, http.StatusOK, list)
}

// Change is the body of the calls change and start. All fields are optional.
type Change struct {
	// Revision makes the call fail if the upload has another one.
	Revision int `json:"revision,omitempty"`
	// Kind reads the files as orders, products or customers, with a new proposal.
	Kind string `json:"kind,omitempty"`
	// Mapping is a mapping in YAML, or the name of a ready one. It is never the name of a file.
	Mapping string `json:"mapping,omitempty"`
	// Columns get other meanings, in this order.
	Columns []Assignment `json:"columns,omitempty"`
	// Doubt and Reading answer a doubt of the preview. Both count from 1.
	Doubt   int `json:"doubt,omitempty"`
	Reading int `json:"reading,omitempty"`
	// AsOf is the time of the export in RFC 3339, or "now".
	AsOf string `json:"as_of,omitempty"`
	// WithdrawMissing withdraws the orders of the files' days that the files lack.
	WithdrawMissing bool `json:"withdraw_missing,omitempty"`
}

func readJSON(w http.ResponseWriter, r *http.Request, into any) error {
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMappingBytes))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return invalid("body", "must be JSON of at most %s: %.200v", formatBytes(maxMappingBytes), err)
	}
	return nil
}

// change reads the files of an upload again with a change, and imports them if run is set.
func (s *Service) change(w http.ResponseWriter, r *http.Request, u *upload, run bool) error {
	q := request{Run: run}
	if err := readJSON(w, r, &q.Change); err != nil {
		return err
	}
	switch c := &q.Change; {
	case !slices.Contains([]string{"", "orders", "products", "customers"}, c.Kind):
		return invalid("kind", "must be orders, products or customers, not %.40q", c.Kind)
	case c.Doubt > 0 && (c.Kind != "" || c.Mapping != "" || len(c.Columns) > 0):
		return invalid("doubt", "cannot be answered together with a change of kind, mapping or columns")
	case c.Kind != "" && len(c.Columns) > 0:
		return invalid("columns", "cannot be changed together with kind, which proposes a new mapping")
	case c.Doubt < 0 || c.Reading < 0 || (c.Doubt == 0) != (c.Reading == 0):
		return invalid("doubt", "doubt and reading belong together, and count from 1")
	case c.AsOf == "now":
		c.AsOf = s.Now().Format(time.RFC3339Nano)
	case c.AsOf != "":
		if _, err := time.Parse(time.RFC3339, c.AsOf); err != nil {
			return invalid("as_of", `must be "now" or a time such as 2026-03-01T06:00:00Z, not %.40q`, c.AsOf)
		}
	}
	if err := s.resume(u, q); err != nil {
		return err
	}
	s.show(w, u)
	return nil
}

// resume launches a request for an upload that is at rest.
func (s *Service) resume(u *upload, q request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case u.ctx.Err() != nil:
		return errNotFound
	case !u.State.atRest():
		return conflict("the upload is %s: wait until it is ready", u.State)
	case q.Change.Revision != 0 && q.Change.Revision != u.Revision:
		return conflict("the upload was changed meanwhile, perhaps in another tab: look at it again")
	case !u.FilesKept:
		return conflict("the upload has no files any more: send them again")
	}
	var doubts []imports.Doubt
	if u.Preview != nil {
		doubts = u.Preview.Doubts
	}
	switch c := q.Change; {
	case c.Doubt > len(doubts) || c.Doubt > 0 && c.Reading > len(doubts[c.Doubt-1].Readings):
		return invalid("doubt", "the preview has no doubt %d with a reading %d", c.Doubt, c.Reading)
	case c.Doubt > 0:
		q.Question = doubts[c.Doubt-1].Question
	case q.Run && len(doubts) > 0:
		return conflict("nothing is imported while a question is open: %s", doubts[0].Question)
	}
	s.launch(u, q)
	return nil
}

// undo takes an import back in the background.
func (s *Service) undo(w http.ResponseWriter, r *http.Request, token string) error {
	var body struct {
		Import string `json:"import"`
	}
	if err := readJSON(w, r, &body); err != nil {
		return err
	}
	if body.Import == "" {
		return invalid("import", "is required: the ID of an import, from GET /v1/imports")
	}
	u, err := s.add(token)
	if err != nil {
		return err
	}
	s.mu.Lock()
	u.Undo = body.Import
	s.launch(u, request{Undo: body.Import})
	s.mu.Unlock()
	u.busy.Done()
	s.show(w, u)
	return nil
}

// download sends the mapping of an upload, or a table that its import has written.
func (s *Service) download(w http.ResponseWriter, r *http.Request, u *upload, name string) error {
	s.mu.Lock()
	mapping, written := u.Mapping, u.State.atRest() && slices.Contains(u.Downloads, name)
	s.mu.Unlock()
	var content io.ReadSeeker
	switch {
	case name == "mapping.yaml" && mapping != "":
		w.Header().Set("Content-Type", "application/yaml")
		content = strings.NewReader(mapping)
	case written:
		f, err := os.Open(filepath.Join(u.dir, name))
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // it is only read
		w.Header().Set("Content-Type", "text/csv; charset=utf-8")
		content = f
	default:
		return refuse(http.StatusNotFound, "not_found", "the upload has no download %.40q: it has mapping.yaml, and after the import the files in its field downloads", name)
	}
	w.Header().Set("Content-Disposition", "attachment; filename="+name)
	http.ServeContent(w, r, "", time.Time{}, content)
	return nil
}
