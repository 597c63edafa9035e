package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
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

func decode(t *testing.T, text []byte, v any) {
	t.Helper()
	if err := json.Unmarshal(text, v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
}

// TestImage follows the references from the index of an image to the program in its layer, and checks each digest.
func TestImage(t *testing.T) {
	created := time.Unix(1_700_000_000, 0).UTC()
	image, err := build([]byte("program"), "arm64", "1.2.3", created)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := build([]byte("program"), "arm64", "1.2.3", created); err != nil || !bytes.Equal(image, again) {
		t.Errorf("two builds differ, %v", err)
	}
	files := read(t, bytes.NewReader(image))
	blob := func(d descriptor) []byte {
		t.Helper()
		content := files["blobs/sha256/"+strings.TrimPrefix(d.Digest, "sha256:")].content
		if len(content) != d.Size || digest(content) != d.Digest {
			t.Fatalf("%+v has %d bytes with %s", d, len(content), digest(content))
		}
		return content
	}
	var index, manifest struct {
		Manifests, Layers []descriptor
		Config            descriptor
	}
	decode(t, files["index.json"].content, &index)
	if p := index.Manifests[0].Platform; p.Architecture != "arm64" || p.OS != "linux" {
		t.Errorf("platform %+v", p)
	}
	decode(t, blob(index.Manifests[0]), &manifest)
	var config struct {
		Config settings
		Rootfs struct {
			DiffIDs []string `json:"diff_ids"`
		}
	}
	decode(t, blob(manifest.Config), &config)
	if s := config.Config; s.User != "65532:65532" ||
		!slices.Equal(append(s.Entrypoint, s.Cmd...), []string{"/chronik", "start"}) || len(s.Env) == 0 {
		t.Errorf("settings %+v", s)
	}
	const check = `"Healthcheck":{"Test":["CMD","/chronik","ready"],"Interval":5000000000,`
	if text := blob(manifest.Config); !bytes.Contains(text, []byte(check)) {
		t.Errorf("no health check in Docker's form: %s", text)
	}
	layer := unpacked(t, blob(manifest.Layers[0]))
	if config.Rootfs.DiffIDs[0] != digest(layer) {
		t.Errorf("diff_ids %v, the layer has %s", config.Rootfs.DiffIDs, digest(layer))
	}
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

func unpacked(t *testing.T, packed []byte) []byte {
	t.Helper()
	gz, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(gz)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func checkLayer(t *testing.T, files map[string]entry) {
	t.Helper()
	if f := files["chronik"]; string(f.content) != "program" || f.Mode != 0o755 || f.Uid != 0 {
		t.Errorf("chronik: %q, mode %o of user %d", f.content, f.Mode, f.Uid)
	}
	if f := files["data/"]; f.Typeflag != tar.TypeDir || f.Uid != user || f.Gid != user {
		t.Errorf("data: type %c of user %d, group %d", f.Typeflag, f.Uid, f.Gid)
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
	out := t.TempDir() + "/image.tar"
	if err := run("", "amd64", "1", out); err == nil || !strings.Contains(err.Error(), "-binary FILE") {
		t.Errorf("without a binary: %v", err)
	}
	if err := run("no-such-file", "amd64", "1", out); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a binary that does not exist: %v", err)
	}
	t.Setenv("SOURCE_DATE_EPOCH", "today")
	if err := run("main.go", "amd64", "1", out); err == nil || !strings.Contains(err.Error(), "SOURCE_DATE_EPOCH") {
		t.Errorf("a wrong time: %v", err)
	}
}
