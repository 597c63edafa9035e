package raftgroup

import (
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
)

// A leader has all committed entries, unless a majority of the disks has lost writes. Raft relies on that: it
// acknowledges the committed entries of a follower without comparing them. This file compares their terms.

// errDiverged is the reason of a replica that has committed entries which its leader lacks.
var errDiverged = errors.New("its committed entries differ from the leader's")

// refusesAppend reports whether raft must not get an append of the present or a later leader.
func (r *raftSide) refusesAppend(m *pb.Message) bool {
	before := ident.Index(m.GetIndex())
	switch {
	case before > r.hs.Commit:
		return false
	case before < r.hs.Commit && r.durable.Commit < r.hs.Commit && uint64(r.durable.Term) < m.GetTerm():
		return true // the leader's heartbeat makes the commit index durable, and the leader sends this again
	case r.divergesAt(before, ident.Term(m.GetLogTerm())):
		return true
	}

	for _, e := range m.GetEntries() {
		if ident.Index(e.GetIndex()) > r.durable.Commit {
			break
		}
		if r.divergesAt(ident.Index(e.GetIndex()), ident.Term(e.GetTerm())) {
			return true
		}
	}
	return false
}

// divergesFromCheckpoint is divergesAt for the checkpoint of a small snapshot. The install reports a corrupt one.
func (r *raftDriver) divergesFromCheckpoint(file []byte) bool {
	ck, err := checkpoint.HeaderOf(file)
	return err == nil && r.divergesAt(ck.Point.Index, ck.Point.Term)
}

// divergesAt reports whether an entry of the leader contradicts those that are durable and committed here. Then the
// replica is quarantined, but only when the loss is noted: that note keeps the replica from being replaced.
//
// An entry outside of that range is compared with the nearest one in it, because terms never fall along a log.
func (r *raftDriver) divergesAt(index ident.Index, term ident.Term) bool {
	nearest := min(max(index, r.storage.First()-1), r.durable.Commit)
	own, err := r.view.Term(nearest)
	switch {
	case err != nil || own == 0 || own == term:
		return false
	case (index < nearest && term < own) || (index > nearest && term > own):
		return false
	}

	why := fmt.Errorf("%w: entry %d has term %d here, and entry %d has term %d there",
		errDiverged, nearest, own, index, term)
	quarantine := func() {
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.quarantinePermanently(why) })
	}
	if note := r.h.opt.OnDiverged; note != nil {
		note(r.spec, quarantine)
	} else {
		quarantine()
	}
	return true
}
