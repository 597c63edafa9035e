package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// store is a backup with these files.
type store struct {
	files  tree
	change func(ctx context.Context, b []byte) ([]byte, error)
	reads  atomic.Int64
}

func (s *store) read(ctx context.Context, r fetch.Range, _ []byte) ([]byte, error) {
	s.reads.Add(1)
	b := s.files[r.File]
	b = b[min(r.Off, int64(len(b))):]
	if b = bytes.Clone(b[:min(len(b), r.Len)]); len(b) > 0 && s.change != nil {
		return s.change(ctx, b)
	}
	return b, nil
}

func (g *rig) backUp(s *store) { g.backups = []fetch.Backup{{Confirmed: s.read}} }

// follower adds a peer to the offer, which has applied these files.
func (g *rig) follower(node ident.NodeID, files tree) *Server {
	s := NewServer(ServerOptions{FS: vfs.NewCrashableMem()})
	g.t.Cleanup(func() { testkit.NoErr(g.t, s.Close()) })
	s.SetApplied(func(_ ident.RaftGroupID, name string, p []byte, off int64) (int, error) {
		return copy(p, files[name][min(off, int64(len(files[name]))):]), nil
	})
	g.wire.servers[node], g.peers = s, append(g.peers, node)
	return s
}

func given(from []fetch.SourceBytes, source string) int64 {
	for _, s := range from {
		if s.Source == source {
			return s.Bytes
		}
	}
	return 0
}

// A backup fails in several ways. The snapshot arrives in each case, from the next copy. The backup is not asked for
// further chunks, and one line in the log reports it.
func TestBackupFails(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 6*mib)}
	for name, c := range map[string]struct {
		change func(ctx context.Context, b []byte) ([]byte, error)
		reads  int64 // at most: four are asked at a time
		least  int64 // bytes taken from it
		text   string
	}{
		"gives all":   {nil, 6, 6 * mib, ""},
		"has nothing": {func(context.Context, []byte) ([]byte, error) { return nil, nil }, 6, 0, ""},
		"wrong bytes": {
			func(_ context.Context, b []byte) ([]byte, error) { return testkit.Flip(b, 5), nil }, 4, 1, "their hash",
		},
		"fails": {func(context.Context, []byte) ([]byte, error) {
			return nil, errors.New("bucket is not there")
		}, 4, 0, "bucket is not there"},
		"hangs": {
			func(ctx context.Context, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }, 4, 0,
			"deadline",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, files, "0.log")
				var log bytes.Buffer
				g.newReceiver(ReceiverOptions{Logger: slog.New(slog.NewTextHandler(&syncWriter{w: &log}, nil))})
				s := &store{files: files, change: c.change}
				g.backUp(s)
				got := testkit.Must(g.fetch())
				g.check(g.fs, got.Dir)
				if got.Took > 10*time.Second || s.reads.Load() > c.reads {
					t.Errorf("took %s, and asked %d times", got.Took, s.reads.Load())
				}
				if n := given(got.From, "object store"); n < c.least {
					t.Errorf("gave %d bytes: %v", n, got.From)
				}
				if n := given(got.From, "node 1"); c.text == "" && c.least > 0 && n > overhead {
					t.Errorf("the leader gave %d bytes", n)
				}
				n := strings.Count(log.String(), "\n")
				if n != min(1, len(c.text)) || !strings.Contains(log.String(), c.text) {
					t.Errorf("logged %d times: %s", n, log.String())
				}
				g.idle()
			})
		})
	}
}

type syncWriter struct {
	mu sync.Mutex
	w  *bytes.Buffer
}

func (s *syncWriter) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.w.Write(b)
}

