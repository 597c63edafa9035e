package raftwire

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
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
	var f Builder
	f.Begin(Source{Node: 5, DirectoryID: ident.DirectoryID{9}, LSN: 77})
	for _, m := range msgs {
		f.Message(8, m)
	}
	f.Offer(8, 1, 2, 3, Offer{
		First: 40,
		Snapshot: snapshot.Offer{
			Group: 8, Index: 50, Term: 2,
			Node: 5, Pin: 6,
		},
	}.Encode())
	f.Status(8, 2, 1, 3, 50, TransferFailed)
	return slices.Concat(f.Take()...), msgs
}

func TestFrameRoundTrip(t *testing.T) {
	frame, msgs := sampleFrame(t)
	var got []Item
	src, err := Decode(frame, func(it Item) { got = append(got, it) })
	testkit.NoErr(t, err)
	if src.Node != 5 || src.DirectoryID != (ident.DirectoryID{9}) || src.LSN != 77 {
		t.Fatalf("source %+v", src)
	}
	if len(got) != 5 {
		t.Fatalf("%d items", len(got))
	}
	for i, m := range msgs {
		if got[i].Group != 8 || !sameMessage(got[i].Message, m) {
			t.Fatalf("message %d:\n%v, want\n%v", i, got[i].Message, m)
		}
	}
	o, err := DecodeOffer(got[3].Offer)
	testkit.NoErr(t, err)
	if o.First != 40 || o.Snapshot.Index != 50 || got[3].Term != 3 {
		t.Fatalf("offer %+v", o)
	}
	if s := got[4]; s.Code != TransferFailed || s.Index != 50 || s.From != 2 {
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

func numbersOfItem(it Item) itemNumbers {
	return itemNumbers{group: it.Group, from: it.From, to: it.To, term: it.Term, index: it.Index, epoch: it.Epoch}
}

func TestFrameCutAnywhereIsRefused(t *testing.T) {
	frame, _ := sampleFrame(t)
	whole := 0
	for n := range len(frame) {
		if _, err := Decode(frame[:n:n], func(Item) {}); err == nil {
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
	var fb Builder
	fb.Begin(Source{Node: 1, DirectoryID: ident.DirectoryID{1, 0, 1}, LSN: 9})
	fb.Heartbeat(1<<60, 7)
	frame := slices.Concat(fb.Take()...)
	n := 0
	_, err := Decode(frame, func(it Item) {
		n++
		want := itemNumbers{term: 1 << 60, index: 7}
		if it.Kind != KindStatus || it.Code != NodeHeartbeat || numbersOfItem(it) != want {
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
	f.Add(frame[:HeaderBytes])
	var fb Builder
	fb.Begin(Source{Node: 1, DirectoryID: ident.DirectoryID{1, 0, 1}, LSN: 9})
	fb.Heartbeat(1<<60, 1<<59)
	fb.Quiesce(7, 11, 12, 3, 50, 1<<60)
	f.Add(slices.Concat(fb.Take()...))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		_, err := Decode(b, func(it Item) {
			switch it.Kind {
			case KindMessage:
				// A decoded message encodes to the same message.
				var fb Builder
				fb.Begin(*it.Source)
				fb.Message(it.Group, it.Message)
				if _, err := Decode(slices.Concat(fb.Take()...), func(o Item) {
					if !sameMessage(o.Message, it.Message) {
						t.Fatalf("%v became %v", it.Message, o.Message)
					}
				}); err != nil {
					t.Fatalf("own frame: %v", err)
				}
			case KindOffer:
				_, _ = DecodeOffer(it.Offer)
			case KindStatus:
			case KindQuiesce:
				var fb Builder
				fb.Begin(*it.Source)
				fb.Quiesce(it.Group, it.From, it.To, it.Term, it.Index, it.Epoch)
				if _, err := Decode(slices.Concat(fb.Take()...), func(o Item) {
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
	var f Builder
	f.Begin(Source{Node: 5})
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
		f.Message(8, m)
	}
	frame := slices.Concat(f.Take()...)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Decode(frame, func(Item) {}); err != nil {
			b.Fatal(err)
		}
	}
}

// droppingSender counts the items of each frame, and drops those for node 3.
type droppingSender struct {
	transport.Sender
	items map[ident.NodeID][]int
}

func (s *droppingSender) Send(node ident.NodeID, _ transport.Class, bufs ...[]byte) bool {
	n := 0
	_, err := Decode(slices.Concat(bufs...), func(Item) { n++ })
	s.items[node] = append(s.items[node], n)
	return err == nil && node != 3
}

type sendRecorder struct {
	dropped []ident.ReplicaID
	sent    int64
}

func (r *sendRecorder) Dropped(to ident.ReplicaID) { r.dropped = append(r.dropped, to) }
func (r *sendRecorder) NoteSent(bytes int64)       { r.sent += bytes }

func TestOutboxSharesFramesAndReportsDrops(t *testing.T) {
	sender, got := &droppingSender{items: map[ident.NodeID][]int{}}, &sendRecorder{}
	o := NewOutbox(&Endpoint{Node: 1, DurableLSN: func() uint64 { return 0 }, Sender: sender})
	for _, to := range []uint64{2, 2, 2, 3} {
		m := &pb.Message{
			Type: pb.MsgApp.Enum(), From: u64(1), To: &to, Entries: []*pb.Entry{{Data: make([]byte, FlushBytes/2)}},
		}
		o.AddAppend(ident.NodeID(to), transport.Append, Append{Message: m, OnDrop: got, Meter: got, Bytes: 10})
	}
	o.Flush()

	if want := "map[2:[2 1] 3:[1]]"; fmt.Sprint(sender.items) != want {
		t.Errorf("the frames have %v items, want %s", sender.items, want)
	}
	if !slices.Equal(got.dropped, []ident.ReplicaID{3}) || got.sent != 40 {
		t.Errorf("dropped were those for %v, and %d bytes count as sent", got.dropped, got.sent)
	}
}
