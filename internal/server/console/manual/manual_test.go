package manual

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"chronik/docs"
	"chronik/internal/base/testkit"
	"chronik/internal/server/console"
)

// site is a console with a manual, below the path of a proxy.
type site struct {
	t       *testing.T
	handler http.Handler
	bodies  map[string]string
}

const base = "/chronik" + console.Path

func newSite(t *testing.T, files fs.FS) site {
	console.Manual = Handler(files)
	t.Cleanup(func() { console.Manual = nil })
	return site{t, http.StripPrefix("/chronik", console.Handler()), map[string]string{}}
}

func (s site) get(path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return w
}

// follow checks that a link on a page leads to a file, and to a heading there if it names one.
func (s site) follow(page, link string) {
	s.t.Helper()
	to := testkit.Must((&url.URL{Path: page}).Parse(link))
	if to.Host != "" {
		return
	}
	if _, known := s.bodies[to.Path]; !known {
		w := s.get(to.Path)
		if w.Code != http.StatusOK {
			s.t.Errorf("%s links to %s: status %d", page, link, w.Code)
			return
		}
		s.bodies[to.Path] = w.Body.String()
	}
	if to.Fragment != "" && !strings.Contains(s.bodies[to.Path], ` id="`+to.Fragment+`"`) {
		s.t.Errorf("%s links to %s, which has no such heading", page, link)
	}
}

// TestLinksOfProblems follows each path of the manual in the product's sources, as the console's first page would.
func TestLinksOfProblems(t *testing.T) {
	s, found := newSite(t, docs.Files), 0
	named := regexp.MustCompile(`\bdocs/[a-z0-9/-]+\.md(#[a-z0-9-]+)?`)
	err := filepath.WalkDir("../../..", func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		for line := range strings.Lines(string(testkit.Must(os.ReadFile(file)))) {
			code, _, _ := strings.Cut(line, "// ")
			for _, link := range named.FindAllString(code, -1) {
				s.follow(base, link)
				found++
			}
		}
		return nil
	})
	if err != nil || found < 50 {
		t.Errorf("%d links: %v", found, err)
	}
}

// TestLinksOfPages follows the links, pictures and style sheets of each page.
func TestLinksOfPages(t *testing.T) {
	s := newSite(t, docs.Files)
	target := regexp.MustCompile(`<(?:a|img|link) [^>]*?(?:href|src)="([^"]*)"`)
	pages := append(testkit.Must(fs.Glob(docs.Files, "*/*.md")), "", "README.md", "benchmarks.md")
	for _, page := range pages {
		page = base + "docs/" + page
		s.follow(page, "")
		for _, link := range target.FindAllStringSubmatch(s.bodies[page], -1) {
			s.follow(page, link[1])
		}
	}
}

// TestNoFolderIsForgotten compares the embedded pages with those of the repository.
func TestNoFolderIsForgotten(t *testing.T) {
	for _, page := range testkit.Must(fs.Glob(os.DirFS("../../../../docs"), "*/*.md")) {
		if _, err := fs.Stat(docs.Files, page); (err != nil) != strings.HasPrefix(page, "internals/") {
			t.Errorf("%s: %v", page, err)
		}
	}
}

func TestRendering(t *testing.T) {
	s := newSite(t, fstest.MapFS{"a/b.md": {Data: []byte("# The `x_y.z` & more\n\n## Steps\n\n## Steps\n\n" +
		"<script>alert(1)</script>\n\n[An *example*](../../examples/e.go) and [steps](#steps-1).\n\n| n |\n|--:|\n| 1 |\n")}})

	const pages = base + "docs/"
	w := s.get(pages + "a/b.md")
	if policy := w.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") {
		t.Errorf("the policy is %q", policy)
	}
	testkit.Golden(t, "page", w.Body.String())

	for _, path := range []string{"a", "a/", "a/c.md", "a/../../console.js", "../console.js"} {
		if w := s.get(pages + path); w.Code != http.StatusNotFound {
			t.Errorf("%s: status %d", path, w.Code)
		}
	}
}
