package raftmsg

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup/raftwire"
)

// The product's encoder makes the frames, so these tests fail if the reader lags behind the format.

var sender = raftwire.Source{Node: 2, DirectoryID: ident.DirectoryID{0: 1, 15: 9}, LSN: 1 << 40}

// item is a part of a frame. want is nil if it is no Raft message.
type item struct {
	write func(*raftwire.Builder)
	want  *Message
}

// message returns a message from replica 300 to replica 400 in term 500. Each of these numbers needs two bytes.
func message(kind pb.MessageType, m *pb.Message, want Message) item {
	m.Type, m.From, m.To, m.Term = &kind, new(uint64(300)), new(uint64(400)), new(uint64(500))
	want.From, want.To, want.Term = 300, 400, 500
	return item{func(b *raftwire.Builder) { b.Message(200, m) }, &want}
}

func items() []item {
	entries := []*pb.Entry{
		{Term: new(uint64(500)), Index: new(uint64(601)), Data: []byte("small")},
		{Term: new(uint64(500)), Index: new(uint64(602)), Data: testkit.Noise(1, 1024)}, // too large to be inlined
	}
	return []item{
		message(pb.MsgApp,
			&pb.Message{LogTerm: new(uint64(499)), Index: new(uint64(600)), Commit: new(uint64(590)), Entries: entries},
			Message{Kind: App, Index: 600, Commit: 590}),
		{write: func(b *raftwire.Builder) { b.Offer(200, 300, 400, 500, []byte("offer")) }},
		message(pb.MsgAppResp, &pb.Message{Index: new(uint64(602))}, Message{Kind: AppResp, Index: 602}),
		message(pb.MsgAppResp, &pb.Message{Index: new(uint64(602)), Reject: new(true), RejectHint: new(uint64(580))},
			Message{Kind: AppResp, Index: 602, Reject: true}),
		{write: func(b *raftwire.Builder) { b.Status(200, 300, 400, 500, 600, raftwire.TransferDone) }},
		message(pb.MsgVoteResp, &pb.Message{}, Message{Kind: VoteResp}),
		{write: func(b *raftwire.Builder) { b.Quiesce(200, 300, 400, 500, 600, 700) }},
		message(pb.MsgHeartbeat, &pb.Message{Commit: new(uint64(602)), Context: []byte("read")},
			Message{Kind: Heartbeat, Commit: 602}),
		{write: func(b *raftwire.Builder) { b.Heartbeat(700, 800) }},
		message(pb.MsgPreVoteResp, &pb.Message{Reject: new(true)}, Message{Kind: PreVoteResp, Reject: true}),
	}
}

func frameOf(items ...item) []byte {
	var b raftwire.Builder
	b.Begin(sender)
	for _, it := range items {
		it.write(&b)
	}
	return bytes.Join(b.Take(), nil)
}

func TestMessagesAreFoundAmongOtherItems(t *testing.T) {
	var want []Message
	for _, it := range items() {
		if it.want != nil {
			want = append(want, *it.want)
		}
	}

	frame := frameOf(items()...)
	if got, err := Messages(frame); err != nil || !slices.Equal(got, want) {
		t.Errorf("%+v, %v\nwant %+v", got, err, want)
	}
	if got := DirectoryID(frame); got != sender.DirectoryID {
		t.Errorf("the sender has the directory %v", got)
	}
}

// A frame that seemed to have no messages would hide a broken promise.
func TestATruncatedItemIsAnError(t *testing.T) {
	for i, it := range items() {
		frame := frameOf(it)
		for n := range len(frame) {
			if got, err := Messages(frame[:n]); err == nil && n != raftwire.HeaderBytes {
				t.Fatalf("item %d, cut to %d of %d bytes: %+v", i, n, len(frame), got)
			}
		}
	}
}

func TestAnUnknownFormatIsAnError(t *testing.T) {
	for name, frame := range map[string][]byte{
		"another magic":        testkit.Flip(frameOf(items()...), 0),
		"another kind of item": append(frameOf(items()...), 99, 1, 1, 1),
	} {
		if got, err := Messages(frame); err == nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
