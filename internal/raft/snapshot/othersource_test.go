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
)

// store is a ChunkSource over a tree.
type store struct {
	name   string
	files  tree
	change func(ctx context.Context, b []byte) ([]byte, error)
	reads  atomic.Int64
	closed atomic.Bool
}

func (s *store) Name() string { return s.name }
func (s *store) Close()       { s.closed.Store(true) }

func (s *store) ReadChunk(ctx context.Context, f *ManifestFile, i int, _ []byte) ([]byte, error) {
	s.reads.Add(1)
	off, n := f.Range(i)
	b := s.files[f.Name]
	if int64(len(b)) < off+int64(n) {
		return nil, ErrNoChunk
	}
	b = bytes.Clone(b[off : off+int64(n)])
	if s.change != nil {
		return s.change(ctx, b)
	}
	return b, nil
}

// follower adds a peer to the offer: a node with the same files and a checkpoint at index.
func (g *rig) follower(node ident.NodeID, index ident.Index, files tree, names ...string) *Server {
	g.t.Helper()
	fs := vfs.NewCrashableMem()
	dir := "/peer/g3"
	files.Write(g.t, fs, dir)
	state(g.t, fs, dir, index, []byte("its own"), listed(files, names...))
	s := NewServer(ServerOptions{FS: fs})
	s.SetFinder(func(_ context.Context, group ident.RaftGroupID, _ ident.Index) (string, ident.ReplicaID, error) {
		if group != testGroup {
			return "", 0, errors.New("no such group")
		}
		return dir, 72, nil
	})
	g.t.Cleanup(func() { testkit.NoErr(g.t, s.Close()) })
	g.wire.servers[node] = s
	g.peers = append(g.peers, node)
	return s
}

func given(from []SourceBytes, source string) int64 {
	for _, s := range from {
		if s.Source == source {
			return s.Bytes
		}
	}
	return 0
}

// A ChunkSource fails in several ways. The snapshot arrives in each case, from the next source. The failed
// source rests, and one line in the log reports it.
func TestChunkSourceFails(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 6*mib)}
	for name, c := range map[string]struct {
		change func(ctx context.Context, b []byte) ([]byte, error)
		reads  int64 // at most: the checkpoint's chunk, then four at a time
		least  int64 // bytes taken from it
		text   string
	}{
		"gives all":   {nil, 7, 6 * mib, ""},
		"has nothing": {func(context.Context, []byte) ([]byte, error) { return nil, ErrNoChunk }, 7, 0, ""},
		"wrong bytes": {
			func(_ context.Context, b []byte) ([]byte, error) { return testkit.Flip(b, 5), nil }, 5, 1, "hash differs",
		},
		"cut": {
			func(_ context.Context, b []byte) ([]byte, error) { return b[:len(b)-1], nil }, 5, 1, "hash differs",
		},
		"nothing, well": {func(context.Context, []byte) ([]byte, error) { return nil, nil }, 5, 0, "0 bytes"},
		"fails": {func(context.Context, []byte) ([]byte, error) {
			return nil, errors.New("bucket is not there")
		}, 6, 0, "bucket is not there"},
		"hangs": {
			func(ctx context.Context, _ []byte) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }, 6, 0,
			"deadline",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, files, "0.log")
				var log bytes.Buffer
				g.newReceiver(ReceiverOptions{Logger: slog.New(slog.NewTextHandler(&syncWriter{w: &log}, nil))})
				s := &store{name: "object store", files: files, change: c.change}
				g.opt.More = []ChunkSource{s}
				start := time.Now()
				got := testkit.Must(g.fetch())
				g.check(g.fs, got.Dir)
				if d := time.Since(start); d > 10*time.Second {
					t.Errorf("took %s", d)
				}
				if n := s.reads.Load(); n > c.reads {
					t.Errorf("asked %d times", n)
				}
				if n := given(got.From, "object store"); n < c.least {
					t.Errorf("gave %d bytes: %v", n, got.From)
				}
				if n := given(got.From, "node 1"); c.text == "" && c.least > 0 && n > overhead {
					t.Errorf("the leader gave %d bytes", n)
				}
				want := min(1, len(c.text))
				if n := strings.Count(log.String(), "Left a snapshot source alone"); n != want ||
					!strings.Contains(log.String(), c.text) {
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

// A source that failed is used again after a rest, so that a long transfer does not lose it.
func TestChunkSourceComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, 10*mib)}
		g := newRig(t, files, "0.log")
		g.newReceiver(ReceiverOptions{Parallel: 1})
		g.wire.hook = link(mib) // a chunk takes a second
		start := time.Now()
		s := &store{name: "object store", files: files, change: func(_ context.Context, b []byte) ([]byte, error) {
			if time.Since(start) < 4*time.Second {
				return nil, errors.New("away")
			}
			return b, nil
		}}
		g.opt.More = []ChunkSource{s}
		got := testkit.Must(g.fetch())
		g.check(g.fs, got.Dir)
		if n := given(got.From, "object store"); n < 3*mib || n > 6*mib {
			t.Fatalf("gave %d bytes", n)
		}
		if n := s.reads.Load(); n > 10 {
			t.Fatalf("asked %d times", n)
		}
	})
}

