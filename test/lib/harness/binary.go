package harness

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"chronik/internal/base/vfs"
)

// Binary builds chronik, once per test process.
func Binary(tb testing.TB) string {
	tb.Helper()
	exe, err := binary()
	if err != nil {
		tb.Fatal(err)
	}
	return exe
}

// binary returns a link of this process to the common build. A later build replaces the file and leaves the link.
var binary = sync.OnceValues(func() (string, error) {
	sweep()
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	if err := look(root); err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", fmt.Sprintf("%s%d-", binaryDir, os.Getpid()))
	if err != nil {
		return "", err
	}
	exe := filepath.Join(dir, "chronik")
	return exe, build(root, exe)
})

// build links exe to the build that all test processes of this source tree share. The first process of each
// 'go test' calls the go command, which links the program again only if a source has changed.
func build(root, exe string) error {
	args, kind := []string{"build", "-buildvcs=false", "-ldflags=-s -w"}, "" // stack traces need no debug information
	if os.Getenv("CHRONIK_TEST_RACE") != "" {
		args, kind = append(args, "-race"), "race" // CheckLogs finds a reported race in the node's log
	}
	if vfs.Portable {
		args, kind = append(args, "-tags=portable"), kind+"portable"
	}
	tree := sha256.Sum256([]byte(root))
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("%stree-%d-%x%s", binaryDir, os.Getuid(), tree[:6], kind))
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	common, builder, run := filepath.Join(dir, "chronik"), filepath.Join(dir, "builder"), goTest()
	if was, err := os.ReadFile(builder); err == nil && run != "" && string(was) == run {
		return os.Link(common, exe)
	}
	if out, err := exec.Command("go",
		append(args, "-o", common, "chronik/cmd/chronik")...).CombinedOutput(); err != nil {
		return fmt.Errorf("build chronik: %w\n%s", err, out)
	}
	if err := os.WriteFile(builder, []byte(run), 0o600); err != nil {
		return err
	}
	return os.Link(common, exe)
}

// goTest identifies the 'go test' that runs this process, by its process id and start time. It returns "" for any other
// parent.
func goTest() string {
	parent := os.Getppid()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", parent))
	if err != nil {
		return "" // no Linux
	}
	fields := strings.Fields(string(stat))
	if len(fields) < 22 || fields[1] != "(go)" {
		return ""
	}
	return fmt.Sprint(parent, " ", fields[21])
}

// binaryDir is the prefix of directories that hold a build or a link to it. The id of the process that made a link
// follows.
const binaryDir = "chronik-bin-"

// sweep removes the links of test processes that have ended. A test process cannot remove its own.
func sweep() {
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), binaryDir+"*-*")) // the pattern is good
	for _, dir := range dirs {
		pid, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(dir), binaryDir), "-")
		if n, err := strconv.Atoi(pid); err == nil && errors.Is(syscall.Kill(n, 0), syscall.ESRCH) {
			_ = os.RemoveAll(dir)
		}
	}
}

// moduleRoot returns the directory of go.mod, above the test's directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("no go.mod above the test's directory")
		}
		dir = filepath.Dir(dir)
	}
}

// look opens the sources of the binary. The go command caches a test's result by the files that the test process
// opened, and does not see the files that a child process compiles.
func look(root string) error {
	for _, dir := range []string{"cmd", "internal"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			return f.Close()
		})
		if err != nil {
			return err
		}
	}
	return nil
}
