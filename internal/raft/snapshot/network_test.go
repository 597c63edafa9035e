package snapshot

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

var errNoSpaceForTest = &vfsError{syscall.ENOSPC}

type vfsError struct{ err error }

func (e *vfsError) Error() string { return "write: " + e.err.Error() }
func (e *vfsError) Unwrap() error { return e.err }

type hook = func(ctx context.Context, node ident.NodeID, method string, req []byte,
	next func() ([]byte, error)) ([]byte, error)

// hookOnce runs f before the first call of a method.
func hookOnce(method string, f func()) hook {
	var once sync.Once
	return hookEvery(method, func() { once.Do(f) })
}

// hookEvery runs f before every call of a method.
func hookEvery(method string, f func()) hook {
	return func(_ context.Context, _ ident.NodeID, m string, _ []byte, next func() ([]byte, error)) ([]byte, error) {
		if m == method {
			f()
		}
		return next()
	}
}

// A source stops answering. The Fetch ends for lack of progress, and the next one continues from its staging
// directory.
func TestSourceHangs(t *testing.T) {
	for _, method := range []string{MethodFiles, MethodHashes, MethodChunk} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, threeFiles(), threeNames...)
			g.newReceiver(ReceiverOptions{Parallel: 1})
			var n atomic.Int64
			g.wire.hook = func(ctx context.Context, _ ident.NodeID, m string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				if m == method && (method != MethodChunk || n.Add(1) > 9) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return next()
			}
			start := time.Now()
			_, err := g.fetch()
			testkit.WantErr(t, err, ErrStalled)
			if d := time.Since(start); d < 10*time.Second || d > 12*time.Second {
				t.Fatalf("noticed after %s", d)
			}
			g.idle()
			g.wire.hook = nil
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			if method == MethodChunk && got.BytesReused < mib {
				t.Fatalf("only %d bytes were kept", got.BytesReused)
			}
		})
	}
}

// link passes rate bytes a second, one reply after the other.
func link(rate int) hook {
	var mu sync.Mutex
	var free time.Time
	return func(ctx context.Context, _ ident.NodeID, _ string, _ []byte, next func() ([]byte, error)) ([]byte, error) {
		b, err := next()
		mu.Lock()
		if now := time.Now(); free.Before(now) {
			free = now
		}
		free = free.Add(time.Duration(len(b)) * time.Second / time.Duration(rate))
		wait := time.Until(free)
		mu.Unlock()
		select {
		case <-time.After(wait):
			return b, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// A transfer over a slow link takes long and succeeds. With almost no bytes a second the Fetch ends, and so
// does the pin.
func TestSlowLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 2*mib)}, "0.log")
		g.wire.hook = link(10 << 10)
		start := time.Now()
		got := testkit.Must(g.fetch())
		g.check(g.fs, got.Dir)
		if d := time.Since(start); d < 200*time.Second || d > 300*time.Second {
			t.Fatalf("2 MiB at 10 KiB/s took %s", d)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 2*mib)}, "0.log")
		g.wire.hook = link(8)
		_, err := g.fetch()
		testkit.WantErr(t, err, ErrStalled)
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		if g.server.Stats().Pins != 0 {
			t.Fatal("pin left")
		}
	})
}

func TestRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 2*mib)}, "0.log")
		s := NewServer(ServerOptions{FS: g.srcFS, MaxBytesPerSecond: 64 << 10})
		defer func() { testkit.NoErr(t, s.Close()) }()
		g.wire.servers[sourceNode] = s
		g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		start := time.Now()
		g.check(g.fs, testkit.Must(g.fetch()).Dir)
		// The burst allows the bytes of the first second.
		if d := time.Since(start); d < 31*time.Second || d > 35*time.Second {
			t.Fatalf("2 MiB at 64 KiB/s took %s", d)
		}
	})
}

