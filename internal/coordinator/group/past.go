package group

import (
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/txnmarker"
)

// A restore changes the state of a shard before the shard has a Raft group.

// OpenMarkers returns an abort marker for each open transaction.
func (m *StateMachine) OpenMarkers() []txnmarker.Marker {
	var ms []txnmarker.Marker
	m.view().producers.Scan(func(id int64, p *producer) bool {
		if !p.open.IsZero() {
			ms = append(ms, txnmarker.Marker{TxnRef: p.open, ProducerID: id, Epoch: p.epoch})
		}
		return true
	})
	return ms
}

// MarkOffline applies markers to a state that has no Raft group yet.
func (m *StateMachine) MarkOffline(ms []txnmarker.Marker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, marker := range ms {
		m.st.end(marker, m.st.nowMs)
	}
}

// Limit lowers the committed offsets and the share-partition state of share groups to the ends of their partitions
// (rule P5). ends has these by Raft group; a partition that is not named has no limit. Limit deletes the offsets of
// topics and partitions that img lacks. It returns the number of lowered and deleted offsets. The pending offsets of
// open transactions stay, unless they are bound to such a topic.
func (m *StateMachine) Limit(img *metadata.Image, ends map[ident.RaftGroupID]int64) (lowered, deleted int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	deleted = m.st.limitBindings(img, ends)

	s, old := m.st, m.st.clone()
	old.offsets.Scan(func(key string, o *Offset) bool {
		k := decodeKey(key)
		p := img.TopicPartition(k.topic, k.partition)
		if p == nil {
			s.deleteCommitted(k, func(*Offset) bool { return true })
			deleted++
		} else if end, ok := ends[p.RaftGroup]; ok && o.Offset > end {
			lower := *o
			lower.Offset, lower.LeaderEpoch = end, -1 // the epoch is that of a record that is lost
			s.offsets.Set(key, &lower)
			lowered++
		}
		return true
	})
	for group, p := range old.shareStateFrom("") {
		key := shareStateKey(group, p.Partition)
		switch end, ok := ends[p.Partition]; {
		case ok && p.End() > end:
			s.shareState.Set(key, shareStateUntil(p.State, end))
			lowered++
		case isSubscriptionMark(p.Partition): // the new cluster may give out the later ids again
			s.shareState.Set(key, shareStateUntil(p.State, int64(img.NextRaftGroup)))
		case !ok && p.Partition >= img.NextRaftGroup:
			s.shareState.Delete(key)
			deleted++
		}
	}
	return lowered, deleted
}

// limitBindings leaves only bindings to the topics of img. It returns the number of committed offsets that it deletes.
func (s *state) limitBindings(img *metadata.Image, ends map[ident.RaftGroupID]int64) (deleted int) {
	mayHaveRecords := func(p *metadata.Partition) bool {
		end, limited := ends[p.RaftGroup]
		return !limited || end > 0
	}

	old := s.clone()
	for key, b := range old.bindings.Scan {
		k := decodeKey(key)
		switch t := img.Topic(k.topic); {
		case b.isOf(t):
			b.partitions = min(b.partitions, int32(len(t.Partitions)))
			s.bindings.Set(key, b)
		case t != nil && !slices.ContainsFunc(t.Partitions, mayHaveRecords):
			// The topic can be newer than this state, and the group may have read it since. Limit lets it start at 0.
			s.bindings.Set(key, bindingTo(t))
		default:
			s.dropTopic(k.group, k.topic)
		}
	}
	return old.offsets.Len() - s.offsets.Len()
}

// shareStateUntil returns the share-partition state without the offsets from end on.
func shareStateUntil(p *sharestate.State, end int64) *sharestate.State {
	runs := sharestate.RunsOf(p.Runs.Between(0, end)...)
	return &sharestate.State{Number: p.Number, Start: min(p.Start, end), Runs: runs, Failed: p.Failed}
}

// DropMembers ends all memberships. A consumer that has gone on since the backup must join again and read the committed
// offsets; as a member it could commit its later position. The retention of the offsets begins at now.
func (m *StateMachine) DropMembers(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.st
	s.nowMs = max(s.nowMs, now.UnixMilli())
	s.clone().groups.Scan(func(id string, old *groupState) bool {
		if !old.hasMembers() {
			return true
		}
		g := *old
		if old.nextGen != nil {
			g.nextGen = nextgen.New(id, old.nextGen.Kind, old.nextGen.Epoch+1)
			g.nextGen.Version, g.nextGen.EmptySinceMs = old.nextGen.Version+1, s.nowMs
			g.nextGen.Topology = old.nextGen.Topology
		} else {
			g.meta = &Group{
				ID: id, Version: old.meta.Version + 1, Generation: old.meta.Generation + 1,
				ProtocolType: old.meta.ProtocolType, EmptySinceMs: s.nowMs,
			}
		}
		s.groups.Set(id, &g)
		return true
	})
}

// Transactions returns the progress of each transactional producer.
func (m *StateMachine) Transactions() map[int64]txnmarker.Progress {
	all := map[int64]txnmarker.Progress{}
	m.view().producers.Scan(func(id int64, p *producer) bool {
		all[id] = txnmarker.Progress{Ended: p.ended, Open: p.open}
		return true
	})
	return all
}

// Committer is a group with offsets, or with share-partition state.
type Committer struct {
	Group string
	Share bool
	// Pending is the open transaction that the offsets wait for. It is zero if they are committed.
	Pending txnmarker.TxnRef
}

// LastCommits returns the date of each group's newest offset, in Unix milliseconds. Share-partition state has no dates,
// so a share group gets that of the shard's last entry.
func (m *StateMachine) LastCommits() map[Committer]int64 { return m.view().lastCommits() }

// ReadLastCommits is StateMachine.LastCommits for the blob of a backup.
func ReadLastCommits(blob []byte) (map[Committer]int64, error) {
	s, err := readState(blob)
	if err != nil {
		return nil, err
	}
	return s.lastCommits(), nil
}

func (s *state) lastCommits() map[Committer]int64 {
	all := map[Committer]int64{}
	add := func(c Committer, ms int64) { all[c] = max(all[c], ms) }
	s.offsets.Scan(func(key string, o *Offset) bool {
		add(Committer{Group: decodeKey(key).group}, o.CommitMs)
		return true
	})
	s.pending.Scan(func(key string, offsets []pendingOffset) bool {
		for _, o := range offsets {
			p, _ := s.producers.Get(o.producer)
			add(Committer{Group: decodeKey(key).group, Pending: p.open}, o.offset.CommitMs)
		}
		return true
	})
	for group, p := range s.shareStateFrom("") {
		if !isSubscriptionMark(p.Partition) && p.End() > 0 {
			add(Committer{Group: group, Share: true}, s.nowMs)
		}
	}
	return all
}
