package broker

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/vfs"
)

// TestUnmountedObjectStore: a node that has used a directory as object store does not write into it when it is empty
// after a restart.
func TestUnmountedObjectStore(t *testing.T) {
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, map[string]string{"object_store.url": "file:///mnt/store"})
	run := func(f func(s *session)) {
		t.Helper()
		b, err := Start(context.Background(),
			Options{Config: cfg, Log: slog.New(slog.DiscardHandler), Version: "test", FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, "the node serves", func() error { return view{b}.Ready() })
		f(b.session())
		b.Stop()
		if err := b.Wait(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	upload := func(s *session) (errs string) {
		t.Helper()
		rows, err := view{s.b}.TakeCheckpoint(t.Context(), "", -1, true)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rows {
			errs += r.Error
		}
		return errs
	}
	run(func(s *session) {
		cl := client(t, cfg, kgo.DefaultProduceTopic("full"))
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if errs := upload(s); errs != "" {
			t.Fatal(errs)
		}
	})
	if err := fs.RemoveAll("/mnt/store"); err != nil {
		t.Fatal(err)
	}
	if err := fs.MkdirAll("/mnt/store", 0o755); err != nil {
		t.Fatal(err)
	}
	run(func(s *session) {
		if errs := upload(s); !strings.Contains(errs, "is its disk mounted?") {
			t.Errorf("uploaded into the mount point: %q", errs)
		}
		if st := (view{s.b}).ObjectStore(); !strings.Contains(st.Problem, "is its disk mounted?") {
			t.Errorf("%+v", st)
		}
	})
	if names, err := vfs.List(fs, "/mnt/store"); err != nil || len(names) > 0 {
		t.Errorf("written into the mount point: %v, %v", names, err)
	}
}
