package snapshot

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/checkpoint"
)

// newLargeRig returns a rig whose receiver takes its snapshot for a large one.
func newLargeRig(t *testing.T) *rig {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 3*mib+5), "1.log": nil}, "0.log", "1.log")
	g.newReceiver(ReceiverOptions{checkedFrom: mib, Parallel: 1})
	return g
}

// hashed reports whether the source has begun to hash the pinned files.
func (g *rig) hashed() bool {
	g.server.mu.Lock()
	defer g.server.mu.Unlock()
	return g.server.pins[g.pin.ID].man != nil
}

// changeChecked lets change replace the replies with bytes of 0.log from an offset on.
func (g *rig) changeChecked(from int64, change func(reply []byte) ([]byte, error)) {
	g.wire.hook = func(_ context.Context, _ ident.NodeID, method string, req []byte,
		next func() ([]byte, error),
	) ([]byte, error) {
		if method != MethodCheckedChunk {
			return next()
		}
		if r := testkit.Must(decodeRequest(req)); r.name != "0.log" || r.offset < from {
			return next()
		}
		return change(testkit.Must(next()))
	}
}

func TestHashesOnlyWhereTheyAreNeeded(t *testing.T) {
	older := func(_ context.Context, _ ident.NodeID, method string, _ []byte,
		next func() ([]byte, error),
	) ([]byte, error) {
		if method == MethodCheckedChunk {
			return nil, errors.New("unknown method")
		}
		return next()
	}
	keep := func(dir string) func(*rig) {
		return func(g *rig) { tree{"0.log": g.files["0.log"][:mib]}.Write(g.t, g.fs, dir) }
	}
	for name, c := range map[string]struct {
		prepare func(*rig)
		hashed  bool
		reused  int64
	}{
		"a wiped node": {func(*rig) {}, false, 0},
		"only other files are here": {func(g *rig) {
			tree{"9.log": testkit.Noise(2, 10)}.Write(g.t, g.fs, checkpoint.GenDir(sinkDir, 1))
		}, false, 0},
		"a busy follower": {func(g *rig) {
			g.follower(2, 100, g.files, "0.log", "1.log")
			g.t.Cleanup(g.fetchAnother(2, largeBytes))
		}, false, 0},
		"a follower whose offer comes a moment later": {func(g *rig) {
			g.follower(2, 100, g.files, "0.log", "1.log")
			time.AfterFunc(offersArrive/2, func() { g.t.Cleanup(g.fetchAnother(2, largeBytes)) })
		}, false, 0},
		"a free follower":      {func(g *rig) { g.follower(2, 100, g.files, "0.log", "1.log") }, true, 0},
		"a small snapshot":     {func(g *rig) { g.newReceiver(ReceiverOptions{}) }, true, 0},
		"an older source":      {func(g *rig) { g.wire.hook = older }, true, 0},
		"a live file":          {keep(checkpoint.GenDir(sinkDir, 1)), true, mib},
		"a staged file":        {keep(checkpoint.StagingDir(sinkDir, 2)), true, mib},
		"an unused generation": {keep(checkpoint.GenDir(sinkDir, 2)), true, mib},
		"a donor": {func(g *rig) {
			keep("/donor")(g)
			g.opt.Donors = []string{"/donor"}
		}, true, mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newLargeRig(t)
			c.prepare(g)
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			if g.hashed() != c.hashed || got.BytesReused != c.reused {
				t.Errorf("%s: hashed is %v, and %d bytes are reused", name, g.hashed(), got.BytesReused)
			}
		})
	}
}

func TestChecksumFindsAChangedReply(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"a wrong byte":     func(b []byte) []byte { return testkit.Flip(b, 1) },
		"a wrong checksum": func(b []byte) []byte { return testkit.Flip(b, len(b)-1) },
		"a cut reply":      func(b []byte) []byte { return b[:len(b)-1] },
		"no checksum":      func(b []byte) []byte { return b[:3] },
	} {
		for _, wrongReplies := range []int64{1, 100} {
			synctest.Test(t, func(t *testing.T) {
				g := newLargeRig(t)
				var replies atomic.Int64
				g.changeChecked(mib, func(b []byte) ([]byte, error) {
					if replies.Add(1) <= wrongReplies {
						b = change(b)
					}
					return b, nil
				})
				got, err := g.fetch()
				if wrongReplies == 1 {
					testkit.NoErr(t, err)
					g.check(g.fs, got.Dir)
				} else if !errors.Is(err, checkpoint.ErrCorrupt) {
					t.Errorf("%s: %v", name, err)
				}
				g.idle()
			})
		}
	}
}

// The leader fails in the middle. The next Fetch keeps the right bytes, and finds one that has changed on the disk.
func TestTransferWithoutHashesContinuesWithThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newLargeRig(t)
		g.changeChecked(2*mib, func([]byte) ([]byte, error) { return nil, errors.New("connection lost") })
		if _, err := g.fetch(); err == nil || g.hashed() {
			t.Fatalf("the first Fetch: %v; hashed is %v", err, g.hashed())
		}
		part := testkit.Must(g.fs.OpenReadWrite(checkpoint.StagingDir(sinkDir, 2) + "/0.log" + checkpoint.PartSuffix))
		testkit.Must(part.WriteAt([]byte{^g.files["0.log"][0]}, 0))
		testkit.NoErr(t, part.Close())
		got := testkit.Must(g.fetch())
		g.check(g.fs, got.Dir)
		if got.BytesReused < mib || got.BytesReused >= 2*mib {
			t.Errorf("%d bytes are reused", got.BytesReused)
		}
	})
}

func TestCrashOfATransferWithoutHashes(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, mib+40000), "1.log": testkit.Noise(2, 20000)}, "0.log", "1.log")
	state(t, g.fs, checkpoint.GenDir(sinkDir, 1), 10, []byte("old"), nil)
	g.newReceiver(ReceiverOptions{checkedFrom: 1, syncEvery: mib})
	clones := crashes(t, g, 60)
	if len(clones) < 20 || g.hashed() {
		t.Fatalf("%d points; hashed is %v", len(clones), g.hashed())
	}
	for _, c := range clones {
		g.fs = c.fs
		g.checkCrashed(t, c, nil)
	}
}
