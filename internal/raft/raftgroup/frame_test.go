package raftgroup

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/snapshot"
)

func u64(v uint64) *uint64 { return &v }

func sampleFrame(t testing.TB) ([]byte, []*pb.Message) {
	t.Helper()
	big := bytes.Repeat([]byte("x"), 3*inlinePayload)
	msgs := []*pb.Message{
		{Type: pb.MsgHeartbeat.Enum(), From: u64(1), To: u64(2), Term: u64(3), Commit: u64(9), Context: []byte{1, 2}},
		{
			Type:    pb.MsgApp.Enum(),
			From:    u64(1),
			To:      u64(2),
			Term:    u64(3),
			Index:   u64(4),
			LogTerm: u64(2),
			Commit:  u64(4),
			Entries: []*pb.Entry{
				{Type: pb.EntryNormal.Enum(), Term: u64(3), Index: u64(5), Data: []byte("small")},
				{Type: pb.EntryNormal.Enum(), Term: u64(3), Index: u64(6), Data: big},
				{Type: pb.EntryConfChangeV2.Enum(), Term: u64(3), Index: u64(7)},
			},
		},
		{
			Type:       pb.MsgAppResp.Enum(),
			From:       u64(2),
			To:         u64(1),
			Term:       u64(3),
			Index:      u64(7),
			Reject:     proto.Bool(true),
			RejectHint: u64(6),
			LogTerm:    u64(1),
		},
	}
	var f frameBuilder
	f.begin(frameSource{node: 5, dirID: ident.DirectoryID{9}, lsn: 77})
	for _, m := range msgs {
		f.message(8, m)
	}
	f.offer(8, 1, 2, 3, offerMsg{
		first: 40,
		offer: snapshot.Offer{
			Group: 8, Index: 50, Term: 2,
			Sources: []snapshot.OfferSource{{Node: 5, Pin: 6}},
		},
	}.encode())
	f.status(8, 2, 1, 3, 50, transferFailed)
	return join(f.take()), msgs
}

func TestFrameRoundTrip(t *testing.T) {
	frame, msgs := sampleFrame(t)
	var got []item
	src, err := decodeFrame(frame, func(it item) { got = append(got, it) })
	must(t, err)
	if src.node != 5 || src.dirID != (ident.DirectoryID{9}) || src.lsn != 77 {
		t.Fatalf("source %+v", src)
	}
	if len(got) != 5 {
		t.Fatalf("%d items", len(got))
	}
	for i, m := range msgs {
		if got[i].group != 8 || !sameMessage(got[i].msg, m) {
			t.Fatalf("message %d:\n%v, want\n%v", i, got[i].msg, m)
		}
	}
	o, err := decodeOfferMsg(got[3].offer)
	must(t, err)
	if o.first != 40 || o.offer.Index != 50 || got[3].term != 3 {
		t.Fatalf("offer %+v", o)
	}
	if s := got[4]; s.state != transferFailed || s.index != 50 || s.from != 2 {
		t.Fatalf("status %+v", s)
	}
}

// sameMessage compares by value: an absent field equals zero.
func sameMessage(a, b *pb.Message) bool {
	sameEntry := func(e, w *pb.Entry) bool {
		return e.GetType() == w.GetType() && e.GetTerm() == w.GetTerm() && e.GetIndex() == w.GetIndex() &&
			bytes.Equal(e.GetData(), w.GetData())
	}
	return numbersOf(a) == numbersOf(b) && a.GetReject() == b.GetReject() &&
		bytes.Equal(a.GetContext(), b.GetContext()) && slices.EqualFunc(a.GetEntries(), b.GetEntries(), sameEntry)
}

func numbersOf(m *pb.Message) [8]uint64 {
	return [8]uint64{
		uint64(m.GetType()), m.GetFrom(), m.GetTo(), m.GetTerm(), m.GetIndex(), m.GetLogTerm(), m.GetCommit(),
		m.GetRejectHint(),
	}
}

// itemNumbers are the numbers that every item has.
type itemNumbers struct {
	group    ident.RaftGroupID
	from, to ident.ReplicaID
	term     ident.Term
	index    ident.Index
	epoch    uint64
}

