//go:build integration

package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// TestPackageFiles writes the man pages and the shell completions, and checks that every command has a page.
// deploy/release.sh calls it with a directory in CHRONIK_PACKAGE_FILES. It is a test because the program itself does
// not need the library that writes man pages.
func TestPackageFiles(t *testing.T) {
	dir := os.Getenv("CHRONIK_PACKAGE_FILES")
	if dir == "" {
		dir = t.TempDir()
	}
	man := filepath.Join(dir, "man")
	writeManPages(t, man)
	visit(newRoot(), func(c *cobra.Command) {
		page, err := os.ReadFile(filepath.Join(man, strings.ReplaceAll(c.CommandPath(), " ", "-")+".1"))
		if err != nil {
			t.Error(err)
		}
		if !bytes.Contains(page, []byte(".SH EXAMPLE")) {
			t.Errorf("the page of %s has no example", c.CommandPath())
		}
	})
	completion := filepath.Join(dir, "completion")
	if err := os.MkdirAll(completion, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, shell := range []string{"bash", "zsh", "fish"} {
		code, script, errs := chronik(t, "completion", shell)
		if code != 0 || !strings.Contains(script, "__complete") {
			t.Errorf("completion %s: exit code %d, %s", shell, code, errs)
		}
		if err := os.WriteFile(filepath.Join(completion, shell), []byte(script), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// writeManPages writes a page for each command. The page of chronik itself lists all of them.
func writeManPages(t *testing.T, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	root, list := newRoot(), &strings.Builder{}
	fmt.Fprintf(list, "%s.\n\nEach command has a page of its own, such as chronik-topic-create(1):\n\n", root.Short)
	visit(root, func(c *cobra.Command) {
		fmt.Fprintf(list, "- `%s`: %s\n", strings.TrimSuffix(c.UseLine(), " [flags]"), c.Short)
	})
	root.Long = list.String()
	root.DisableAutoGenTag = true
	if err := doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "chronik " + version, Manual: "Chronik"},
		dir); err != nil {
		t.Fatal(err)
	}
}
