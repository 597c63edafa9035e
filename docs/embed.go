// Package docs has the manual, which each node serves for the links of its web console. Only cmd/chronik may import it,
// because each importer is compiled again when a page changes.
package docs

import "embed"

// Files has the pages for users. It lacks internals.
//
//go:embed *.md develop images migrate operate reference start
var Files embed.FS