func numbersOfItem(it item) itemNumbers {
	return itemNumbers{group: it.group, from: it.from, to: it.to, term: it.term, index: it.index, epoch: it.epoch}
}

func TestFrameCutAnywhereIsRefused(t *testing.T) {
	frame, _ := sampleFrame(t)
	whole := 0
	for n := range len(frame) {
		if _, err := decodeFrame(frame[:n:n], func(item) {}); err == nil {
			whole++ // a cut between items
		} else if !errors.Is(err, ErrBadFrame) {
			t.Fatalf("cut at %d: %v", n, err)
		}
	}
	if whole != 5 {
		t.Fatalf("%d cuts pass, want those at the 5 item bounds", whole)
	}
}

// An older program reads a node heartbeat as a status for a replica that does not exist.
func TestNodeHeartbeatIsAStatusOfNobody(t *testing.T) {
	var fb frameBuilder
	fb.begin(frameSource{node: 1, dirID: dirIDOf(1, 0), lsn: 9})
	fb.heartbeat(1<<60, 7)
	frame := join(fb.take())
	n := 0
	_, err := decodeFrame(frame, func(it item) {
		n++
		want := itemNumbers{term: 1 << 60, index: 7}
		if it.kind != itemStatus || it.state != heartbeatPart || numbersOfItem(it) != want {
			t.Errorf("%+v", it)
		}
	})
	if err != nil || n != 1 {
		t.Errorf("%d items, %v", n, err)
	}
}

func FuzzDecodeFrame(f *testing.F) {
	testkit.AddCorpus(f)
	frame, _ := sampleFrame(f)
	f.Add(frame)
	f.Add(frame[:frameHeader])
	var fb frameBuilder
	fb.begin(frameSource{node: 1, dirID: dirIDOf(1, 0), lsn: 9})
	fb.heartbeat(1<<60, 1<<59)
	fb.quiesce(7, 11, 12, 3, 50, 1<<60)
	f.Add(join(fb.take()))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		_, err := decodeFrame(b, func(it item) {
			switch it.kind {
			case itemMessage:
				// A decoded message encodes to the same message.
				var fb frameBuilder
				fb.begin(*it.src)
				fb.message(it.group, it.msg)
				if _, err := decodeFrame(join(fb.take()), func(o item) {
					if !sameMessage(o.msg, it.msg) {
						t.Fatalf("%v became %v", it.msg, o.msg)
					}
				}); err != nil {
					t.Fatalf("own frame: %v", err)
				}
			case itemOffer:
				_, _ = decodeOfferMsg(it.offer)
			case itemStatus:
			case itemQuiesce:
				var fb frameBuilder
				fb.begin(*it.src)
				fb.quiesce(it.group, it.from, it.to, it.term, it.index, it.epoch)
				if _, err := decodeFrame(join(fb.take()), func(o item) {
					if numbersOfItem(o) != numbersOfItem(it) {
						t.Fatalf("%+v became %+v", it, o)
					}
				}); err != nil {
					t.Fatalf("own frame: %v", err)
				}
			}
		})
		if err != nil && !errors.Is(err, ErrBadFrame) {
			t.Fatalf("error %v", err)
		}
	})
}

// BenchmarkDecodeFrame decodes a frame as a follower under load receives it: 64 appends of small entries.
func BenchmarkDecodeFrame(b *testing.B) {
	var f frameBuilder
	f.begin(frameSource{node: 5})
	for i := range 64 {
		at := uint64(1000 + i)
		m := &pb.Message{
			Type:    pb.MsgApp.Enum(),
			From:    u64(1),
			To:      u64(2),
			Term:    u64(3),
			Index:   u64(at),
			LogTerm: u64(3),
			Commit:  u64(at),
		}
		for k := range 4 {
			m.Entries = append(m.Entries, &pb.Entry{
				Type: pb.EntryNormal.Enum(), Term: u64(3), Index: u64(at + 1 + uint64(k)), Data: make([]byte, 100),
			})
		}
		f.message(8, m)
	}
	frame := join(f.take())
	b.ReportAllocs()
	for b.Loop() {
		if _, err := decodeFrame(frame, func(item) {}); err != nil {
			b.Fatal(err)
		}
	}
}
