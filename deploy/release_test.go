//go:build integration

package deploy

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"debug/elf"
	"debug/macho"
	"debug/pe"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestNightlyRelease builds a release for amd64 and tries it: the archive, the packages under systemd, and the
// container image with the environment that the Kubernetes manifest gives it. CHRONIK_TEST_DIST can name a directory
// with a finished release.
func TestNightlyRelease(t *testing.T) {
	harness.Nightly(t)
	dist := os.Getenv("CHRONIK_TEST_DIST")
	if dist == "" {
		dist = buildTwice(t)
	}
	t.Run("archive", func(t *testing.T) { checkArchive(t, only(t, dist, "chronik-*-linux-amd64.tar.gz")) })
	t.Run("macOS", func(t *testing.T) { checkMacOS(t, only(t, dist, "chronik-*-darwin-amd64.tar.gz")) })
	t.Run("Windows", func(t *testing.T) { checkWindows(t, only(t, dist, "chronik-*-windows-amd64.zip")) })
	t.Run("packages", func(t *testing.T) { tryPackages(t, dist) })
	t.Run("image", func(t *testing.T) { tryImage(t, only(t, dist, "chronik-*-image-amd64.tar")) })
}

// only returns the single file in dir with a name like pattern.
func only(t *testing.T, dir, pattern string) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) != 1 {
		t.Fatalf("%s in %s: %v, %v", pattern, dir, files, err)
	}
	return files[0]
}

// buildTwice builds a release twice and compares the bytes. It returns the directory.
func buildTwice(t *testing.T) string {
	t.Helper()
	var sums [2]string
	dist := filepath.Join(t.TempDir(), "dist")
	for i := range sums {
		cmd := exec.Command("./release.sh")
		cmd.Env = append(os.Environ(), "DIST="+dist, "SYSTEMS=", "ARCHS=amd64", "GOFLAGS=-buildvcs=true")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		b, err := os.ReadFile(filepath.Join(dist, "SHA256SUMS"))
		if err != nil {
			t.Fatal(err)
		}
		sums[i] = string(b)
	}
	if sums[0] != sums[1] || strings.Count(sums[0], "\n") != 9 {
		t.Errorf("two builds differ, or do not have nine files:\n%s%s", sums[0], sums[1])
	}
	return dist
}

// checkArchive checks that the archive has a static binary of the current version, and everything that a user needs to
// run it.
func checkArchive(t *testing.T, archive string) {
	t.Helper()
	files := unpack(t, archive)
	checkManual(t, files)
	bin, err := elf.NewFile(bytes.NewReader(files["chronik"]))
	if err != nil {
		t.Fatal(err)
	}
	if libs, err := bin.ImportedLibraries(); err != nil || len(libs) > 0 {
		t.Errorf("not static: %v, %v", libs, err)
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(files["chronik"], []byte(filepath.Dir(here))) {
		t.Error("the binary names the directory it was built in")
	}
	source, err := os.ReadFile("../internal/cli/version.go")
	if err != nil {
		t.Fatal(err)
	}
	version := regexp.MustCompile(`const version = "(.*)"`).FindSubmatch(source)[1]
	if name := filepath.Base(archive); name != "chronik-"+string(version)+"-linux-amd64.tar.gz" {
		t.Errorf("archive %s of version %s", name, version)
	}
}

// checkMacOS checks that the program has a UUID, without which new versions of macOS do not start it.
func checkMacOS(t *testing.T, archive string) {
	const loadUUID = 0x1b
	bin := testkit.Must(macho.NewFile(bytes.NewReader(unpack(t, archive)["chronik"])))
	if !slices.ContainsFunc(bin.Loads, func(l macho.Load) bool { return bin.ByteOrder.Uint32(l.Raw()) == loadUUID }) {
		t.Error("the program has no UUID")
	}
}

func checkWindows(t *testing.T, archive string) {
	files := testkit.Must(zip.OpenReader(archive))
	defer func() { _ = files.Close() }()
	program := testkit.Must(fs.ReadFile(files, strings.TrimSuffix(filepath.Base(archive), ".zip")+"/chronik.exe"))
	if bin := testkit.Must(pe.NewFile(bytes.NewReader(program))); bin.Machine != pe.IMAGE_FILE_MACHINE_AMD64 {
		t.Errorf("the program is for the processor %#x", bin.Machine)
	}
}

// A wrong name ends the script before it removes the last release.
func TestReleaseOfAnUnknownSystem(t *testing.T) {
	dist := t.TempDir()
	cmd := exec.Command("./release.sh")
	cmd.Env = append(os.Environ(), "DIST="+dist, "SYSTEMS=linux macos")
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "no build for macos") {
		t.Errorf("%v: %s", err, out)
	}
	testkit.Must(os.Stat(dist))
}

// unpack returns the files of an archive by name, without the top directory.
func unpack(t *testing.T, archive string) map[string][]byte {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	gz, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	tr := tar.NewReader(gz)
	for {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		if h.Uid != 0 || h.Gid != 0 || h.Uname != "" {
			t.Errorf("%s belongs to %d %d %q", h.Name, h.Uid, h.Gid, h.Uname)
		}
		b, err := io.ReadAll(tr)
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		if h.Typeflag == tar.TypeReg {
			files[name] = b
		}
	}
}