// A request with a wrong answer is repeated once. Two wrong answers in a row end the transfer, and the error
// names the place.
func TestSourceSendsWrongBytes(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"flipped":    func(b []byte) []byte { return testkit.Flip(b, len(b)-1) },
		"too long":   func(b []byte) []byte { return append(bytes.Clone(b), 0) },
		"empty":      func([]byte) []byte { return nil },
		"only ok":    func(b []byte) []byte { return b[:1] },
		"bad status": func(b []byte) []byte { return append([]byte{9}, b[1:]...) },
		"short wait": func([]byte) []byte { return []byte{byte(statusWait), 1} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, smallFiles(), threeNames...)
				g.check(g.fs, testkit.Must(g.fetchChanged(change, 1)).Dir)
			})
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, smallFiles(), threeNames...)
				_, err := g.fetchChanged(change, 2)
				if !errors.Is(err, checkpoint.ErrCorrupt) || !strings.Contains(err.Error(), "node 1") {
					t.Fatal(err)
				}
				if _, err := g.fs.Stat(checkpoint.GenDir(sinkDir, 2)); err == nil {
					t.Fatal("generation was made")
				}
				g.idle()
			})
		})
	}
}

// fetchChanged runs a Fetch while the first answers for one chunk are changed.
func (g *rig) fetchChanged(change func([]byte) []byte, times int64) (*Staged, error) {
	g.newReceiver(ReceiverOptions{Parallel: 1})
	var n atomic.Int64
	g.wire.hook = func(_ context.Context, _ ident.NodeID, m string, req []byte, next func() ([]byte, error)) ([]byte,
		error,
	) {
		b, err := next()
		if r := testkit.Must(decodeRequest(req)); m == MethodChunk && r.name == "1.log" && r.offset == mib &&
			n.Add(1) <= times {
			b = change(b)
		}
		return b, err
	}
	return g.fetch()
}

// A source lists wrong files or sends wrong hashes. The Fetch fails and makes no generation.
func TestSourceListsWrongFiles(t *testing.T) {
	listed := func(f func(p *listing)) func(b []byte) []byte {
		return func(b []byte) []byte {
			p := testkit.Must(decodeListing(b[1:]))
			f(&p)
			return p.encode()
		}
	}
	for name, c := range map[string]struct {
		method string
		change func(b []byte) []byte
		want   error
	}{
		"no checkpoint": {MethodFiles, listed(func(p *listing) { p.files = p.files[1:] }), checkpoint.ErrCorrupt},
		"no files":      {MethodFiles, listed(func(p *listing) { p.files = nil }), checkpoint.ErrCorrupt},
		"twice":         {MethodFiles, listed(func(p *listing) { p.files[2].Name = p.files[1].Name }), checkpoint.ErrCorrupt},
		"escaping name": {MethodFiles, listed(func(p *listing) { p.files[1].Name = "../0.log" }), checkpoint.ErrCorrupt},
		"huge": {
			MethodFiles, listed(func(p *listing) { p.files[1].Size = checkpoint.MaxFileBytes }), checkpoint.ErrTooLarge,
		},
		"cut":           {MethodFiles, func(b []byte) []byte { return b[:len(b)-1] }, checkpoint.ErrCorrupt},
		"file left out": {MethodFiles, listed(func(p *listing) { p.files = p.files[:2] }), ErrMismatch},
		"other size":    {MethodFiles, listed(func(p *listing) { p.files[1].Size-- }), ErrMismatch},
		"other order":   {MethodFiles, listed(func(p *listing) { slices.Reverse(p.files[1:]) }), ErrMismatch},
		"other hash":    {MethodHashes, func(b []byte) []byte { return testkit.Flip(b, 1) }, checkpoint.ErrCorrupt},
		"no hash":       {MethodHashes, func(b []byte) []byte { return b[:1] }, checkpoint.ErrCorrupt},
		"half a hash":   {MethodHashes, func(b []byte) []byte { return b[:17] }, checkpoint.ErrCorrupt},
		"too many": {
			MethodHashes, func(b []byte) []byte { return append(bytes.Clone(b), make([]byte, 1<<20)...) },
			checkpoint.ErrCorrupt,
		},
		"status":         {MethodHashes, func([]byte) []byte { return []byte{7} }, checkpoint.ErrCorrupt},
		"refuses":        {MethodHashes, func([]byte) []byte { return textReply(statusError, "no") }, fetch.ErrRefused},
		"lost the pin":   {MethodHashes, func([]byte) []byte { return textReply(statusGone, "no") }, ErrPinGone},
		"waits, garbled": {MethodFiles, func([]byte) []byte { return []byte{byte(statusWait)} }, checkpoint.ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, smallFiles(), threeNames...)
				g.wire.hook = func(_ context.Context, _ ident.NodeID, m string, _ []byte,
					next func() ([]byte, error),
				) ([]byte, error) {
					b, err := next()
					if m == c.method && err == nil {
						b = c.change(b)
					}
					return b, err
				}
				if _, err := g.fetch(); !errors.Is(err, c.want) {
					t.Fatal(err)
				}
				if _, err := g.fs.Stat(checkpoint.GenDir(sinkDir, 2)); err == nil {
					t.Fatal("generation was made")
				}
				g.idle()
			})
		})
	}
}

