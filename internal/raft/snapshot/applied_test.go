package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/fetch"
)

const streamBytes = 5*mib + 1000

// streamRig is a source that has applied the beginning of a file, and a receiver.
type streamRig struct {
	*rig
	file    []byte
	applied int64
	// broken is the error behind the applied bytes.
	broken error
	// from is the first byte of the stream. It comes from the backup if there is one.
	from   int64
	backup fetch.ReadFunc
}

// inStreamRig runs a test in virtual time, and checks that it leaves no reservation.
func inStreamRig(t *testing.T, name string, test func(*testing.T, *streamRig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			file := testkit.Noise(1, streamBytes)
			g := &streamRig{rig: newRig(t, tree{"0.log": file}, "0.log"), file: file, applied: streamBytes}
			g.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 8 * mib})
			g.serve(ServerOptions{})
			test(t, g)
			g.idle()
		})
	})
}

// serve starts the source.
func (g *streamRig) serve(opt ServerOptions) {
	opt.FS = g.srcFS
	g.serveFrom(opt)
	g.server.SetApplied(func(group ident.RaftGroupID, name string, p []byte, off int64) (int, error) {
		if group != testGroup {
			return 0, nil
		}
		return g.read(g.t.Context(), name, p, off)
	})
}

func (g *streamRig) read(_ context.Context, name string, p []byte, off int64) (int, error) {
	if name != "0.log" {
		return 0, nil
	}
	if n := copy(p, g.file[min(off, g.applied):g.applied]); n < len(p) {
		return n, g.broken
	}
	return len(p), nil
}

// want reads the stream, which must bring the bytes up to end, and each once.
func (g *streamRig) want(end int64) error {
	g.t.Helper()
	before := g.recv.Stats().BytesReceived
	job := g.recv.Fetcher.Begin(fetch.Spec{Cause: fetch.Backfill, Group: testGroup, Dir: "/"})
	defer job.End()
	if g.backup != nil {
		g.backups = []fetch.Backup{{Confirmed: g.backup}}
		job.PreferBackup(g.t.Context(), streamBytes)
	} else {
		job.AddPeer(fetch.Peer{Node: sourceNode, Read: g.recv.AppliedAt(g.wire, sourceNode, testGroup)})
	}
	s := testkit.Must(job.Known()[0].Open(g.t.Context(), "0.log", g.from, streamBytes))
	got, err := io.ReadAll(s)
	testkit.NoErr(g.t, s.Close())

	if !bytes.Equal(got, g.file[g.from:end]) {
		g.t.Fatalf("%d bytes from byte %d, want those up to %d: %v", len(got), g.from, end, err)
	}
	if n := g.recv.Stats().BytesReceived - before; n != int64(len(got)) {
		g.t.Errorf("%d bytes were received for %d", n, len(got))
	}
	return err
}

// onEachSource runs a test with another node, and with a backup.
func onEachSource(t *testing.T, test func(*testing.T, *streamRig)) {
	inStreamRig(t, "node", test)
	inStreamRig(t, "backup", func(t *testing.T, g *streamRig) {
		g.backup = fetch.Filling(g.read)
		test(t, g)
		if from := g.recv.Stats().From; len(from) != 1 || given(from, "object store") == 0 {
			t.Errorf("the bytes came from %v", from)
		}
	})
}

func TestStreamFromAnyByte(t *testing.T) {
	onEachSource(t, func(t *testing.T, g *streamRig) {
		for _, g.from = range []int64{0, 1, mib - 1, mib, 4*mib + 77, streamBytes - 1, streamBytes} {
			testkit.NoErr(t, g.want(streamBytes))
		}
	})
}

// Rule V8: the reader gets all bytes that the source has applied, and no others.
func TestStreamFromALaggingSource(t *testing.T) {
	onEachSource(t, func(t *testing.T, g *streamRig) {
		// The first chunks wait for their turn, so the refusal of a later one may come before their requests.
		g.newReceiver(ReceiverOptions{Throttle: func(ident.RaftGroupID) int64 { return 4 * mib }})
		for _, g.applied = range []int64{0, 100, mib, mib + 100, streamBytes - 1} {
			testkit.WantErr(t, g.want(g.applied), fetch.ErrAbsent)
		}
	})
}

