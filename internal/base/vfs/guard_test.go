package vfs_test

import (
	"errors"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// Each call that meets a limit reports it. Only those that lack a file descriptor are repeated.
func TestGuard(t *testing.T) {
	mem := vfs.NewCrashableMem()
	var failure error
	var calls, noSpace int
	g := &vfs.Guard{
		FS:        testkit.Watch(mem, func(testkit.Op) error { calls++; return failure }),
		OnNoSpace: func() { noSpace++ },
		OnNoFiles: func(_ error, failures int) bool { return failures < 2 },
	}
	f := testkit.Must(g.Create("/f"))

	for name, c := range map[string]struct {
		call  func() error
		opens bool
	}{
		"Create":        {func() error { _, err := g.Create("/a"); return err }, true},
		"Open":          {func() error { _, err := g.Open("/f"); return err }, true},
		"OpenReadWrite": {func() error { _, err := g.OpenReadWrite("/f"); return err }, true},
		"SyncDir":       {func() error { return vfs.SyncDir(g, "/") }, true},
		"List":          {func() error { _, err := g.List("/"); return err }, true},
		"RemoveAll":     {func() error { return g.RemoveAll("/d") }, true},
		"Link":          {func() error { return g.Link("/f", "/a") }, false},
		"Rename":        {func() error { return g.Rename("/f", "/a") }, false},
		"MkdirAll":      {func() error { return g.MkdirAll("/d", 0o755) }, false},
		"Write":         {func() error { _, err := f.Write([]byte{1}); return err }, false},
		"WriteVec":      {func() error { return vfs.WriteVec(f, [][]byte{{1}, {2}}, 0) }, false},
		"Preallocate":   {func() error { return f.Preallocate(0, 1) }, false},
		"Sync":          {f.Sync, false},
		"SyncData":      {f.SyncData, false},
	} {
		for _, failure = range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.EIO} {
			calls, noSpace = 0, 0
			wantCalls := 1
			if c.opens && vfs.IsOutOfFiles(failure) {
				wantCalls = 3
			}
			if err := c.call(); !errors.Is(err, failure) || calls != wantCalls || (noSpace > 0) != vfs.IsNoSpace(err) {
				t.Errorf("%s with %v: error %v, %d calls, %d reports", name, failure, err, calls, noSpace)
			}
		}
	}
}
