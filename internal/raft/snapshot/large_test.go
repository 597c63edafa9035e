package snapshot

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// A source needs seconds to hash a segment. Its first chunks move meanwhile, and local ones are still found.
func TestChunksMoveBeforeTheirFileIsHashed(t *testing.T) {
	for _, local := range []int{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			data := testkit.Noise(1, 5*mib)
			g := newRig(t, tree{"0.log": data}, "0.log")
			tree{"0.log": data[:local*mib]}.Write(t, g.fs, sinkDir+"/g1")
			var beforeLastHash atomic.Int64
			g.wire.hook = func(_ context.Context, _ ident.NodeID, method string, _ []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				if method != MethodHashes {
					return next()
				}
				time.Sleep(time.Second)
				beforeLastHash.Store(g.recv.Transfers()[0].BytesDone)
				return testkit.Must(next())[:1+sha256.Size], nil
			}
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			if n := beforeLastHash.Load(); n < 4*mib || got.BytesReused != int64(local*mib) {
				t.Errorf("%d local chunks: %d bytes before the last hash, %d reused", local, n, got.BytesReused)
			}
		})
	}
}

// So a snapshot of any size needs the same memory for its hashes.
func TestHashesStayAFewFilesAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{}
		for i := range 100 {
			files[fmt.Sprintf("%03d.log", i)] = testkit.Noise(uint64(i), 10)
		}
		g := newRig(t, files, slices.Sorted(maps.Keys(files))...)
		var ahead atomic.Int64
		g.wire.hook = func(_ context.Context, _ ident.NodeID, method string, _ []byte,
			next func() ([]byte, error),
		) ([]byte, error) {
			if method == MethodChunk {
				time.Sleep(time.Second)
				ahead.Add(-1)
			} else if method == MethodHashes && ahead.Add(1) > 2*filesAhead {
				t.Error("the hashes run ahead without a bound")
			}
			return next()
		}
		g.check(g.fs, testkit.Must(g.fetch()).Dir)
	})
}

func TestBusyPeerComesLast(t *testing.T) {
	files := tree{"0.log": testkit.Noise(1, 12*mib)}
	for name, c := range map[string]struct {
		peerSends   int64
		leaderFails bool
		fromPeer    int64
	}{
		"the peer sends a small snapshot": {largeBytes - 1, false, 12 * mib},
		"the peer sends a large one":      {largeBytes, false, 0},
		"and the leader fails":            {largeBytes, true, 12 * mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, files, "0.log")
			g.follower(2, files)
			defer g.fetchAnother(2, c.peerSends)()
			g.wire.hook = func(_ context.Context, node ident.NodeID, method string, req []byte,
				next func() ([]byte, error),
			) ([]byte, error) {
				fails := c.leaderFails && node == sourceNode && method == MethodChunk
				if fails && testkit.Must(decodeRequest(req)).name == "0.log" {
					return nil, errors.New("connection lost")
				}
				return next()
			}
			got := testkit.Must(g.fetch())
			g.check(g.fs, got.Dir)
			if n := given(got.From, "node 2"); n != c.fromPeer || got.Took > 2*time.Second {
				t.Errorf("%s: %v in %v", name, got.From, got.Took)
			}
		})
	}
}

// fetchAnother begins to fetch a snapshot of another group, which does not end before stop.
func (g *rig) fetchAnother(from ident.NodeID, bytes int64) (stop func()) {
	ctx, cancel := context.WithCancel(g.t.Context())
	silent := &wire{hook: func(ctx context.Context, _ ident.NodeID, _ string, _ []byte,
		_ func() ([]byte, error),
	) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}
	var wg sync.WaitGroup
	wg.Go(func() {
		offer := Offer{Group: testGroup + 1, Bytes: bytes, Node: from}
		_, _ = g.recv.Fetch(ctx, offer, FetchOptions{Base: "/other", Next: 1}, silent)
	})
	synctest.Wait()
	return func() {
		cancel()
		wg.Wait()
	}
}