// The request of the first chunk fails, and is repeated after the source has refused the second one.
func TestStreamRepeatsAfterARefusal(t *testing.T) {
	inStreamRig(t, "node", func(t *testing.T, g *streamRig) {
		g.applied = mib
		second := failOnce(MethodApplied, false)
		g.wire.hook = func(
			ctx context.Context, node ident.NodeID, method string, req []byte, next func() ([]byte, error),
		) ([]byte, error) {
			if r := testkit.Must(decodeRequest(req)); r.offset == 0 || r.offset >= mib {
				return next()
			}
			return second(ctx, node, method, req, next)
		}
		testkit.WantErr(t, g.want(mib), fetch.ErrAbsent)
	})
}

// The bytes before the failure arrive. The end of a connection must not look like a file that is too short.
func TestStreamFromAFailingSource(t *testing.T) {
	onEachSource(t, func(t *testing.T, g *streamRig) {
		g.applied = mib + 100
		for _, g.broken = range []error{syscall.EIO, io.EOF, fmt.Errorf("get: %w", io.ErrUnexpectedEOF)} {
			time.Sleep(time.Minute) // until the object store is asked again
			if err := g.want(g.applied); err == nil || errors.Is(err, fetch.ErrAbsent) || isEOF(err) {
				t.Errorf("%v has become %v", g.broken, err)
			}
		}
	})
}

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

func TestStreamFromADeadSource(t *testing.T) {
	inStreamRig(t, "its connection ends", func(t *testing.T, g *streamRig) {
		g.wire.hook = func(context.Context, ident.NodeID, string, []byte, func() ([]byte, error)) ([]byte, error) {
			return nil, io.EOF
		}
		err := g.want(0)
		if err == nil || errors.Is(err, fetch.ErrAbsent) || errors.Is(err, fetch.ErrRefused) || isEOF(err) {
			t.Error(err)
		}
	})
	inStreamRig(t, "it hangs", func(t *testing.T, g *streamRig) {
		g.wire.hook = func(ctx context.Context, _ ident.NodeID, _ string, _ []byte, _ func() ([]byte, error)) (
			[]byte, error,
		) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		testkit.WantErr(t, g.want(0), ErrStalled)
	})
	inStreamRig(t, "a backup hangs", func(t *testing.T, g *streamRig) {
		g.backup = func(ctx context.Context, _ fetch.Range, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		testkit.WantErr(t, g.want(0), context.DeadlineExceeded)
	})
	inStreamRig(t, "it serves no backfills", func(t *testing.T, g *streamRig) {
		g.server.SetApplied(nil)
		testkit.WantErr(t, g.want(0), fetch.ErrRefused)
	})
}

// At these rates, a chunk takes longer than the receiver waits for progress.
func TestStreamUnderALimit(t *testing.T) {
	limit := func(ident.RaftGroupID) int64 { return fetch.LeastThrottle }
	for name, prepare := range map[string]func(*streamRig){
		"the rate of the source":       func(g *streamRig) { g.serve(ServerOptions{MaxBytesPerSecond: fetch.LeastThrottle}) },
		"the throttle of the source":   func(g *streamRig) { g.serve(ServerOptions{Throttle: limit}) },
		"the throttle of the receiver": func(g *streamRig) { g.newReceiver(ReceiverOptions{Throttle: limit}) },
	} {
		inStreamRig(t, name, func(t *testing.T, g *streamRig) {
			prepare(g)
			began := time.Now()
			testkit.NoErr(t, g.want(streamBytes))
			const want = streamBytes / fetch.LeastThrottle * time.Second
			if took := time.Since(began); took < want-time.Second || took > want*5/4 {
				t.Errorf("took %s, want %s", took, want)
			}
			if sent := g.server.Stats().BytesSent; sent != streamBytes {
				t.Errorf("the source has counted %d bytes", sent)
			}
		})
	}
}
