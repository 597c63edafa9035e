// Command image writes a container image with only the static binary, without a container engine:
//
//	go run -C deploy/image . -binary "$PWD/chronik" -notices "$PWD/NOTICES.txt" \
//		-arch amd64 -version 0.9.0 -out "$PWD/image.tar"
//
// The result is an OCI image layout in a tar file. It also has the index file of 'docker save', so that older versions
// of Docker load it, too. The same binary and time give the same bytes.
//
// The formats and the layer come from go-containerregistry, which also validates the result in the tests. Its writers
// cannot put both indexes into one file. The command is a module of its own, so that Chronik does not depend on that
// library. 'make verify' runs its tests.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the id of the user and group without permissions that run the program.
const user = 65532

// configFile and settings extend the types of the library, whose health check lacks StartInterval.
type configFile struct {
	v1.ConfigFile
	Config settings `json:"config"`
}

type settings struct {
	v1.Config
	Healthcheck healthcheck
}

// healthcheck is Docker's addition to the format of OCI. Failures within StartPeriod do not count. From Docker 25 on,
// the check runs every StartInterval until it has passed once.
type healthcheck struct {
	v1.HealthConfig
	StartInterval time.Duration
}

// settingsOf returns the defaults of a container of the image.
func settingsOf(version string) settings {
	config := v1.Config{
		User:         fmt.Sprintf("%d:%d", user, user),
		ExposedPorts: map[string]struct{}{"8081/tcp": {}, "9092/tcp": {}, "9192/tcp": {}, "9292/tcp": {}},
		Env: []string{
			"CHRONIK_NODE_DATA_DIR=/data", "CHRONIK_KAFKA_LISTEN=0.0.0.0:9092", "CHRONIK_RAFT_LISTEN=0.0.0.0:9192",
			"CHRONIK_ADMIN_LISTEN=0.0.0.0:9292", "CHRONIK_NODE_CONTAINER=true",
		},
		Entrypoint: []string{"/chronik"},
		Cmd:        []string{"start"},
		Volumes:    map[string]struct{}{"/data": {}},
		Labels: map[string]string{
			"org.opencontainers.image.title": "chronik", "org.opencontainers.image.version": version,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
		StopSignal: "SIGTERM",
	}
	check := v1.HealthConfig{
		Test:     []string{"CMD", "/chronik", "ready"},
		Interval: 5 * time.Second, Timeout: 5 * time.Second, StartPeriod: 2 * time.Minute, Retries: 3,
	}
	return settings{config, healthcheck{HealthConfig: check, StartInterval: 500 * time.Millisecond}}
}

func main() {
	binary := flag.String("binary", "", "the static binary")
	arch := flag.String("arch", "", "its architecture: amd64 or arm64")
	notices := flag.String("notices", "", "the output of deploy/package/notices.sh for it")
	version := flag.String("version", "", "its version")
	repository := flag.String("name", "chronik", "the name of the image, as REGISTRY/PATH if it is public")
	homepage := flag.String("homepage", "", "the URL of the project, if it has one")
	out := flag.String("out", "", "the file to write")
	flag.Parse()
	if err := run(*binary, *notices, *arch, *version, *repository, *homepage, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(binary, noticesFile, arch, version, repository, homepage, out string) error {
	if slices.Contains([]string{binary, noticesFile, arch, version, out}, "") || flag.NArg() > 0 {
		return errors.New("want -binary FILE -notices FILE -arch ARCHITECTURE -version VERSION -out FILE")
	}
	notices, err := os.ReadFile(noticesFile)
	if err != nil {
		return err
	}
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	seconds := int64(0)
	if text := os.Getenv("SOURCE_DATE_EPOCH"); text != "" {
		if seconds, err = strconv.ParseInt(text, 10, 64); err != nil {
			return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
		}
	}
	image, err := build(program, notices, arch, version, repository, homepage, time.Unix(seconds, 0).UTC())
	if err != nil {
		return err
	}
	return os.WriteFile(out, image, 0o644)
}

// build returns the image.
func build(program, notices []byte, arch, version, repository, homepage string, created time.Time) ([]byte, error) {
	layer, err := layerOf(program, notices, created)
	if err != nil {
		return nil, err
	}
	diffID, err := layer.DiffID()
	if err != nil {
		return nil, err
	}
	defaults, name := settingsOf(version), repository+":"+version
	fullName := "docker.io/library/" + name
	if strings.Contains(repository, "/") {
		fullName = name
	}
	if homepage != "" {
		defaults.Labels["org.opencontainers.image.url"] = homepage
	}
	a := &archive{created: created}
	config := a.blob(static.NewLayer(encode(configFile{
		ConfigFile: v1.ConfigFile{
			Created: v1.Time{Time: created}, Architecture: arch, OS: "linux",
			RootFS: v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{diffID}},
		},
		Config: defaults,
	}), types.OCIConfigJSON))
	data := a.blob(layer)
	manifest := a.blob(static.NewLayer(encode(v1.Manifest{
		SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: config, Layers: []v1.Descriptor{data},
	}), types.OCIManifestSchema1))
	manifest.Platform = &v1.Platform{Architecture: arch, OS: "linux"}
	manifest.Annotations = map[string]string{
		"io.containerd.image.name": fullName, "org.opencontainers.image.ref.name": version,
	}
	a.file("oci-layout", encode(map[string]string{"imageLayoutVersion": "1.0.0"}))
	a.file("index.json", encode(v1.IndexManifest{
		SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{manifest},
	}))
	a.file("manifest.json", encode(tarball.Manifest{
		{Config: blobName(config), RepoTags: []string{name}, Layers: []string{blobName(data)}},
	}))
	return a.close()
}

// layerOf returns the file system of the image: the program, its notices, its data directory, /tmp for drills, and the
// certificates of the public CAs, which an object store at an https address needs.
func layerOf(program, notices []byte, created time.Time) (v1.Layer, error) {
	a := &archive{created: created}
	a.add(tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o700, Uid: user, Gid: user}, nil)
	a.add(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	for _, dir := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/"} {
		a.add(tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755}, nil)
	}
	a.file("etc/ssl/certs/ca-certificates.crt", publicCAs())
	a.file("NOTICES.txt", notices)
	a.add(tar.Header{Name: "chronik", Typeflag: tar.TypeReg, Mode: 0o755}, program)
	files, err := a.close()
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer),
		tarball.WithCompressionLevel(gzip.BestCompression), tarball.WithCompressedCaching)
}

