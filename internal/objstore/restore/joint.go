package restore

import (
	"context"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/schema/registry"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/txnmarker"
)

// joint has the facts with which a restore makes its groups agree. Their backups are never of exactly the same time.
type joint struct {
	// aborted has the open transactions whose commit no coordinator remembers.
	aborted map[txnmarker.TxnRef]bool
	// ends has the offset after the last restored record of each partition that limits committed offsets.
	ends map[ident.RaftGroupID]int64
	// lowered and deleted count committed offsets.
	lowered, deleted int
}

func newJoint() joint {
	return joint{
		aborted: map[txnmarker.TxnRef]bool{},
		ends:    map[ident.RaftGroupID]int64{},
	}
}

// adapt changes the state of a backup before it is saved.
func (r *restorer) adapt(ctx context.Context, p *metadata.Partition, m *layout.Manifest, l *salvage.Loaded) error {
	index, term := l.Point()
	r.agreement.add(p, l.SM)
	r.dateCommits(r.agreement, m)
	switch sm := l.SM.(type) {
	case *partition.StateMachine:
		_, next := sm.Offsets()
		r.setEnd(p, next)
		if ms := r.decide(sm.OpenMarkers()); len(ms) > 0 {
			if err := sm.MarkOffline(index, term, ms); err != nil {
				return err
			}
		}
		sm.ForgetProducers() // rule P7
		if p.Topic == registry.Topic && p.Partition == 0 {
			return r.reserveSchemaIDs(ctx, p, m, l)
		}
	case *group.StateMachine:
		sm.MarkOffline(r.decide(sm.OpenMarkers()))
		lowered, deleted := sm.Limit(r.img, r.ends) // rule P5
		r.lowered, r.deleted = r.lowered+lowered, r.deleted+deleted
		sm.DropMembers(time.Now())
	}
	return nil
}

// decide gives the markers of open transactions the outcomes that their coordinators would give. The running cluster
// would need up to 40 s for a transaction that the backup of its coordinator does not list.
func (r *restorer) decide(ms []txnmarker.Marker) []txnmarker.Marker {
	for i := range ms {
		if ms[i].Commit = r.agreement.committed(ms[i].TxnRef); !ms[i].Commit {
			r.aborted[ms[i].TxnRef] = true
		}
	}
	return ms
}

// setEnd notes the end of a partition, if it limits offsets.
func (r *restorer) setEnd(p *metadata.Partition, next int64) {
	if limitsOffsets(r.img, p, next) {
		r.ends[p.RaftGroup] = next
	}
	if r.base != nil && !r.base.Covers(p.RaftGroup) { // offsets under its name are those of an earlier topic
		r.ends[p.RaftGroup] = 0
	}
}

// noteJoint reports the changes.
func (r *restorer) noteJoint() {
	if n := len(r.aborted); n > 0 {
		r.rep.note("transactions that were open and are aborted: %d", n)
	}
	if r.lowered > 0 {
		r.rep.note("committed offsets that were beyond the end of their partition and are lowered to it: %d", r.lowered)
	}
	if r.deleted > 0 {
		r.rep.note("committed offsets that are deleted, because their partition is not restored: %d", r.deleted)
	}
	r.noteSchemas()
}
