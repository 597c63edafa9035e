// Command image writes a container image with only the static binary, without a container engine:
//
//	go run -C deploy/image . -binary "$PWD/chronik" -notices "$PWD/NOTICES.txt" \
//		-arch amd64 -version 0.11.0 -out "$PWD/image.tar"
//
// The result is an OCI image layout in a tar file. With -binary, -notices and -arch several times, it is one image for
// several architectures. It also has the index file of 'docker save', so that older versions of Docker load it, too.
// That index can name only one architecture, and has the first. The same binaries and time give the same bytes.
//
// With -files, the result is only the file system, for the Dockerfile. That repeats the settings of this file, and
// TestDocker in deploy compares the two images.
//
// The formats and the layer come from go-containerregistry, which also validates the result in the tests. Its writers
// cannot put both indexes into one file. The command is a module of its own, so that Chronik does not depend on that
// library. 'make verify' runs its tests.
package main

import (
	"archive/tar"
	"bytes"
	"cmp"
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

// options are the flags. The nth binary belongs to the nth notices and the nth architecture.
type options struct {
	binaries, notices, archs           []string
	version, repository, homepage, out string
	onlyFiles                          bool
}

// variant is the content of the image for one architecture.
type variant struct {
	arch             string
	program, notices []byte
}

func main() {
	var o options
	list := func(values *[]string, name, usage string) {
		flag.Func(name, usage, func(value string) error {
			*values = append(*values, value)
			return nil
		})
	}
	list(&o.binaries, "binary", "the static binary")
	list(&o.archs, "arch", "its architecture: amd64 or arm64")
	list(&o.notices, "notices", "the output of deploy/package/notices.sh for it")
	flag.StringVar(&o.version, "version", "", "its version")
	flag.StringVar(&o.repository, "name", "chronik", "the name of the image, as REGISTRY/PATH if it is public")
	flag.StringVar(&o.homepage, "homepage", "", "the URL of the project, if it has one")
	flag.BoolVar(&o.onlyFiles, "files", false, "write only the file system of the first binary, which needs no -version")
	flag.StringVar(&o.out, "out", "", "the file to write")
	flag.Parse()

	if err := run(o); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(o options) error {
	n := len(o.binaries)
	paired := n > 0 && len(o.notices) == n && len(o.archs) == n && !slices.Contains(o.archs, "")
	if !paired || (o.version == "" && !o.onlyFiles) || o.out == "" || flag.NArg() > 0 {
		return errors.New("want -binary FILE -notices FILE -arch ARCHITECTURE -version VERSION -out FILE")
	}

	variants := make([]variant, n)
	for i, arch := range o.archs {
		if slices.Index(o.archs, arch) != i {
			return fmt.Errorf("-arch %s is given twice", arch)
		}
		program, programErr := os.ReadFile(o.binaries[i])
		notices, noticesErr := os.ReadFile(o.notices[i])
		if err := errors.Join(programErr, noticesErr); err != nil {
			return err
		}
		variants[i] = variant{arch, program, notices}
	}

	seconds, err := strconv.ParseInt(cmp.Or(os.Getenv("SOURCE_DATE_EPOCH"), "0"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	created := time.Unix(seconds, 0).UTC()

	var result []byte
	if o.onlyFiles {
		result, err = filesOf(variants[0], created)
	} else {
		result, err = build(variants, o.version, o.repository, o.homepage, created)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(o.out, result, 0o644)
}

// build returns the image.
func build(variants []variant, version, repository, homepage string, created time.Time) ([]byte, error) {
	defaults, name := settingsOf(version), repository+":"+version
	fullName := "docker.io/library/" + name
	if strings.Contains(repository, "/") {
		fullName = name
	}
	if homepage != "" {
		defaults.Labels["org.opencontainers.image.url"] = homepage
	}

	a := &archive{created: created}
	var manifests []v1.Descriptor
	var saved tarball.Manifest
	for _, v := range variants {
		manifest, files, err := a.addVariant(v, defaults)
		if err != nil {
			return nil, err
		}
		files.RepoTags = []string{name}
		manifests, saved = append(manifests, manifest), append(saved, files)
	}

	// The name leads to one descriptor. So several architectures need an index of their own.
	named := manifests[0]
	if len(manifests) > 1 {
		named = a.blob(static.NewLayer(indexOf(manifests...), types.OCIImageIndex))
	}
	named.Annotations = map[string]string{
		"io.containerd.image.name": fullName, "org.opencontainers.image.ref.name": version,
	}

	a.file("oci-layout", encode(map[string]string{"imageLayoutVersion": "1.0.0"}))
	a.file("index.json", indexOf(named))
	a.file("manifest.json", encode(saved[:1]))
	return a.close()
}

func indexOf(manifests ...v1.Descriptor) []byte {
	return encode(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: manifests})
}

// addVariant adds the blobs of one architecture. It returns their entries for the index of OCI and that of Docker.
func (a *archive) addVariant(v variant, defaults settings) (v1.Descriptor, tarball.Descriptor, error) {
	layer, err := layerOf(v, a.created)
	if err != nil {
		return v1.Descriptor{}, tarball.Descriptor{}, err
	}
	diffID, err := layer.DiffID()
	if err != nil {
		return v1.Descriptor{}, tarball.Descriptor{}, err
	}

	config := a.blob(static.NewLayer(encode(configFile{
		ConfigFile: v1.ConfigFile{
			Created: v1.Time{Time: a.created}, Architecture: v.arch, OS: "linux",
			RootFS: v1.RootFS{Type: "layers", DiffIDs: []v1.Hash{diffID}},
		},
		Config: defaults,
	}), types.OCIConfigJSON))
	data := a.blob(layer)
	manifest := a.blob(static.NewLayer(encode(v1.Manifest{
		SchemaVersion: 2, MediaType: types.OCIManifestSchema1, Config: config, Layers: []v1.Descriptor{data},
	}), types.OCIManifestSchema1))
	manifest.Platform = &v1.Platform{Architecture: v.arch, OS: "linux"}
	return manifest, tarball.Descriptor{Config: blobName(config), Layers: []string{blobName(data)}}, nil
}

func layerOf(v variant, created time.Time) (v1.Layer, error) {
	files, err := filesOf(v, created)
	if err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil }
	return tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer),
		tarball.WithCompressionLevel(gzip.BestCompression), tarball.WithCompressedCaching)
}

// filesOf returns the file system of the image as a tar file: the program, its notices, its data directory, /tmp for
// drills, and the certificates of the public CAs, which an object store at an https address needs.
func filesOf(v variant, created time.Time) ([]byte, error) {
	a := &archive{created: created}
	// A new volume and a tmpfs get the mode of this directory, and must take the files of any user. On the host, the
	// engine's own directory keeps other users from the volume.
	a.add(tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o1777, Uid: user, Gid: user}, nil)
	a.add(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	for _, dir := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/"} {
		a.add(tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755}, nil)
	}
	a.file("etc/ssl/certs/ca-certificates.crt", publicCAs())
	a.file("NOTICES.txt", v.notices)
	a.add(tar.Header{Name: "chronik", Typeflag: tar.TypeReg, Mode: 0o755}, v.program)
	return a.close()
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