// A source that sent wrong bytes is not used again, because it would cost bytes each time.
func TestWrongChunkSourceStaysAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, 8*mib)}
		g := newRig(t, files, "0.log")
		g.newReceiver(ReceiverOptions{Parallel: 1})
		g.wire.hook = link(mib) // a chunk takes a second, so the transfer takes longer than firstRest
		s := &store{
			name:   "object store",
			files:  files,
			change: func(_ context.Context, b []byte) ([]byte, error) { return testkit.Flip(b, 9), nil },
		}
		g.opt.More = []ChunkSource{s}
		g.check(g.fs, testkit.Must(g.fetch()).Dir)
		if n := s.reads.Load(); n != 2 { // the checkpoint, which it lacks, and a chunk
			t.Fatalf("asked %d times", n)
		}
	})
}

// If the receiver has other sources, the leader sends only the manifest and the checkpoint: less than a
// twentieth of the snapshot. The followers share the rest.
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
				g.opt.More = []ChunkSource{&store{name: "object store", files: c.store}}
			}
			longer := tree{
				"0.log": files["0.log"], "1.log": files["1.log"],
				"2.log": append(bytes.Clone(files["2.log"]), testkit.Noise(9, 70000)...),
			}
			a := g.follower(2, 120, longer, names...)
			b := g.follower(4, 100, files, names...)
			g.opt.Node = sinkNode
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			total := int64(9*mib + mib/2 + 1000)
			if sent := g.server.Stats().BytesSent; sent*20 >= total || sent == 0 {
				t.Errorf("the leader sent %d of %d bytes", sent, total)
			}
			fa, fb, fs := given(got.From, "node 2"), given(got.From, "node 4"), given(got.From, "object store")
			storeGave := c.store == nil || fs == 4*mib
			if fa < total/5 || fb < total/5 || fa+fb+fs != total || !storeGave {
				t.Errorf("from %v", got.From)
			}
			for node, s := range map[ident.NodeID]*Server{2: a, 4: b} {
				if st := s.Stats(); st.Pins != 0 || st.PinnedFiles != 0 || g.wire.opens(node) != 1 {
					t.Errorf("node %d: %+v, %d pins opened", node, st, g.wire.opens(node))
				}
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
		"no replica":      {near: 9, want: [3]int64{0, 1, 1}},
		"the leader":      {near: 1, want: [3]int64{2, 0, 0}},
		"a follower":      {near: 4, want: [3]int64{0, 0, 2}},
		"a busy follower": {near: 4, busy: 4, want: [3]int64{0, 0, 2}},
		"a dead follower": {near: 4, away: 4, want: [3]int64{2, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			g := newRig(t, files, "0.log")
			g.newReceiver(ReceiverOptions{SameRack: func(node ident.NodeID) bool { return node == c.near }})
			g.follower(2, 100, files, "0.log")
			g.follower(4, 100, files, "0.log")
			delete(g.wire.servers, c.away)
			g.recv.live["other"] = &fetch{offer: Offer{Bytes: largeBytes, Sources: []OfferSource{{Node: c.busy}}}}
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

// A follower with an older checkpoint lacks the end. The leader sends only that.
func TestFollowerIsBehind(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 3*mib), "1.log": testkit.Noise(2, 3*mib)}
	g := newRig(t, files, "0.log", "1.log")
	g.follower(2, 60, tree{"0.log": files["0.log"], "1.log": files["1.log"][:mib+5]}, "0.log", "1.log")
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if n := given(got.From, "node 2"); n != 4*mib {
		t.Errorf("from %v", got.From)
	}
}

// A follower that does not serve costs only a line in the log. It may not have the group, have no free pin,
// run an older release, be disconnected, send wrong bytes, or lose the pin.
func TestFollowerFails(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 3*mib)}
	for name, fail := range map[string]func(g *rig, s *Server){
		"no group": func(_ *rig, s *Server) {
			s.SetFinder(func(context.Context, ident.RaftGroupID, ident.Index) (string, ident.ReplicaID, error) {
				return "", 0, errors.New("no replica")
			})
		},
		"serves nobody": func(_ *rig, s *Server) { s.SetFinder(nil) },
		"no slot": func(_ *rig, s *Server) {
			for n := range ident.NodeID(2) {
				s.acquire(context.Background(), testkit.Must(s.pin(testGroup, 72, "/peer/g3", 40+n, false)).ID, anyFile)
			}
		},
		"away": func(g *rig, _ *Server) { delete(g.wire.servers, 2) },
		"older program": func(g *rig, _ *Server) {
			g.wire.hook = func(_ context.Context, n ident.NodeID, m string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				if n == 2 && m == MethodOpen {
					return nil, errors.New("unknown method")
				}
				return next()
			}
		},
		"wrong bytes": func(g *rig, _ *Server) {
			g.wire.hook = func(_ context.Context, n ident.NodeID, m string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				b, err := next()
				if n == 2 && m == MethodChunk {
					b = testkit.Flip(b, len(b)-1)
				}
				return b, err
			}
		},
		"opens wrongly": func(g *rig, _ *Server) {
			g.wire.hook = func(_ context.Context, n ident.NodeID, m string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				b, err := next()
				if n == 2 && m == MethodOpen {
					b = b[:len(b)-1]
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
				fail(g, g.follower(2, 100, files, "0.log"))
				var log bytes.Buffer
				g.newReceiver(ReceiverOptions{Logger: slog.New(slog.NewTextHandler(&syncWriter{w: &log}, nil))})
				start := time.Now()
				got := testkit.Must(g.fetch())
				g.check(g.fs, got.Dir)
				if d := time.Since(start); name != "hangs" && d > time.Second {
					t.Errorf("took %s", d) // the receiver does not wait for a follower that refuses
				}
				if n := given(got.From, "node 1"); n < 3*mib {
					t.Errorf("from %v", got.From)
				}
				if n := strings.Count(log.String(), "Left a snapshot source alone"); n != 1 {
					t.Errorf("logged %d times: %s", n, log.String())
				}
				time.Sleep(closeTimeout) // a call that opens a pin may go on for so long
			})
		})
	}
}

