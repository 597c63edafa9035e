package gossip

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
)

// FuzzFrame decodes frames of another node.
func FuzzFrame(f *testing.F) {
	testkit.AddCorpus(f)
	l := leaders.New(2)
	l.Set(7, 3, true)
	f.Add(append([]byte{frameLeaders}, l.Changes()...))
	f.Add(append([]byte{frameLeaders}, l.All()...))
	f.Add(append([]byte{frameLagging}, leaders.EncodeVoters([]leaders.Voter{{RaftGroup: 7, Node: 3}})...))
	f.Add(binary.BigEndian.AppendUint64([]byte{frameLSN}, 77))
	f.Add([]byte{frameLate})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if !IsFrame(b) {
			return
		}
		g := New(Options{
			Leaders: leaders.New(1), Lagging: leaders.NewLagging(), Saw: func(ident.DirectoryID, uint64) {},
			Scheduler: fairshare.New(fairshare.Options{}),
		})
		g.opt.Leaders.Set(7, 3, true)
		if err := g.Frame(transport.PeerInfo{Node: 2, DirectoryID: ident.DirectoryID{2}},
			b); err == nil && len(b) == 2 {
			t.Fatal("a frame of one byte passes")
		}
	})
}

// TestLateFrame: the complaints of a peer limit the background work of this node.
func TestLateFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scheduler := fairshare.New(fairshare.Options{})
		work := scheduler.Background(fairshare.Kind{Name: "snapshots"})
		g := New(Options{Scheduler: scheduler})
		limitedAfter := func(frame ...byte) (limited bool, err error) {
			for range 100 {
				err = g.Frame(transport.PeerInfo{Node: 2}, frame)
				testkit.NoErr(t, work.Wait(t.Context(), 10_000))
				time.Sleep(10 * time.Millisecond)
			}
			return work.Guaranteed() > 0, err
		}

		if limited, err := limitedAfter(frameLate, 0); limited || err == nil {
			t.Errorf("a frame with a body: limited %v, error %v", limited, err)
		}
		if limited, err := limitedAfter(frameLate); !limited || err != nil || !IsFrame([]byte{frameLate}) {
			t.Errorf("limited %v, error %v", limited, err)
		}
	})
}

// TestLateFrameIsNotForOlderReleases has no transport, so it panics if the frame is sent.
func TestLateFrameIsNotForOlderReleases(t *testing.T) {
	features := metadata.NewFeatures(1, metadata.NewCache().Image, nil)
	features.SetPeer(2, feature.V07)
	features.SetPeer(3, feature.Latest)
	New(Options{Features: features}).send([]ident.NodeID{2}, frameLate, nil)
	if !features.PeerSupports(3, feature.LateGossip) {
		t.Error("a node of this release does not get the frame")
	}
}
