// Package manual serves the Markdown pages of the manual as HTML, so that a runbook needs neither the internet nor a
// working cluster. A page keeps its path, and all links are relative, so they also work below the path of a proxy.
package manual

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"
)

// Handler serves the files by their paths. An empty path is the table of contents.
func Handler(files fs.FS) http.Handler { return &manual{files: files} }

type manual struct {
	files fs.FS
	// pages has a func() ([]byte, error) for each page that was requested. Anybody may ask, so each is rendered once.
	pages sync.Map
}

const contents = "README.md"

func (m *manual) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := cmp.Or(r.URL.Path, contents)
	if !m.has(name) {
		http.NotFound(w, r)
		return
	}
	if path.Ext(name) != ".md" {
		if path.Ext(name) == ".yaml" {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8") // a browser shows it, and does not save it
		}
		http.ServeFileFS(w, r, m.files, name)
		return
	}

	render, _ := m.pages.LoadOrStore(name, sync.OnceValues(func() ([]byte, error) { return m.render(name) }))
	page, err := render.(func() ([]byte, error))()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(page))
}

func (m *manual) has(name string) bool {
	info, err := fs.Stat(m.files, name)
	return err == nil && !info.IsDir()
}

// frame is the page around the text. Its arguments are the title, the way up to the console, and the text.
const frame = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>%[1]s – Chronik</title>
<link rel="icon" href="%[2]sicon.svg" type="image/svg+xml">
<link rel="stylesheet" href="%[2]sconsole.css">
</head>
<body class="manual">
<nav aria-label="Pages"><a href="%[2]s">Console</a> <a href="%[2]sdocs/README.md">Manual</a></nav>
<article>
%[3]s</article>
</body>
</html>
`

func (m *manual) render(name string) ([]byte, error) {
	source, err := fs.ReadFile(m.files, name)
	if err != nil {
		return nil, err
	}

	// The console's policy allows no style attributes. The renderer leaves raw HTML out.
	markdown := goldmark.New(goldmark.WithExtensions(
		extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute)),
	))
	tree := markdown.Parser().Parse(text.NewReader(source))
	title := nameHeadings(tree, source)
	m.unlinkAbsent(tree, name)

	var body bytes.Buffer
	if err := markdown.Renderer().Render(&body, source, tree); err != nil {
		return nil, fmt.Errorf("render %s: %w", name, err)
	}
	up := strings.Repeat("../", 1+strings.Count(name, "/"))
	return fmt.Appendf(nil, frame, html.EscapeString(title), up, body.Bytes()), nil
}

// all returns the nodes of one type in the order of the text.
func all[N ast.Node](tree ast.Node) (found []N) {
	for child := tree.FirstChild(); child != nil; child = child.NextSibling() {
		if n, ok := child.(N); ok {
			found = append(found, n)
		}
		found = append(found, all[N](child)...)
	}
	return found
}

// nameHeadings gives the headings the anchors that GitHub gives them, and returns the text of the first.
func nameHeadings(tree ast.Node, source []byte) (title string) {
	used := map[string]int{}
	for _, heading := range all[*ast.Heading](tree) {
		var words strings.Builder
		for _, t := range all[*ast.Text](heading) {
			words.Write(t.Value(source))
		}
		title = cmp.Or(title, words.String())

		anchor := strings.Map(inAnchor, words.String())
		if used[anchor]++; used[anchor] > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, used[anchor]-1)
		}
		heading.SetAttributeString("id", []byte(anchor))
	}
	return title
}

func inAnchor(r rune) rune {
	switch {
	case r == ' ':
		return '-'
	case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
		return unicode.ToLower(r)
	}
	return -1
}

// unlinkAbsent replaces each link to a file that only the repository has with its text and the path of that file.
func (m *manual) unlinkAbsent(tree ast.Node, page string) {
	for _, link := range all[*ast.Link](tree) {
		to, err := url.Parse(string(link.Destination))
		if err != nil || to.Scheme != "" || to.Path == "" {
			continue
		}
		file := path.Join(path.Dir(page), to.Path)
		if m.has(file) {
			continue
		}

		parent := link.Parent()
		for link.HasChildren() {
			parent.InsertBefore(parent, link, link.FirstChild())
		}
		parent.ReplaceChild(parent, link, ast.NewString([]byte(" ("+path.Join("docs", file)+" in the repository)")))
	}
}
