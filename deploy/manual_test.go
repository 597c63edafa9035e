//go:build integration

package deploy

import (
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestArchiveManual checks the files that the archives and the packages have beside the binary. It needs no build.
func TestArchiveManual(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command("package/manual.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	files := map[string][]byte{}
	testkit.NoErr(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		files[name], err = os.ReadFile(filepath.Join(dir, name))
		return err
	}))
	checkManual(t, files)

	// The links work in a package if it has the same tree.
	packaged := string(testkit.Must(os.ReadFile("package/nfpm.yaml")))
	for _, entry := range testkit.Must(os.ReadDir(dir)) {
		if !strings.Contains(packaged, `/`+entry.Name()+`", dst: /usr/share/doc/chronik/`+entry.Name()+",") {
			t.Errorf("the packages lack %s", entry.Name())
		}
	}
}

var (
	relativeLink = regexp.MustCompile(`\]\(([^):#\s]+)[#)]`)
	buildProduct = regexp.MustCompile(`^examples/(.*/)?(\.[^/]*|target|node_modules|__pycache__)/`)
)

// checkManual checks that the files of an archive have the examples without build products, and no dead link.
// TestLinks in test/suites/repo checks the anchors.
func checkManual(t *testing.T, files map[string][]byte) {
	t.Helper()
	for _, want := range []string{
		"LICENSE", "README.md", "CHANGELOG.md", "SECURITY.md", "deploy/chronik.toml", "deploy/chronik.service",
		"deploy/grafana.json", "deploy/alerts.yaml", "deploy/compose.yaml", "deploy/compose-cluster.yaml",
		"deploy/kubernetes.yaml", "deploy/helm/chronik/Chart.yaml", "docs/start/quick-start.md",
		"docs/reference/node-settings.md", "docs/reference/commands.md", "examples/go/go.mod",
		"examples/python/producer.py", "examples/testing/chronik.yaml",
	} {
		if len(files[want]) == 0 {
			t.Errorf("no %s in the archive", want)
		}
	}

	exists := map[string]bool{".": true}
	for name := range files {
		if buildProduct.MatchString(name) {
			t.Errorf("the archive has the build product %s", name)
		}
		for ; !exists[name]; name = path.Dir(name) {
			exists[name] = true
		}
	}

	for name, text := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, link := range relativeLink.FindAllSubmatch(text, -1) {
			if !exists[path.Join(path.Dir(name), string(link[1]))] {
				t.Errorf("%s links to %s, which is not in the archive", name, link[1])
			}
		}
	}
}
