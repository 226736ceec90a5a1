package console

import (
	"bytes"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/text"

	"footfall/docs"
)

// markdown converts the documentation. The content security policy forbids style attributes.
var markdown = goldmark.New(
	goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
	goldmark.WithParserOptions(parser.WithAutoHeadingID()),
)

var document = template.Must(template.New("").Parse(`<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{{.Title}}</title>
<link rel="icon" href="/console/icon.svg">
<link rel="stylesheet" href="/console/style.css">
<header><a class="brand" href="/">Footfall</a><nav><a href="/docs">Documentation</a><a href="/runbooks">Runbooks</a></nav></header>
<main class="document">
{{.Body}}</main>
`))

// registerDocs adds the runbooks at /runbooks/NAME, so that alerts can link to them, and all other
// pages at /docs/PATH.
func registerDocs(handle func(pattern string, f func(http.ResponseWriter, *http.Request))) error {
	return fs.WalkDir(docs.Pages, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		handle("GET "+address(file), func(w http.ResponseWriter, r *http.Request) {
			body, err := page(file)
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
			serve(body, "text/html; charset=utf-8")(w, r)
		})
		return nil
	})
}

// address returns the path of a document on the node.
func address(file string) string {
	name := "/docs/" + strings.TrimSuffix(file, ".md")
	name = strings.Replace(name, "/docs/operate/runbooks/", "/runbooks/", 1)
	return strings.TrimSuffix(name, "/README")
}

// page converts a document to HTML.
func page(file string) ([]byte, error) {
	source, err := docs.Pages.ReadFile(file)
	if err != nil {
		return nil, err
	}
	root := markdown.Parser().Parse(text.NewReader(source))
	if err := relink(root, path.Dir(file)); err != nil {
		return nil, err
	}
	var body, out bytes.Buffer
	if err := markdown.Renderer().Render(&body, source, root); err != nil {
		return nil, err
	}
	title, _, _ := strings.Cut(strings.TrimPrefix(string(source), "# "), "\n")
	err = document.Execute(&out, struct {
		Title string
		Body  template.HTML
	}{title, template.HTML(body.String())}) //nolint:gosec // the documents are part of the program
	return out.Bytes(), err
}

// relink rewrites links between documents to the node's URLs. It replaces images and links to other
// files by their text.
func relink(root ast.Node, dir string) error {
	var elsewhere []ast.Node
	err := ast.Walk(root, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Image:
			elsewhere = append(elsewhere, n)
		case *ast.Link:
			file, anchor, found := strings.Cut(string(n.Destination), "#")
			if file == "" || strings.Contains(file, "://") {
				break
			}
			target := path.Join(dir, file)
			if path.Ext(target) == "" {
				target += "/README.md"
			}
			if _, err := fs.Stat(docs.Pages, target); err != nil {
				elsewhere = append(elsewhere, n)
				break
			}
			n.Destination = []byte(address(target))
			if found {
				n.Destination = append(n.Destination, "#"+anchor...)
			}
		}
		return ast.WalkContinue, nil
	})
	for _, n := range elsewhere {
		for c := n.FirstChild(); c != nil; c = n.FirstChild() {
			n.Parent().InsertBefore(n.Parent(), n, c)
		}
		n.Parent().RemoveChild(n.Parent(), n)
	}
	return err
}
