package gossip

import (
	"encoding/binary"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/leaders"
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
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if !IsFrame(b) {
			return
		}
		g := New(Options{
			Leaders: leaders.New(1), Lagging: leaders.NewLagging(), Saw: func(ident.DirectoryID, uint64) {},
		})
		g.opt.Leaders.Set(7, 3, true)
		if err := g.Frame(transport.PeerInfo{Node: 2, DirectoryID: ident.DirectoryID{2}},
			b); err == nil && len(b) == 2 {
			t.Fatal("a frame of one byte passes")
		}
	})
}