// A fetch ends while a follower opens its pin. The pin ends, too.
func TestPinOpenedTooLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, 4*mib)}
		g := newRig(t, files, "0.log")
		s := g.follower(2, 100, files, "0.log")
		g.newReceiver(ReceiverOptions{})
		ctx, cancel := context.WithCancel(t.Context())
		src := newPeerSource(g.wire, 2, openRequest{group: testGroup, index: 1, node: sinkNode})
		g.wire.hook = func(call context.Context, n ident.NodeID, m string, _ []byte,
			next func() ([]byte, error),
		) ([]byte, error) {
			b, err := next()
			if n == 2 && m == MethodOpen {
				if s.Stats().Pins != 1 {
					t.Error("no pin was opened")
				}
				cancel()
				time.Sleep(time.Millisecond) // until the reader has given up
				err = call.Err()
			}
			return b, err
		}
		if _, err := src.ReadChunk(ctx, &ManifestFile{Name: "0.log", Size: 4 * mib}, 0,
			make([]byte, mib)); !errors.Is(err, context.Canceled) {
			t.Errorf("read: %v", err)
		}
		src.Close()
		time.Sleep(closeTimeout)
		if n := s.Stats().Pins; n != 0 {
			t.Errorf("%d pins are left", n)
		}
	})
}

// A pin that a follower lost is opened again. It keeps no log there.
func TestFollowerLosesThePin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, 8*mib)}
		g := newRig(t, files, "0.log")
		s := g.follower(2, 100, files, "0.log")
		g.opt.Node = sinkNode
		g.newReceiver(ReceiverOptions{Parallel: 1})
		var n atomic.Int64
		g.wire.hook = hookEvery(MethodChunk, func() {
			if len(s.Live(testGroup)) != 0 {
				t.Error("an opened pin holds the log")
			}
			if n.Add(1) == 6 {
				for _, o := range s.Transfers() {
					if o.Peer != sinkNode || o.Direction != Outgoing {
						t.Errorf("%+v", o)
					}
					s.Unpin(o.Pin)
				}
			}
		})
		got := testkit.Must(g.fetch())
		g.check(g.fs, got.Dir)
		if st := s.Stats(); g.wire.opens(2) != 2 || st.Pins != 0 || given(got.From, "node 2") < 6*mib {
			t.Fatalf("%+v, from %v", st, got.From)
		}
	})
}

// The pin at the leader stays while all bytes come from other sources.
func TestPinLivesWhileOthersServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, 10*mib)}
		g := newRig(t, files, "0.log")
		g.newReceiver(ReceiverOptions{Parallel: 1, ProgressTimeout: time.Minute})
		g.opt.More = []ChunkSource{&store{
			name: "object store", files: files,
			change: func(_ context.Context, b []byte) ([]byte, error) {
				time.Sleep(14 * time.Second) // ten of these are longer than PinExpiry
				return b, nil
			},
		}}
		got := testkit.Must(g.fetch())
		if g.server.Stats().Pins != 1 || given(got.From, "object store") != 10*mib {
			t.Fatalf("%+v, from %v", g.server.Stats(), got.From)
		}
	})
}

