// Command image writes a container image with only the static binary, without a container engine:
//
//	go run ./deploy/image -binary chronik -arch amd64 -version 0.5.0 -out image.tar
//
// The result is an OCI image layout in a tar file. It also has the index file of 'docker save', so that older versions
// of Docker load it, too. The same binary and time give the same bytes.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the id of the user and group without rights that run the program.
const user = 65532

// descriptor refers to a blob.
type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Platform    *platform         `json:"platform,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

type platform struct {
	Architecture string `json:"architecture"`
	OS           string `json:"os"`
}

// settings are the defaults of a container of the image.
type settings struct {
	User         string              `json:"User"`
	ExposedPorts map[string]struct{} `json:"ExposedPorts"`
	Env          []string            `json:"Env"`
	Entrypoint   []string            `json:"Entrypoint"`
	Cmd          []string            `json:"Cmd"`
	Volumes      map[string]struct{} `json:"Volumes"`
	Labels       map[string]string   `json:"Labels"`
	StopSignal   string              `json:"StopSignal"`
	Healthcheck  healthcheck         `json:"Healthcheck"`
}

// healthcheck is Docker's addition to the format of OCI. Failures within StartPeriod do not count. From Docker 25 on,
// the check runs every StartInterval until it has passed once.
type healthcheck struct {
	Test                                          []string
	Interval, Timeout, StartPeriod, StartInterval time.Duration
	Retries                                       int
}

func settingsOf(version string) settings {
	return settings{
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
		Healthcheck: healthcheck{
			Test:     []string{"CMD", "/chronik", "ready"},
			Interval: 5 * time.Second, Timeout: 5 * time.Second, Retries: 3,
			StartPeriod: 2 * time.Minute, StartInterval: 500 * time.Millisecond,
		},
	}
}

func main() {
	binary := flag.String("binary", "", "the static binary")
	arch := flag.String("arch", "", "its architecture: amd64 or arm64")
	version := flag.String("version", "", "its version")
	out := flag.String("out", "", "the file to write")
	flag.Parse()
	if err := run(*binary, *arch, *version, *out); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(binary, arch, version, out string) error {
	if slices.Contains([]string{binary, arch, version, out}, "") || flag.NArg() > 0 {
		return errors.New("want -binary FILE -arch ARCHITECTURE -version VERSION -out FILE")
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
	image, err := build(program, arch, version, time.Unix(seconds, 0).UTC())
	if err != nil {
		return err
	}
	return os.WriteFile(out, image, 0o644)
}

// build returns the image.
func build(program []byte, arch, version string, created time.Time) ([]byte, error) {
	layer, err := layerOf(program, created)
	if err != nil {
		return nil, err
	}
	packed, err := pack(layer)
	if err != nil {
		return nil, err
	}
	a := &archive{created: created}
	config := a.blob("application/vnd.oci.image.config.v1+json", encode(map[string]any{
		"created": created, "architecture": arch, "os": "linux", "config": settingsOf(version),
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{digest(layer)}},
	}))
	data := a.blob("application/vnd.oci.image.layer.v1.tar+gzip", packed)
	const manifestType = "application/vnd.oci.image.manifest.v1+json"
	manifest := a.blob(manifestType, encode(map[string]any{
		"schemaVersion": 2, "mediaType": manifestType, "config": config, "layers": []descriptor{data},
	}))
	manifest.Platform = &platform{arch, "linux"}
	name := "chronik:" + version
	manifest.Annotations = map[string]string{
		"io.containerd.image.name": "docker.io/library/" + name, "org.opencontainers.image.ref.name": version,
	}
	a.file("oci-layout", encode(map[string]string{"imageLayoutVersion": "1.0.0"}))
	a.file("index.json", encode(map[string]any{
		"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": []descriptor{manifest},
	}))
	a.file("manifest.json", encode([]map[string]any{
		{"Config": blobName(config.Digest), "RepoTags": []string{name}, "Layers": []string{blobName(data.Digest)}},
	}))
	return a.close()
}

// layerOf returns the file system of the image: the program, its data directory, /tmp for drills, and the certificates
// of the public CAs, which an object store at an https address needs.
func layerOf(program []byte, created time.Time) ([]byte, error) {
	a := &archive{created: created}
	a.add(tar.Header{Name: "data/", Typeflag: tar.TypeDir, Mode: 0o700, Uid: user, Gid: user}, nil)
	a.add(tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o1777}, nil)
	for _, dir := range []string{"etc/", "etc/ssl/", "etc/ssl/certs/"} {
		a.add(tar.Header{Name: dir, Typeflag: tar.TypeDir, Mode: 0o755}, nil)
	}
	a.file("etc/ssl/certs/ca-certificates.crt", publicCAs())
	a.add(tar.Header{Name: "chronik", Typeflag: tar.TypeReg, Mode: 0o755}, program)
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

// blob adds content under the name that an image layout requires.
func (a *archive) blob(mediaType string, content []byte) descriptor {
	d := descriptor{MediaType: mediaType, Digest: digest(content), Size: len(content)}
	a.file(blobName(d.Digest), content)
	return d
}

// close writes the end of the archive and returns the whole archive.
func (a *archive) close() ([]byte, error) {
	err := errors.Join(a.err, a.tw.Close())
	return a.buf.Bytes(), err
}

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return "sha256:" + hex.EncodeToString(sum[:])
}

func blobName(digest string) string { return "blobs/sha256/" + digest[len("sha256:"):] }

// encode returns v as JSON. Every v in this program has a JSON form.
func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}

func pack(content []byte) ([]byte, error) {
	var buf bytes.Buffer
	gz, err := gzip.NewWriterLevel(&buf, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	if _, err := gz.Write(content); err != nil {
		return nil, err
	}
	err = gz.Close()
	return buf.Bytes(), err
}