// publicCAs returns the CAs that Mozilla trusts without a condition. A PEM file cannot express conditions.
func publicCAs() []byte {
	var all bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			// a buffer accepts every write
			_ = pem.Encode(&all, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})
		}
	}
	return all.Bytes()
}

// archive is a tar file in memory. It keeps the first error until close.
type archive struct {
	created time.Time
	buf     bytes.Buffer
	tw      *tar.Writer
	err     error
}

func (a *archive) add(h tar.Header, content []byte) {
	if a.tw == nil {
		a.tw = tar.NewWriter(&a.buf)
	}
	h.Size, h.ModTime = int64(len(content)), a.created
	if a.err == nil {
		a.err = a.tw.WriteHeader(&h)
	}
	if a.err == nil {
		_, a.err = a.tw.Write(content)
	}
}

func (a *archive) file(name string, content []byte) {
	a.add(tar.Header{Name: name, Typeflag: tar.TypeReg, Mode: 0o644}, content)
}

// blob adds a blob under the name that an image layout requires.
func (a *archive) blob(blob v1.Layer) v1.Descriptor {
	d, describeErr := partial.Descriptor(blob)
	r, openErr := blob.Compressed()
	if a.err = errors.Join(a.err, describeErr, openErr); a.err != nil {
		return v1.Descriptor{}
	}
	content, err := io.ReadAll(r)
	a.err = errors.Join(err, r.Close())
	a.file(blobName(*d), content)
	return *d
}

func blobName(d v1.Descriptor) string { return "blobs/sha256/" + d.Digest.Hex }

// close writes the end of the archive and returns the whole archive.
func (a *archive) close() ([]byte, error) {
	err := errors.Join(a.err, a.tw.Close())
	return a.buf.Bytes(), err
}

// encode returns v as JSON. Every v in this program has a JSON form.
func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}
