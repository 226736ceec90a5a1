// Package docs embeds the documentation, which nodes serve to browsers.
package docs

import "embed"

// Pages are the documents, in Markdown.
//
//go:embed README.md start guides operate reference design
var Pages embed.FS
