//go:build long

package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// background is a command that runs while the test goes on.
type background struct {
	cmd       *exec.Cmd
	out, errs string // files with its output
}

func start(t *testing.T, c *harness.Cluster, in io.Reader, args ...string) *background {
	t.Helper()
	dir := t.TempDir()
	b := &background{
		cmd: exec.Command(c.Exe, args...), out: filepath.Join(dir, "out"), errs: filepath.Join(dir, "errs"),
	}
	out, err1 := os.Create(b.out)
	errs, err2 := os.Create(b.errs)
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	b.cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
	b.cmd.Stdin, b.cmd.Stdout, b.cmd.Stderr = in, out, errs
	if err := b.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = out.Close(), errs.Close() // the command has its own copies
	t.Cleanup(func() { _ = b.cmd.Process.Kill() })
	return b
}

// has returns an error until the file contains text.
func has(file, text string) error {
	b, err := os.ReadFile(file)
	if err == nil && !bytes.Contains(b, []byte(text)) {
		return fmt.Errorf("%q", b)
	}
	return err
}

// TestOnlyNodeRestarts kills the only node of a cluster while commands run. They must report it and go on by
// themselves.
func TestOnlyNodeRestarts(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	must(t, c, "", "topic", "create", "news", "--partitions", "1")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Close() }()
	producer := start(t, c, r, "produce", "news")
	_ = r.Close() // the producer has its own copy
	readers := map[string]*background{
		"with a group":    start(t, c, nil, "consume", "news", "--group", "g"),
		"without a group": start(t, c, nil, "consume", "news", "--from-beginning"),
	}
	send := func(text string) {
		t.Helper()
		if _, err := io.WriteString(w, text+"\n"); err != nil {
			t.Fatal(err)
		}
		for name, b := range readers {
			c.Eventually(30*time.Second, "the consumer "+name+" prints "+text,
				func() error { return has(b.out, text+"\n") })
		}
	}
	send("before")
	c.Kill(1)
	if _, err := io.WriteString(w, "while it is down\n"); err != nil {
		t.Fatal(err)
	}
	for name, b := range readers {
		c.Eventually(20*time.Second, "the consumer "+name+" reports the interruption", func() error {
			return has(b.errs, "chronik: waiting: ")
		})
	}
	c.Eventually(20*time.Second, "the producer reports the interruption", func() error {
		return has(producer.errs, "connection refused")
	})
	c.Restart(1)
	send("after")
	for name, b := range readers {
		if err := has(b.out, "while it is down\n"); err != nil {
			t.Errorf("the consumer %s: %v", name, err)
		}
		if err := b.cmd.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if err := b.cmd.Wait(); err != nil {
			t.Errorf("the consumer %s: %v", name, err)
		}
	}
	_ = w.Close()
	if err := producer.cmd.Wait(); err != nil {
		t.Errorf("the producer: %v", err)
	}
}
