// Package console serves the web console. Its sources are in the folder console at the top of the repository, and dist
// has the bundle that 'npm run build' makes there. The pages get all data from the JSON routes of the admin address,
// with the permissions of the browser's user. The files themselves contain no data and are public.
package console

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"

	"github.com/klauspost/compress/gzhttp"
)

// Path is where the console expects its files.
const Path = "/console/"

// Manual serves the pages below docs/. The program sets it before it starts a node. An import of the pages here would
// make Go compile most packages again after each change of the manual.
var Manual http.Handler

const manualPath = "docs/"

//go:embed dist
var dist embed.FS

// policy lets a page use only files and routes of its own origin.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"font-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

// Handler serves the files below Path.
func Handler() http.Handler {
	files, err := fs.Sub(dist, "dist")
	if err != nil {
		panic(err) // the name is a constant
	}
	compressed := gzhttp.GzipHandler(http.FileServerFS(files))
	return http.StripPrefix(Path, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cache-Control", "no-cache") // the browser asks each time, and gets the file only if it has changed
		if Manual != nil && strings.HasPrefix(r.URL.Path, manualPath) {
			http.StripPrefix(manualPath, gzhttp.GzipHandler(Manual)).ServeHTTP(w, r)
			return
		}
		if tag := tags[path.Clean("/"+r.URL.Path)]; tag != "" {
			h.Set("ETag", tag)
		}
		compressed.ServeHTTP(w, r)
	}))
}

// tags has the entity tag of each file, by the path of its request.
var tags = func() map[string]string {
	all := map[string]string{}
	entries, err := dist.ReadDir("dist")
	if err != nil {
		panic(err) // the folder is embedded
	}
	for _, e := range entries {
		content, err := dist.ReadFile("dist/" + e.Name())
		if err != nil {
			panic(err)
		}
		all["/"+e.Name()] = fmt.Sprintf(`"%x"`, sha256.Sum256(content))
	}
	all["/"] = all["/index.html"]
	return all
}()