// If the receiver has other sources, the leader sends only the manifest and the checkpoint: less than a
// twentieth of the snapshot.
func TestLeaderSendsLittle(t *testing.T) {
	files := tree{
		"0.log": testkit.Noise(1, 4*mib), "1.log": testkit.Noise(2, 4*mib+1000), "2.log": testkit.Noise(3, 3*mib/2),
	}
	names := []string{"0.log", "1.log", "2.log"}
	for _, c := range []struct {
		name  string
		store tree
	}{{"followers and store", tree{"0.log": files["0.log"]}}, {"followers alone", nil}} {
		t.Run(c.name, func(t *testing.T) {
			g := newRig(t, files, names...)
			if c.store != nil {
				g.backUp(&store{files: c.store})
			}
			longer := tree{
				"0.log": files["0.log"], "1.log": files["1.log"],
				"2.log": append(bytes.Clone(files["2.log"]), testkit.Noise(9, 70000)...),
			}
			g.follower(2, longer)
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			total := int64(9*mib + mib/2 + 1000)
			if sent := g.server.Stats().BytesSent; sent*20 >= total || sent == 0 {
				t.Errorf("the leader sent %d of %d bytes", sent, total)
			}
			fromStore := int64(len(c.store["0.log"]))
			if given(got.From, "object store") != fromStore || given(got.From, "node 2") != total-fromStore {
				t.Errorf("from %v", got.From)
			}
			if st := g.recv.Stats(); st.BytesReceived != got.BytesReceived || len(st.From) != len(got.From) {
				t.Errorf("%+v", st)
			}
			g.idle()
		})
	}
}

func TestOwnRackComesFirst(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 2*mib)}
	for name, c := range map[string]struct {
		near, busy, away ident.NodeID
		want             [3]int64 // MiB from the leader and from the followers 2 and 4
	}{
		"no replica":      {near: 9, want: [3]int64{0, 2, 0}},
		"the leader":      {near: 1, want: [3]int64{2, 0, 0}},
		"a follower":      {near: 4, want: [3]int64{0, 0, 2}},
		"a busy follower": {near: 4, busy: 4, want: [3]int64{0, 0, 2}},
		"a dead follower": {near: 4, away: 4, want: [3]int64{0, 2, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, files, "0.log")
			g.newReceiver(ReceiverOptions{SameRack: func(node ident.NodeID) bool { return node == c.near }})
			g.follower(2, files)
			g.follower(4, files)
			delete(g.wire.servers, c.away)
			g.recv.large[c.busy]++
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			for i, source := range []string{"node 1", "node 2", "node 4"} {
				if given(got.From, source)/mib != c.want[i] {
					t.Errorf("%s must give %d MiB: %v", source, c.want[i], got.From)
				}
			}
		})
	}
}

// A follower that lags lacks the end. The leader sends only that.
func TestFollowerIsBehind(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 3*mib), "1.log": testkit.Noise(2, 3*mib)}
	g := newRig(t, files, "0.log", "1.log")
	g.follower(2, tree{"0.log": files["0.log"], "1.log": files["1.log"][:mib]})
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if n := given(got.From, "node 2"); n != 4*mib {
		t.Errorf("from %v", got.From)
	}
}

// A follower that does not serve costs at most one timeout, and one line in the log.
func TestFollowerFails(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 9*mib)}
	for name, fail := range map[string]func(g *rig, s *Server){
		"refuses": func(_ *rig, s *Server) { s.SetApplied(nil) },
		"away":    func(g *rig, _ *Server) { delete(g.wire.servers, 2) },
		"wrong bytes": func(g *rig, _ *Server) {
			g.wire.hook = func(_ context.Context, n ident.NodeID, _ string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				b, err := next()
				if n == 2 {
					b = testkit.Flip(b, len(b)-1)
				}
				return b, err
			}
		},
		"hangs": func(g *rig, _ *Server) {
			g.wire.hook = func(ctx context.Context, n ident.NodeID, _ string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				if n == 2 {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return next()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, files, "0.log")
				fail(g, g.follower(2, files))
				var log bytes.Buffer
				g.newReceiver(ReceiverOptions{Logger: slog.New(slog.NewTextHandler(&syncWriter{w: &log}, nil))})
				got := testkit.Must(g.fetch())
				g.check(g.fs, got.Dir)
				limit := map[string]time.Duration{"away": 2 * time.Second, "hangs": 10 * time.Second}[name]
				if got.Took > limit || given(got.From, "node 1") < 9*mib {
					t.Errorf("took %s, from %v", got.Took, got.From)
				}
				if n := strings.Count(log.String(), "\n"); (n == 0) != (name == "refuses") || n > 1 {
					t.Errorf("logged %d times: %s", n, log.String())
				}
			})
		})
	}
}