// The first file is fetched while the source still hashes the others.
func TestFetchBeginsBeforeAllIsHashed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, threeFiles(), threeNames...)
		src := &slowReads{FS: g.srcFS, dir: srcDir + "/2.log", d: time.Minute}
		s := NewServer(ServerOptions{FS: src})
		defer func() { testkit.NoErr(t, s.Close()) }()
		g.wire.servers[sourceNode] = s
		g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		start := time.Now()
		var last time.Duration
		g.wire.hook = func(_ context.Context, _ ident.NodeID, m string, req []byte,
			next func() ([]byte, error),
		) ([]byte, error) {
			if m == MethodChunk && testkit.Must(decodeRequest(req)).name == "1.log" {
				last = time.Since(start) + 1
			}
			return next()
		}
		g.newReceiver(ReceiverOptions{Parallel: 1, ProgressTimeout: 5 * time.Minute})
		got := testkit.Must(g.fetch())
		g.check(g.fs, got.Dir)
		m, err := s.Manifest(g.pin.ID)
		testkit.NoErr(t, err)
		if last > 30*time.Second || last == 0 || len(m.Files) != got.Files {
			t.Fatalf("1.log was fetched after %v; %d files, want %d", last, got.Files, len(m.Files))
		}
	})
}

// A peer serves the chunks that the leader cannot.
func TestSecondSource(t *testing.T) {
	for name, fail := range map[string]func(reply []byte) ([]byte, error){
		"unreachable": func([]byte) ([]byte, error) { return nil, errors.New("connection refused") },
		"pin gone":    func([]byte) ([]byte, error) { return goneReply(1), nil },
		"wrong bytes": func(b []byte) ([]byte, error) { return testkit.Flip(b, len(b)-1), nil },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, threeFiles(), threeNames...)
				g.follower(2, g.files)
				g.recv.large[2]++ // so the leader is asked first
				g.wire.hook = func(_ context.Context, _ ident.NodeID, m string, req []byte,
					next func() ([]byte, error),
				) ([]byte, error) {
					if m == MethodChunk && testkit.Must(decodeRequest(req)).name != checkpoint.FileName {
						return fail(testkit.Must(next()))
					}
					return next()
				}
				g.check(g.fs, testkit.Must(g.fetch()).Dir)
			})
		})
	}
}

func TestSourceGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, smallFiles(), threeNames...)
		g.server.Unpin(g.pin.ID)
		start := time.Now()
		_, err := g.fetch()
		testkit.WantErr(t, err, ErrPinGone)
		delete(g.wire.servers, sourceNode)
		_, err = g.fetch()
		if err == nil || !strings.Contains(err.Error(), "unreachable") || time.Since(start) > 5*time.Second {
			t.Fatalf("after %s: %v", time.Since(start), err)
		}
		g.idle()
	})
}

// The source cannot read its disk. The receiver gets a refusal with the reason.
func TestSourceCannotRead(t *testing.T) {
	g := newRig(t, smallFiles(), threeNames...)
	fs := testkit.Watch(g.srcFS, func(op testkit.Op) error {
		if op.Kind == testkit.OpReadAt && strings.HasSuffix(op.Path, "2.log") && op.At == 0 {
			return errors.New("read 2.log at byte 0: input/output error")
		}
		return nil
	})
	s := NewServer(ServerOptions{FS: fs})
	defer func() { testkit.NoErr(t, s.Close()) }()
	g.wire.servers[sourceNode] = s
	pin := testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
	_, err := g.recv.Fetch(t.Context(), pin.Offer(sourceNode), g.opt, g.wire)
	testkit.WantErr(t, err, fetch.ErrRefused)
	if !strings.Contains(err.Error(), "2.log") || !strings.Contains(err.Error(), "byte") {
		t.Fatal(err)
	}
}

