package flow

import (
	"bytes"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/raft/raftgroup/etcdraft"
)

const (
	// An append stream is busy for busyTicks after a tick in which it has got busyBytes, or was congested.
	busyBytes, busyTicks = 256 << 10, 20
	// expressBudget bounds the light entries that take the control stream to one node in a tick, because heartbeats
	// wait behind them.
	expressBudget = 128 << 10
)

// lightContext marks the appends of a light group. Raft ignores the context of an append.
var lightContext = []byte{1}

// IsLight reports whether an append is of a light group.
func IsLight(m *pb.Message) bool { return bytes.Equal(m.GetContext(), lightContext) }

// isLightAfter reports whether the entries after an index are light work. A backlog of more than one turn is not, even
// of a light group: it would return to the head of a line after each turn.
func (p *Pacer) isLightAfter(index uint64) bool {
	return p.replica.IsLight() && p.estimateBytes(index, uint64(p.replica.State().Last)) <= sendTurnBytes
}

// goesFirst reports whether the entries after an index take the head of a line.
func (p *Pacer) goesFirst(index uint64) bool { return p.replica.InHurry() || p.isLightAfter(index) }

// takesExpress reports whether a light append takes the control stream, to pass a busy append stream.
// It then needs no credit.
//
// It may also pass earlier appends of its group, or a steady producer would never leave the slow stream. The follower
// then rejects it, and raft sends all of them again. So the follower must lack only a few bytes.
func (p *Pacer) takesExpress(m *pb.Message, w *window) bool {
	if w == nil || w.express.Load() <= 0 {
		return false
	}
	size := etcdraft.DataBytes(m.GetEntries())
	lacks := p.estimateBytes(p.progressOf(m.GetTo()).Match, m.GetIndex())
	return size+max(lacks, 0) <= expressBytes && w.express.Add(-size) >= 0
}

// renewExpress gives a window the budget for the next tick, if its append stream is busy. Otherwise the control stream
// stays free of records. windows.mu is held.
func (w *window) renewExpress() {
	w.busyFor = max(w.busyFor-1, 0)
	if w.sent-w.sentAtTick >= busyBytes || (w.sent > w.sentAtTick && w.isCongested()) {
		w.busyFor = busyTicks
	}
	w.sentAtTick = w.sent
	w.express.Store(min(w.busyFor, 1) * expressBudget)
}
