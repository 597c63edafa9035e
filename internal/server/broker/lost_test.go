package broker

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftlog"
)

// TestDataDirWithoutItsLogIsLost: the data directory and its raftlog name each other. If the log is gone, or belongs to
// another data directory, the data directory gets a new identity, and the old log is renamed (correctness rule 9).
func TestDataDirWithoutItsLogIsLost(t *testing.T) {
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	const dir = "/data/raftlog"
	run := func() ident.DirectoryID {
		t.Helper()
		b, err := Start(context.Background(),
			Options{Config: cfg, Log: slog.New(slog.DiscardHandler), Version: "test", FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "the node runs", func() error { // a lost directory may only join, so no cluster is awaited
			if b.session() == nil {
				return errors.New("no session yet")
			}
			return nil
		})
		b.Stop()
		if err := b.Wait(context.Background()); err != nil {
			t.Fatal(err)
		}
		s, err := openDataDir(fs, cfg)
		if err != nil {
			t.Fatal(err)
		}
		id := s.ID()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		log, err := raftlog.Open(raftlog.Options{
			FS: fs, Dir: dir, DirectoryID: id, FileBytes: 1 << 20, MaxBytes: 8 << 20,
		})
		if err != nil {
			t.Fatalf("the raftlog is not that of store %s: %v", id, err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		return id
	}
	aside := func() (n int) {
		t.Helper()
		names, err := vfs.List(fs, "/data")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if strings.HasPrefix(name, "raftlog.lost-") {
				n++
			}
		}
		return n
	}
	first := run()
	if again := run(); again != first || aside() != 0 {
		t.Fatalf("an intact store %s became %s", first, again)
	}
	if err := fs.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	second := run()
	if second == first {
		t.Fatal("a store without its log kept its identity")
	}
	if err := fs.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	foreign, err := raftlog.Open(raftlog.Options{
		FS: fs, Dir: dir, DirectoryID: first, Create: true, FileBytes: 1 << 20, MaxBytes: 8 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := foreign.Close(); err != nil {
		t.Fatal(err)
	}
	if third := run(); third == second || third == first || aside() != 1 {
		t.Fatalf("store %s with the log of %s became %s, %d logs put aside", second, first, third, aside())
	}
}
