package harness

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
)

// LastRelease is the commit of the newest release.
const LastRelease = "0f82560fa"

// BinaryOf builds the binary of another commit. The sources stay in the same place, so that the go command finds the
// packages in its cache next time.
func BinaryOf(t *testing.T, commit string) string {
	t.Helper()
	src := filepath.Join(os.TempDir(), fmt.Sprintf("chronik-src-%d-%s", os.Getuid(), commit))
	if _, err := os.Stat(src); err != nil {
		dir := t.TempDir()
		extract(t, git(t, "archive", commit), dir)
		// another test was faster
		if err := os.Rename(dir, src); err != nil && !errors.Is(err, fs.ErrExist) &&
			!errors.Is(err, syscall.ENOTEMPTY) {
			t.Fatal(err)
		}
	}
	exe := filepath.Join(t.TempDir(), "chronik-before")
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", exe, "./cmd/chronik")
	cmd.Dir = src
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	return exe
}

// extract writes the regular files of an archive below dir.
func extract(t *testing.T, archive []byte, dir string) {
	t.Helper()
	r := tar.NewReader(bytes.NewReader(archive))
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(dir, filepath.FromSlash(h.Name))
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(to, b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// git runs git in the repository. Without git, or in a copy without history, the test is skipped:
// there is no source of the previous release.
func git(t *testing.T, args ...string) []byte {
	t.Helper()
	var errs strings.Builder
	cmd := exec.Command("git", append([]string{"-C", testkit.Must(moduleRoot())}, args...)...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Skipf("SKIPPED, NOT PROVEN: the previous release cannot be had from git history (a shallow clone?): git "+
			"%s: %v: %s", strings.Join(args, " "), err, errs.String())
	}
	return out
}
