// Package docs embeds the manual, so that the program can show it wherever it is installed.
package docs

import (
	"embed"
	"io/fs"
)

//go:embed README.md */*.md
var pages embed.FS

// Pages returns the Markdown files of the manual. Their names can change between releases.
func Pages() fs.FS {
	return pages
}
