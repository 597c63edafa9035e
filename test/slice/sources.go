package main

import (
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// test is a test function of the repository, or a command.
type test struct {
	dir, file, name string
	// tag is the build tag that its file needs on Linux: "", "long", "race", or "other". The tag integration does not
	// count, because each step sets it.
	tag string
	// goroutines says that its package starts goroutines. test/repo makes sure that such a package uses goleak.
	goroutines bool
	// suiteSize is the number of tests in its suite.
	suiteSize int
	// packages has the subject of a command, as in a row of subjects.
	packages string
}

func (t test) isCommand() bool { return t.dir == "" }

// compiled keeps the regular expression for each value of names.
var compiled = map[string]*regexp.Regexp{}

// matches reports whether the test is in dir, and whether names matches its whole name after "Test".
func (t test) matches(dir, names string) bool {
	if t.dir != dir {
		return false
	}
	if compiled[names] == nil {
		compiled[names] = regexp.MustCompile("^Test(" + names + ")$")
	}
	return compiled[names].MatchString(t.name)
}

func (t test) String() string { return t.dir + " " + t.name }

var testFunc = regexp.MustCompile(`\nfunc (Test\w*)\(\w* ?\*testing\.T\)`)

// findTests returns the tests below the current directory, in the order of their files.
func findTests() ([]test, error) {
	var tests []test
	goroutines, sizes := map[string]bool{}, map[string]int{}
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
			tests = append(tests, test{dir: dir, file: path, name: string(match[1]), tag: tag})
			sizes[suiteOf(path)]++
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
		tests[i].suiteSize = sizes[suiteOf(tests[i].file)]
	}
	return tests, nil
}

func neededTag(path string) (string, error) {
	linux := build.Default
	linux.GOOS = "linux"
	for _, tag := range []string{"", "long", "race"} {
		linux.BuildTags = strings.Fields("integration " + tag)
		if ok, err := linux.MatchFile(filepath.Split(path)); ok || err != nil {
			return tag, err
		}
	}
	return "other", nil
}
