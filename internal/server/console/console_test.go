package console

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func get(t *testing.T, path string, header http.Header) (*http.Response, string) {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header = header
	w := httptest.NewRecorder()
	Handler().ServeHTTP(w, r)
	body, err := io.ReadAll(w.Result().Body)
	if err != nil {
		t.Fatal(err)
	}
	return w.Result(), string(body)
}

// TestFiles gets the page and every file that it names.
func TestFiles(t *testing.T) {
	t.Parallel()
	resp, body := get(t, Path, http.Header{})
	if resp.StatusCode != http.StatusOK || !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		t.Fatalf("the page: %s, %s", resp.Status, resp.Header.Get("Content-Type"))
	}
	names := regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(body, -1)
	if len(names) != 3 {
		t.Fatalf("the page names the files %q, want a script, a style sheet and an icon", names)
	}
	for _, name := range names {
		resp, body := get(t, Path+name[1], http.Header{})
		if resp.StatusCode != http.StatusOK || body == "" {
			t.Errorf("%s: %s with %d bytes", name[1], resp.Status, len(body))
		}
		if p := resp.Header.Get("Content-Security-Policy"); !strings.Contains(p, "default-src 'none'") {
			t.Errorf("%s has the policy %q", name[1], p)
		}
		again, _ := get(t, Path+name[1], http.Header{"If-None-Match": {resp.Header.Get("ETag")}})
		if again.StatusCode != http.StatusNotModified {
			t.Errorf("%s, which has not changed: %s", name[1], again.Status)
		}
	}
	if resp, _ := get(t, Path+"missing.js", http.Header{}); resp.StatusCode != http.StatusNotFound {
		t.Errorf("a missing file: %s", resp.Status)
	}
}

func TestCompressed(t *testing.T) {
	t.Parallel()
	_, plain := get(t, Path+"console.js", http.Header{})
	resp, body := get(t, Path+"console.js", http.Header{"Accept-Encoding": {"gzip"}})
	if resp.Header.Get("Content-Encoding") != "gzip" || len(body) > len(plain)/2 {
		t.Errorf("the script has %d bytes, and %d with the encoding %q", len(plain), len(body),
			resp.Header.Get("Content-Encoding"))
	}
}

// TestSize adds up the compressed bytes of all files.
func TestSize(t *testing.T) {
	t.Parallel()
	const limit = 200_000
	sum := 0
	for name := range tags {
		if name == "/index.html" { // a browser gets it as "/"
			continue
		}
		resp, body := get(t, Path+name[1:], http.Header{"Accept-Encoding": {"gzip"}})
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", name, resp.Status)
		}
		sum += len(body)
	}
	if sum > limit {
		t.Errorf("the bundle has %d compressed bytes, want at most %d", sum, limit)
	}
}
