//go:build integration

package deploy

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// image is an unpacked container image: its settings, and the path of its layer.
type image struct {
	User            string
	Env             []string
	Entrypoint, Cmd []string
	layer           []byte
}

// readImage follows the references in an image from its index to the layer.
func readImage(t *testing.T, file string) image {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	eachFile(t, content, func(h *tar.Header, content []byte) { files[h.Name] = content })
	type ref struct{ Digest string }
	var index, manifest struct {
		Manifests, Layers []ref
		Config            ref
	}
	var config struct{ Config image }
	decode := func(text []byte, v any) {
		t.Helper()
		if err := json.Unmarshal(text, v); err != nil {
			t.Fatal(err)
		}
	}
	blob := func(r ref) []byte { return files["blobs/"+strings.ReplaceAll(r.Digest, ":", "/")] }
	decode(files["index.json"], &index)
	decode(blob(index.Manifests[0]), &manifest)
	decode(blob(manifest.Config), &config)
	gz, err := gzip.NewReader(bytes.NewReader(blob(manifest.Layers[0])))
	if err != nil {
		t.Fatal(err)
	}
	if config.Config.layer, err = io.ReadAll(gz); err != nil {
		t.Fatal(err)
	}
	return config.Config
}

func unpackLayer(t *testing.T, layer []byte, root string) {
	t.Helper()
	eachFile(t, layer, func(h *tar.Header, content []byte) {
		path := filepath.Join(root, h.Name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if h.Typeflag == tar.TypeDir {
			err = errors.Join(err, os.Mkdir(path, h.FileInfo().Mode().Perm()))
		} else {
			err = errors.Join(err, os.WriteFile(path, content, h.FileInfo().Mode().Perm()))
		}
		if err = errors.Join(err, os.Chown(path, h.Uid, h.Gid)); err != nil {
			t.Fatal(err)
		}
	})
}

func eachFile(t *testing.T, archive []byte, f func(*tar.Header, []byte)) {
	t.Helper()
	for tr := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(tr)
		if err != nil {
			t.Fatal(err)
		}
		f(h, content)
	}
}
