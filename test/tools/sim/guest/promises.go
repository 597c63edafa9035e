//go:build integration

package main

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
	"chronik/test/lib/check/raftmsg"
)

// promises stands between a node's groups and its transport, and inspects outgoing messages: an acknowledgement
// or a vote is a promise that the disk must hold already, and that a quarantined replica must not make.
type promises struct {
	transport.Sender
	w *world
	n *node
	r *run

	mu   sync.Mutex
	out  map[ident.ReplicaID]time.Time // when each quarantined replica was first seen
	acks int
}

// ackEvery: one of so many acknowledged indexes is searched for on the disk. The others are compared with the
// durable index that the log reports.
const ackEvery = 100

// Send implements transport.Sender.
func (p *promises) Send(to ident.NodeID, class transport.Class, bufs ...[]byte) bool {
	if class == transport.Control { // answers use no other class
		frame := slices.Concat(bufs...)
		ms, err := raftmsg.Messages(frame)
		if err != nil {
			p.w.fail("frames are readable", "node %d sends: %v", p.n.id, err)
		}
		if s := p.w.signals; s != nil && s.around.loses(ms) {
			return true
		}
		host, log := p.r.groups()
		for _, m := range ms {
			if m.Reject || host == nil {
				continue
			}
			switch m.Kind {
			case raftmsg.AppResp:
				p.given(host, m)
				p.acked(log, frame, m)
			case raftmsg.VoteResp, raftmsg.PreVoteResp:
				p.given(host, m)
			}
		}
	}
	return p.Sender.Send(to, class, bufs...)
}

// look records which replicas are quarantined, and checks why they are, or are halted.
func (p *promises) look(host *raftgroup.Host) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range host.Replicas() {
		p.see(r)
		if st := r.Status(); st.State == raftgroup.StateHalted || st.State == raftgroup.StateQuarantined {
			p.n.lostReplica(p.r.disk, st.Name+": "+st.Reason)
		}
	}
}

// see records when r was first seen as quarantined, and returns how long ago that was. The caller holds p.mu.
func (p *promises) see(r *raftgroup.Replica) time.Duration {
	if r.Status().State != raftgroup.StateQuarantined {
		return 0
	}
	since, ok := p.out[r.ID()]
	if !ok {
		since = time.Now()
		p.out[r.ID()] = since
		p.w.count("quarantined replicas seen", 1)
	}
	return time.Since(since)
}

// sameMoment is more virtual time than one pass of a raft worker takes, unless its node is starved. Messages that
// a replica created before the pass found the corruption leave at the end of the pass.
const sameMoment = time.Millisecond

// given checks an outgoing vote or acknowledgement. A halted replica may send both (docs/internals/decisions/0028).
func (p *promises) given(host *raftgroup.Host, m raftmsg.Message) {
	r := host.ByID(m.From)
	if r == nil {
		return // removed meanwhile
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if d := p.see(r); d > sameMoment && !p.n.cpu.wasSlowWithin(d) {
		p.w.fail("a quarantined replica never votes", "node %d: replica %d, quarantined for %v, sends %+v", p.n.id,
			m.From, d, m)
	}
}

// acked checks an outgoing acknowledgement of an index.
func (p *promises) acked(log *raftlog.Log, frame []byte, m raftmsg.Message) {
	if p.r.ended() {
		return // ignore the actions of a dead process
	}
	p.mu.Lock()
	p.acks++
	n := p.acks
	p.mu.Unlock()
	p.durable("log", log, m)
	if n%ackEvery != 0 || p.w.overload != nil { // a copy of a disk with many partitions takes long
		return
	}
	mem, flipped := p.r.disk.durable(), p.n.disk.isFlipped()
	if mem == nil {
		return
	}
	dir := logDir
	if own := p.n.cfg.Raftlog.Dir; own != "" {
		dir = own + "/raftlog-" + raftmsg.DirectoryID(frame).String()
	}
	opt := raftlog.Options{
		FS:          mem,
		Dir:         dir,
		Root:        "data",
		DirectoryID: raftmsg.DirectoryID(frame),
		FileBytes:   logFileBytes,
		MaxBytes:    1 << 20,
		Logger:      slog.New(slog.DiscardHandler),
	}
	left, err := raftlog.Open(opt)
	if err != nil {
		p.w.count("acks not looked for: corrupt raftlog", 1) // a fault caused it, and it is detected later
		return
	}
	p.w.count("acked indexes looked for on disks", 1)
	p.durable("disk", left, m)
	p.n.readEntries(left, flipped)
	_ = left.Close() // a clone's
}

// durable checks that the log of m's sender reaches the index in m. Entries of the term in which the sender sent it
// stay until entries of a later term overwrite them.
func (p *promises) durable(what string, log *raftlog.Log, m raftmsg.Message) {
	v := log.Replica(m.From)
	if v == nil || uint64(v.HardState().Term) > m.Term {
		return
	}
	if last := max(v.LastIndex(), v.FirstIndex()-1); uint64(last) < m.Index {
		p.w.fail("acked index ≤ durable index when sent", "node %d: %+v, the %s has %d", p.n.id, m, what, last)
	}
}
