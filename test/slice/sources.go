package main

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"go/build"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// test is a test function of the repository.
type test struct {
	dir, name string
	// tag is the build tag that its file needs on Linux: "", "long", "race", or "other".
	tag string
	// goroutines says that its package starts goroutines. test/repo makes sure that such a package uses goleak.
	goroutines bool
}

func (t test) String() string { return t.dir + " " + t.name }

var testFunc = regexp.MustCompile(`\nfunc (Test\w*)\(\w* ?\*testing\.T\)`)

// findTests returns the tests below the current directory, in the order of their files.
func findTests() ([]test, error) {
	var tests []test
	goroutines := map[string]bool{}
	visit := func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || d.Name() == "node_modules" || d.Name()[0] == '.'):
			return filepath.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		src, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		tag, err := neededTag(path)
		if err != nil {
			return err
		}
		dir := filepath.Dir(path)
		if strings.Contains(string(src), `"go.uber.org/goleak"`) {
			goroutines[dir] = true
		}
		for _, match := range testFunc.FindAllSubmatch(src, -1) {
			tests = append(tests, test{dir: dir, name: string(match[1]), tag: tag})
		}
		return nil
	}
	for _, root := range []string{"cmd", "deploy", "internal", "test"} {
		if err := filepath.WalkDir(root, visit); err != nil {
			return nil, err
		}
	}
	for i := range tests {
		tests[i].goroutines = goroutines[tests[i].dir]
	}
	return tests, nil
}

func neededTag(path string) (string, error) {
	linux := build.Default
	linux.GOOS = "linux"
	for _, tag := range []string{"", "long", "race"} {
		linux.BuildTags = strings.Fields(tag)
		if ok, err := linux.MatchFile(filepath.Split(path)); ok || err != nil {
			return tag, err
		}
	}
	return "other", nil
}

// hashSources hashes the Go files that git knows, with their changes that are not committed yet.
func hashSources() (uint32, error) {
	paths, err := exec.CommandContext(context.Background(), "git", "ls-files", "-z", "*.go").Output()
	if err != nil {
		return 0, fmt.Errorf("git cannot list the sources, so set SLICE to a number: %w", err)
	}
	h := sha256.New()
	for _, path := range strings.FieldsFunc(string(paths), func(r rune) bool { return r == 0 }) {
		src, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
		h.Write(src)
	}
	return binary.BigEndian.Uint32(h.Sum(nil)), nil
}
