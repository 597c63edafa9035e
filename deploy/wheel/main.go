// Command wheel writes a Python wheel with the program and the package in testkit/python/chronik, without Python's tools:
//
//	go run ./deploy/wheel -binary chronik -notices NOTICES.txt -version 0.11.0 -out dist
//
// Run it in the root of the checkout. The same binary and sources give the same bytes.
package main

import (
	"archive/zip"
	"bytes"
	"cmp"
	"compress/flate"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// metadata has the name and the version as its arguments.
const metadata = `Metadata-Version: 2.4
Name: %s
Version: %s
Summary: A Kafka-compatible broker for tests, with a pytest fixture
License: Apache-2.0
License-File: LICENSE
License-File: NOTICES.txt
Classifier: Framework :: Pytest
Classifier: Typing :: Typed
Requires-Python: >=3.15
Description-Content-Type: text/markdown
`

const entryPoints = "[pytest11]\nchronik = chronik.pytest_plugin\n"

// pythonVersion matches the versions that pip accepts, and leaves as they are.
var pythonVersion = regexp.MustCompile(`^\d+(\.\d+)*((a|b|rc|\.dev)\d+)?$`)

// file is one file in a wheel.
type file struct {
	name    string
	mode    fs.FileMode
	content []byte
}

func main() {
	binary := flag.String("binary", "", "the program, for Linux or macOS")
	notices := flag.String("notices", "", "the output of deploy/package/notices.sh for it")
	version := flag.String("version", "", "its version")
	out := flag.String("out", "", "the directory for the wheel")
	homepage := flag.String("homepage", "", "the URL of the project, if it has one")
	public := flag.String("name", "", "the normalized name in the public index; without it, the wheel is private")
	flag.Parse()
	if err := run(*binary, *notices, *public, *version, *homepage, *out); err != nil {
		fmt.Fprintln(os.Stderr, "wheel:", err)
		os.Exit(1)
	}
}

func run(binary, noticesFile, public, version, homepage, out string) error {
	if slices.Contains([]string{binary, noticesFile, version, out}, "") || flag.NArg() > 0 {
		return errors.New("want -binary FILE -notices FILE -version VERSION -out DIRECTORY")
	}
	notices, err := os.ReadFile(noticesFile)
	if err != nil {
		return err
	}
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	name, wheel, err := build(os.DirFS("."), program, notices, public, version, homepage)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(out, name), wheel, 0o644)
}

// build returns the file name and the content of the wheel.
func build(checkout fs.FS, program, notices []byte, public, version, homepage string) (string, []byte, error) {
	if !pythonVersion.MatchString(version) {
		return "", nil, fmt.Errorf("version %q: want one like 0.11.0 or 0.11.0rc1", version)
	}
	platforms, err := platformsOf(program)
	if err != nil {
		return "", nil, err
	}
	project := cmp.Or(public, "chronik")
	files, err := sources(checkout, project)
	if err != nil {
		return "", nil, err
	}
	license, err := fs.ReadFile(checkout, "LICENSE")
	if err != nil {
		return "", nil, err
	}
	readme, err := fs.ReadFile(checkout, "testkit/python/README.md")
	if err != nil {
		return "", nil, err
	}

	tags := "Wheel-Version: 1.0\nGenerator: chronik\nRoot-Is-Purelib: false\n"
	for _, platform := range platforms {
		tags += "Tag: py3-none-" + platform + "\n"
	}
	about := fmt.Appendf(nil, metadata, project, version)
	if public == "" {
		// The name "chronik" in the public index belongs to another project. That index refuses this classifier.
		about = append(about, "Classifier: Private :: Do Not Upload\n"...)
	}
	if homepage != "" {
		about = fmt.Appendf(about, "Project-URL: Homepage, %s\n", homepage)
	}
	about = fmt.Appendf(about, "\n%s", readme)

	name := strings.ReplaceAll(project, "-", "_") + "-" + version
	info := name + ".dist-info/"
	files = append(files,
		// pip installs this directory beside python, so the command starts without an interpreter.
		file{name + ".data/scripts/chronik", 0o755, program},
		file{info + "licenses/LICENSE", 0o644, license},
		file{info + "licenses/NOTICES.txt", 0o644, notices},
		file{info + "METADATA", 0o644, about},
		file{info + "WHEEL", 0o644, []byte(tags)},
		file{info + "entry_points.txt", 0o644, []byte(entryPoints)},
	)
	wheel, err := pack(append(files, record(info+"RECORD", files)))
	return name + "-py3-none-" + strings.Join(platforms, ".") + ".whl", wheel, err
}

// sources returns the files of the Python package, which needs the name of its project to find the program.
func sources(checkout fs.FS, project string) ([]file, error) {
	paths, err := fs.Glob(checkout, "testkit/python/chronik/*.py")
	if err != nil {
		return nil, err
	}
	var files []file
	for _, path := range append(paths, "testkit/python/chronik/py.typed") {
		content, err := fs.ReadFile(checkout, path)
		if err != nil {
			return nil, err
		}
		content = bytes.Replace(content, []byte(`_DISTRIBUTION = "chronik"`), []byte(`_DISTRIBUTION = "`+project+`"`), 1)
		files = append(files, file{strings.TrimPrefix(path, "testkit/python/"), 0o644, content})
	}
	return files, nil
}

// record returns the file that lists all files of the wheel with their checksums.
func record(name string, files []file) file {
	var lines []byte
	for _, f := range files {
		sum := sha256.Sum256(f.content)
		digest := base64.RawURLEncoding.EncodeToString(sum[:])
		lines = fmt.Appendf(lines, "%s,sha256=%s,%d\n", f.name, digest, len(f.content))
	}
	return file{name, 0o644, fmt.Appendf(lines, "%s,,\n", name)}
}

// pack returns a ZIP archive. All its files have the earliest time that the format knows.
func pack(files []file) ([]byte, error) {
	var buf bytes.Buffer
	archive := zip.NewWriter(&buf)
	for _, f := range files {
		if err := add(archive, f); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return buf.Bytes(), err
}

// add writes a file with its sizes in its header. CreateHeader would put them into a data descriptor, which PyPI refuses.
func add(archive *zip.Writer, f file) error {
	const zip20, firstDay = 20, 1<<5 | 1 // the version that has Deflate, and January 1, 1980

	var packed bytes.Buffer
	deflater, err := flate.NewWriter(&packed, flate.DefaultCompression)
	if err != nil {
		return err
	}
	_, err = deflater.Write(f.content)
	if err := errors.Join(err, deflater.Close()); err != nil {
		return err
	}

	h := &zip.FileHeader{
		Name: f.name, Method: zip.Deflate, CreatorVersion: zip20, ReaderVersion: zip20, CRC32: crc32.ChecksumIEEE(f.content),
		CompressedSize64: uint64(packed.Len()), UncompressedSize64: uint64(len(f.content)),
	}
	h.ModifiedDate = firstDay //nolint:staticcheck // CreateRaw ignores Modified
	h.SetMode(f.mode)
	w, err := archive.CreateRaw(h)
	if err != nil {
		return err
	}
	_, err = packed.WriteTo(w)
	return err
}
