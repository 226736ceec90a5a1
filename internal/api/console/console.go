// Package console serves the web console at /: static files and the documentation. The pages
// call the public API of the node with the token that the user enters.
package console

import (
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/json"
	"mime"
	"net/http"
	"path"

	"footfall/actors/audiences/expression"
	"footfall/docs"
)

//go:embed page
var files embed.FS

// policy is the content security policy: only this node's files and API, and no inline scripts or
// styles.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Register adds the console's endpoints. They need no token, because they serve no data.
func Register(mux interface {
	HandleFunc(pattern string, f func(http.ResponseWriter, *http.Request))
},
) error {
	entries, err := files.ReadDir("page")
	if err != nil {
		return err
	}
	for _, entry := range entries {
		body, err := files.ReadFile("page/" + entry.Name())
		if err != nil {
			return err
		}
		pattern := "GET /console/" + entry.Name()
		if entry.Name() == "index.html" {
			pattern = "GET /{$}"
		}
		mux.HandleFunc(pattern, serve(body, mime.TypeByExtension(path.Ext(entry.Name()))))
	}
	for name, content := range map[string]any{"names": expression.Names(), "connections": docs.Connections()} {
		body, err := json.Marshal(content)
		if err != nil {
			return err
		}
		mux.HandleFunc("GET /console/"+name+".json", serve(body, "application/json"))
	}
	return registerDocs(mux.HandleFunc)
}

// serve returns a handler for a static file. Browsers revalidate it on every use, so that a page
// never mixes versions.
func serve(body []byte, contentType string) func(http.ResponseWriter, *http.Request) {
	sum := sha256.Sum256(body)
	tag := `"` + base64.RawURLEncoding.EncodeToString(sum[:12]) + `"`
	return func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		header.Set("Cache-Control", "no-cache")
		header.Set("ETag", tag)
		header.Set("Content-Type", contentType)
		header.Set("Content-Security-Policy", policy)
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("X-Content-Type-Options", "nosniff")
		if r.Header.Get("If-None-Match") == tag {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		_, _ = w.Write(body) // the client may be gone
	}
}