func TestFetchCancelled(t *testing.T) {
	g := newRig(t, threeFiles(), threeNames...)
	g.newReceiver(ReceiverOptions{Parallel: 1})
	ctx, cancel := context.WithCancel(t.Context())
	var n atomic.Int64
	g.wire.hook = hookEvery(MethodChunk, func() {
		if n.Add(1) == 6 {
			cancel()
		}
	})
	_, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire)
	testkit.WantErr(t, err, context.Canceled)
	g.idle()
	got := testkit.Must(g.fetch())
	g.check(g.fs, got.Dir)
	if got.BytesReused == 0 {
		t.Fatal("nothing was kept")
	}
}

// A Fetch that waits for a slot is listed, keeps its pin, and gets the slot by its priority.
func TestQueueKeepsPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 10)}, "0.log")
		g.newReceiver(ReceiverOptions{MaxConcurrent: 1})
		// A Fetch has returned before the first chunk of the next one arrives.
		g.wire.hook = hookEvery(MethodChunk, func() { time.Sleep(time.Second) })
		free := g.occupy(fetch.Shares) // somebody else runs
		var mu sync.Mutex
		var order []string
		var wg sync.WaitGroup
		for name, p := range map[string]fetch.Priority{
			"/learner": fetch.PriorityLearner, "/meta": fetch.PriorityMeta, "/voter": fetch.PriorityVoter,
		} {
			pin := testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
			opt := g.opt
			opt.Base, opt.Priority = name, p
			wg.Go(func() {
				testkit.Must(g.recv.Fetch(t.Context(), pin.Offer(sourceNode), opt, g.wire))
				mu.Lock()
				defer mu.Unlock()
				order = append(order, name)
			})
		}
		time.Sleep(time.Hour)
		if ts := g.recv.Transfers(); len(ts) != 3 || ts[0].State != StateQueued {
			t.Fatalf("%+v", ts)
		}
		if n := g.server.Stats().Pins; n != 3 { // and the rig's own has expired
			t.Fatalf("%d pins", n)
		}
		free[0]() // for one small one after the other
		wg.Wait()
		if strings.Join(order, " ") != "/meta /voter /learner" {
			t.Fatal(order)
		}
		for _, end := range free {
			end()
		}
		g.idle()
	})
}

func TestQueueEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 10)}, "0.log")
		g.newReceiver(ReceiverOptions{MaxConcurrent: 1})
		free := g.occupy(fetch.Shares)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire)
		testkit.WantErr(t, err, context.DeadlineExceeded)
		g.server.Unpin(g.pin.ID)
		_, err = g.fetch() // learns it at the next renewal
		testkit.WantErr(t, err, ErrPinGone)
		for _, end := range free {
			end()
		}
		g.idle()
	})
}

// Hashing may take long, at the source and at the receiver. That is neither a stall nor the end of the pin.
func TestLongHashing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, threeFiles(), threeNames...)
		g.files.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1))
		slow := &slowReads{FS: g.fs, dir: checkpoint.GenDir(sinkDir, 1), d: 9 * time.Second}
		g.recv = NewReceiver(ReceiverOptions{FS: slow})
		src := &slowReads{FS: g.srcFS, dir: srcDir, d: 5 * time.Second}
		s := NewServer(ServerOptions{FS: src, PinExpiry: 40 * time.Second})
		defer func() { testkit.NoErr(t, s.Close()) }()
		g.wire.servers[sourceNode] = s
		g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
		start := time.Now()
		got := testkit.Must(g.fetch())
		g.check(g.fs, got.Dir)
		if d := time.Since(start); d < 60*time.Second {
			t.Fatalf("took only %s", d)
		}
		if s.Stats().Pins != 1 {
			t.Fatal("the pin expired while its receiver was busy")
		}
	})
}

// slowReads delays every read below dir.
type slowReads struct {
	vfs.FS
	dir string
	d   time.Duration
}

func (s *slowReads) Open(name string) (vfs.File, error) {
	f, err := s.FS.Open(name)
	if err != nil || !strings.HasPrefix(name, s.dir) {
		return f, err
	}
	return &slowFile{f, s.d}, nil
}

type slowFile struct {
	vfs.File
	d time.Duration
}

func (f *slowFile) ReadAt(p []byte, off int64) (int, error) {
	time.Sleep(f.d)
	return f.File.ReadAt(p, off)
}