// The hashes of a corrupt leader contradict an intact follower. That one must not report corruption.
func TestOtherHashIsNoProof(t *testing.T) {
	intact := testkit.Noise(1, mib)
	g := newRig(t, tree{"0.log": testkit.Flip(intact, 9)}, "0.log")
	g.follower(2, tree{"0.log": intact})
	g.newReceiver(ReceiverOptions{
		Suspect: func(_ context.Context, n ident.NodeID, _ ident.RaftGroupID) { t.Errorf("node %d is blamed", n) },
	})
	if got := testkit.Must(g.fetch()); given(got.From, "node 2") != mib {
		t.Errorf("the follower was not asked: %v", got.From)
	}
}

// The pin at the leader stays while all bytes come from other sources.
func TestPinLivesWhileOthersServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, 15*mib)}
		g := newRig(t, files, "0.log")
		g.newReceiver(ReceiverOptions{Parallel: 1})
		g.backUp(&store{files: files, change: func(_ context.Context, b []byte) ([]byte, error) {
			time.Sleep(9 * time.Second) // all of these are longer than PinExpiry
			return b, nil
		}})
		got := testkit.Must(g.fetch())
		if g.server.Stats().Pins != 1 || given(got.From, "object store") != 15*mib {
			t.Fatalf("%+v, from %v", g.server.Stats(), got.From)
		}
	})
}

func TestListingRoundTrip(t *testing.T) {
	l := listing{pin: 5, index: 6, files: []checkpoint.DataFile{{Name: "a.log", Size: 9}, {Name: "b", Size: 0}}}
	body := l.encode()[1:]
	if got := testkit.Must(decodeListing(body)); fmt.Sprint(got) != fmt.Sprint(l) {
		t.Fatalf("%+v", got)
	}
	for i := range body {
		_, err := decodeListing(body[:i])
		testkit.WantErr(t, err, checkpoint.ErrCorrupt)
	}
	_, err := decodeListing(append(bytes.Clone(body[:16]), 0xFF, 0xFF, 0xFF, 0xFF))
	testkit.WantErr(t, err, checkpoint.ErrCorrupt)
}

func FuzzDecodeListing(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(listing{pin: 1, index: 2, files: []checkpoint.DataFile{{Name: "a", Size: 1}}}.encode()[1:])
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if l, err := decodeListing(b); err == nil && !bytes.Equal(l.encode()[1:], b) {
			t.Fatalf("listing %x", b)
		}
	})
}

// The receiver has the prefix of a chunk, and the rest at the leader is corrupt. Then the whole chunk comes
// from another source.
func TestLeadersCorruptRestComesFromElsewhere(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 2*mib)}
	g := newRig(t, files, "0.log")
	tree{"0.log": files["0.log"][:mib+100]}.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	g.follower(2, files)
	g.recv.large[2]++ // so the leader is asked first
	g.wire.hook = func(_ context.Context, n ident.NodeID, m string, req []byte, next func() ([]byte, error)) ([]byte,
		error,
	) {
		b, err := next()
		if m == MethodChunk && n == sourceNode && strings.HasSuffix(testkit.Must(decodeRequest(req)).name, ".log") {
			b = testkit.Flip(b, len(b)-1)
		}
		return b, err
	}
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if given(got.From, "node 2") != mib {
		t.Fatalf("from %v", got.From)
	}
	if b := testkit.Must(vfs.ReadFile(g.fs, path.Join(got.Dir, "0.log"), 1<<30)); !bytes.Equal(b, files["0.log"]) {
		t.Fatal("other bytes")
	}
}
