package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

var (
	notices = []byte("notices")
	arm64   = []variant{{"arm64", []byte("program"), notices}}
)

type entry struct {
	tar.Header
	content []byte
}

func read(t *testing.T, archive io.Reader) map[string]entry {
	t.Helper()
	all := map[string]entry{}
	for tr := tar.NewReader(archive); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(tr)
		if err != nil {
			t.Fatal(err)
		}
		all[h.Name] = entry{*h, content}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// load has the library read and validate an image, as an OCI layout and as a file of 'docker save'.
func load(t *testing.T, image []byte) (v1.ImageIndex, v1.Image) {
	t.Helper()
	dir, files := t.TempDir(), fstest.MapFS{}
	for path, f := range read(t, bytes.NewReader(image)) {
		files[path] = &fstest.MapFile{Data: f.content}
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}

	index := must(layout.ImageIndexFromPath(dir))
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(image)), nil }
	saved := must(tarball.Image(open, new(must(name.NewTag("chronik:1.2.3")))))
	if err := errors.Join(validate.Index(index), validate.Image(saved)); err != nil {
		t.Fatal(err)
	}
	return index, saved
}

func TestTwoArchitectures(t *testing.T) {
	variants := []variant{{"amd64", []byte("first"), notices}, {"arm64", []byte("second"), notices}}
	outer, saved := load(t, must(build(variants, "1.2.3", "chronik", "", time.Unix(0, 0))))
	if arch := must(saved.ConfigFile()).Architecture; arch != "amd64" {
		t.Errorf("an older Docker gets %s", arch)
	}

	named := must(outer.IndexManifest()).Manifests
	if len(named) != 1 || named[0].Annotations["org.opencontainers.image.ref.name"] != "1.2.3" {
		t.Fatalf("want one name: %+v", named)
	}
	index := must(outer.ImageIndex(named[0].Digest))
	for i, v := range variants {
		manifest := must(index.IndexManifest()).Manifests[i]
		layer := must(must(index.Image(manifest.Digest)).Layers())[0]
		program := read(t, must(layer.Uncompressed()))["chronik"].content
		if manifest.Platform.Architecture != v.arch || !bytes.Equal(program, v.program) {
			t.Errorf("%s has the program %q, want %q for %s", manifest.Platform, program, v.program, v.arch)
		}
	}
}

func TestImage(t *testing.T) {
	created := time.Unix(1_700_000_000, 0).UTC()
	image, err := build(arm64, "1.2.3", "chronik", "", created)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := build(arm64, "1.2.3", "chronik", "", created); err != nil ||
		!bytes.Equal(image, again) {
		t.Errorf("two builds differ, %v", err)
	}
	index, saved := load(t, image)
	if p := must(index.IndexManifest()).Manifests[0].Platform; p.String() != "linux/arm64" {
		t.Errorf("platform %s", p)
	}
	config := must(saved.ConfigFile())
	if s := config.Config; s.User != "65532:65532" ||
		!slices.Equal(append(s.Entrypoint, s.Cmd...), []string{"/chronik", "start"}) || len(s.Env) == 0 {
		t.Errorf("settings %+v", s)
	}
	const check = `"Healthcheck":{"Test":["CMD","/chronik","ready"],"Interval":5000000000,"Timeout":5000000000,` +
		`"StartPeriod":120000000000,"Retries":3,"StartInterval":500000000}`
	if text := must(saved.RawConfigFile()); !bytes.Contains(text, []byte(check)) {
		t.Errorf("no health check in Docker's form: %s", text)
	}
	layer := must(io.ReadAll(must(must(saved.Layers())[0].Uncompressed())))
	checkLayer(t, read(t, bytes.NewReader(layer)))
	checkEnd(t, "image", image)
	checkEnd(t, "layer", layer)
}

// checkEnd checks that an archive ends as POSIX demands, with two blocks of zeros. Go's reader accepts less. If GNU tar
// is installed, it must read the archive, too.
func checkEnd(t *testing.T, name string, archive []byte) {
	t.Helper()
	const block = 512
	if len(archive)%block != 0 || !bytes.HasSuffix(archive, make([]byte, 2*block)) {
		t.Errorf("the %s of %d bytes is cut off", name, len(archive))
	}
	gnu, err := exec.LookPath("tar")
	if err != nil {
		t.Log("no tar here")
		return
	}
	cmd := exec.Command(gnu, "--list")
	cmd.Stdin = bytes.NewReader(archive)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("tar cannot read the %s: %v: %s", name, err, out)
	}
}

func checkLayer(t *testing.T, files map[string]entry) {
	t.Helper()
	if f := files["chronik"]; string(f.content) != "program" || f.Mode != 0o755 || f.Uid != 0 {
		t.Errorf("chronik: %q, mode %o of user %d", f.content, f.Mode, f.Uid)
	}
	if f := files["NOTICES.txt"]; !bytes.Equal(f.content, notices) {
		t.Errorf("the notices are %q", f.content)
	}
	if f := files["data/"]; f.Typeflag != tar.TypeDir || f.Uid != user || f.Gid != user || f.Mode != 0o1777 {
		t.Errorf("data: type %c of user %d, group %d, mode %o", f.Typeflag, f.Uid, f.Gid, f.Mode)
	}
	if f := files["tmp/"]; f.Typeflag != tar.TypeDir || f.Mode != 0o1777 {
		t.Errorf("tmp: type %c, mode %o", f.Typeflag, f.Mode)
	}
	if pem := files["etc/ssl/certs/ca-certificates.crt"].content; !x509.NewCertPool().AppendCertsFromPEM(pem) ||
		bytes.Count(pem, []byte("BEGIN CERTIFICATE")) < 50 {
		t.Errorf("%d bytes of CA certificates", len(pem))
	}
}

// TestWrongArguments checks that each error names the wrong argument.
func TestWrongArguments(t *testing.T) {
	try := func(binaries, archs string) error {
		files := strings.Fields(binaries)
		return run(options{
			binaries: files, notices: files, archs: strings.Fields(archs), version: "1", out: t.TempDir() + "/image.tar",
		})
	}
	for _, c := range [][3]string{
		{"", "amd64", "-binary FILE"},
		{"main.go go.mod", "amd64", "-arch ARCHITECTURE"},
		{"main.go go.mod", "amd64 amd64", "twice"},
		{"no-such-file", "amd64", "no-such-file"},
	} {
		if err := try(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%q for %q: %v", c[0], c[1], err)
		}
	}

	t.Setenv("SOURCE_DATE_EPOCH", "today")
	if err := try("main.go", "amd64"); err == nil || !strings.Contains(err.Error(), "SOURCE_DATE_EPOCH") {
		t.Errorf("a wrong time: %v", err)
	}
}

func TestAddress(t *testing.T) {
	image, err := build(arm64, "1.2.3", "127.0.0.2/team/chronik", "https://127.0.0.2/Team/chronik",
		time.Unix(0, 0))
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Count(image, []byte(`"127.0.0.2/team/chronik:1.2.3"`)) != 2 {
		t.Error("the two indexes do not have the name")
	}
	if !bytes.Contains(image, []byte(`"https://127.0.0.2/Team/chronik"`)) {
		t.Error("no label has the homepage")
	}
}