// A node that opens a pin again ends its earlier one. So a receiver that crashes repeatedly has only one.
func TestOpenAgainEndsTheFirst(t *testing.T) {
	g := newRig(t, tree{})
	s := g.follower(2, 100, tree{"0.log": testkit.Noise(1, 5)}, "0.log")
	open := func(node ident.NodeID) openedPin {
		b := testkit.Must(s.Handle(t.Context(), MethodOpen, openRequest{group: testGroup, node: node}.encode()))
		if status(b[0]) != statusOK {
			t.Fatalf("%q", b)
		}
		return testkit.Must(decodeOpenedPin(b[1:]))
	}
	open(3)
	open(4)
	p := open(3)
	if n := s.Stats().Pins; n != 2 || p.index != 100 || fmt.Sprint(p.files) != "[{0.log 5}]" {
		t.Fatalf("%d pins, %+v", n, p)
	}
}

func TestOpenRoundTrip(t *testing.T) {
	r := openRequest{group: 1 << 63, index: 7, node: 3}
	p := openedPin{pin: 5, index: 6, files: []checkpoint.DataFile{{Name: "a.log", Size: 9}, {Name: "b", Size: 0}}}
	enc, body := r.encode(), p.encode()[1:]
	if got := testkit.Must(decodeOpenRequest(enc)); got != r {
		t.Fatalf("%+v", got)
	}
	if got := testkit.Must(decodeOpenedPin(body)); fmt.Sprint(got) != fmt.Sprint(p) {
		t.Fatalf("%+v", got)
	}
	for _, node := range []ident.NodeID{0, -1} { // 0 would be a pin of this node's own, for ever
		if _, err := decodeOpenRequest(openRequest{group: 1, index: 7, node: node}.encode()); !errors.Is(err,
			checkpoint.ErrCorrupt) {
			t.Fatalf("node %d: %v", node, err)
		}
	}
	for i := range enc {
		if _, err := decodeOpenRequest(enc[:i]); !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	for i := range body {
		if _, err := decodeOpenedPin(body[:i]); !errors.Is(err, checkpoint.ErrCorrupt) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	if _, err := decodeOpenedPin(append(bytes.Clone(body[:16]), 0xFF, 0xFF, 0xFF, 0xFF)); !errors.Is(err,
		checkpoint.ErrCorrupt) {
		t.Fatal(err)
	}
}

func FuzzDecodeOpen(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(openRequest{group: 1, index: 2, node: 3}.encode())
	f.Add(openedPin{pin: 1, index: 2, files: []checkpoint.DataFile{{Name: "a", Size: 1}}}.encode()[1:])
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if r, err := decodeOpenRequest(b); err == nil && !bytes.Equal(r.encode(), b) {
			t.Fatalf("request %x", b)
		}
		if p, err := decodeOpenedPin(b); err == nil && !bytes.Equal(p.encode()[1:], b) {
			t.Fatalf("pin %x", b)
		}
	})
}

// Receivers of older releases read an offer with peers, too. To them peers are sources without the pin.
func TestOfferPeersAreSourcesWithoutPin(t *testing.T) {
	g := newRig(t, tree{"0.log": testkit.Noise(1, 3*mib)}, "0.log")
	g.follower(2, 100, g.files, "0.log")
	o := testkit.Must(DecodeOffer(g.offer().Append(nil)))
	if len(o.Sources) != 1 || fmt.Sprint(o.Peers) != "[2]" {
		t.Fatalf("%+v", o)
	}
	o.Sources = append(o.Sources, OfferSource{Node: 2})
	o.Peers = nil
	got := testkit.Must(g.recv.Fetch(t.Context(), o, g.opt, g.wire))
	g.check(g.fs, got.Dir)
	testkit.NoErr(t, g.recv.Done(t.Context(), o, g.wire))
	if _, err := DecodeOffer(Offer{Sources: []OfferSource{{1, 0}}}.Append(nil)); !errors.Is(err,
		checkpoint.ErrCorrupt) {
		t.Fatal(err)
	}
}

// The receiver has the prefix of a chunk, and the rest at the leader is corrupt. Then the whole chunk comes
// from another source.
func TestLeadersCorruptRestComesFromElsewhere(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 2*mib)}
	g := newRig(t, files, "0.log")
	tree{"0.log": files["0.log"][:mib+100]}.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
	g.opt.More = []ChunkSource{&store{name: "object store", files: files}}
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
	if given(got.From, "object store") != mib {
		t.Fatalf("from %v", got.From)
	}
	if b := testkit.Must(vfs.ReadFile(g.fs, path.Join(got.Dir, "0.log"), 1<<30)); !bytes.Equal(b, files["0.log"]) {
		t.Fatal("other bytes")
	}
}
