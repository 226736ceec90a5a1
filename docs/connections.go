package docs

import (
	"regexp"
	"strings"
)

// Connection is an SDK of a tracker, with the lines that connect it.
type Connection struct {
	// Title is such as "Segment for Python".
	Title string `json:"title"`
	// Language is the language of the snippet: js, python, java or go.
	Language string `json:"language"`
	// Lines contain the placeholders https://footfall.example.com and WRITE_KEY.
	Lines string `json:"lines"`
	// End is the call that flushes the SDK's queue before a program exits; empty for web pages.
	End string `json:"end,omitempty"`
}

// With returns the lines with the address of a node and a key.
func (c Connection) With(address, key string) string {
	return strings.NewReplacer("https://footfall.example.com", address, "WRITE_KEY", key).Replace(c.Lines)
}

var connection = regexp.MustCompile("(?m)^### (.+)\n```([a-z]+)\n((?:.*\n)*?)```\n(?:Before the program ends: `([^`]+)`)?")

// Connections returns the SDKs in start/connect-a-shop.md. The console offers their snippets for
// copying, and tests run them.
func Connections() []Connection {
	text, err := Pages.ReadFile("start/connect-a-shop.md")
	if err != nil {
		panic(err) // the program contains the file
	}
	var all []Connection
	for _, m := range connection.FindAllStringSubmatch(string(text), -1) {
		all = append(all, Connection{m[1], m[2], m[3], m[4]})
	}
	return all
}
