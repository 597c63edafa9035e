//go:build integration

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// The checks of this file ask no signal. They read the disks, the states of the Raft groups, and what consumers get.

const (
	electedWithin = 10 * time.Second
	// readWithin has room for two failed hand-overs.
	readWithin = 15 * time.Second
	// waitNoticed is the time after which all nodes must know that a replica waits for a file.
	waitNoticed = time.Second
)

// recordID is the place of a record in any topic.
type recordID struct {
	topic string
	recordPosition
}

func (r recordID) String() string {
	return fmt.Sprintf("%s-%d offset %d", r.topic, r.partition, r.offset)
}

// holdings has the disks with each acknowledged record.
type holdings map[recordID]nodeSet

func (h holdings) String() string {
	if len(h) == 0 {
		return "no records"
	}
	first := slices.MinFunc(slices.Collect(maps.Keys(h)), func(a, b recordID) int {
		return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.topic, b.topic),
			cmp.Compare(a.partition, b.partition))
	})
	return fmt.Sprintf("%d records, such as %v on the nodes %v", len(h), first, h[first])
}

func (h holdings) where(is func(recordID, nodeSet) bool) holdings {
	some := maps.Clone(h)
	maps.DeleteFunc(some, func(id recordID, on nodeSet) bool { return !is(id, on) })
	return some
}

// onDisks reads all disks.
func (w *world) onDisks() holdings {
	w.check.copies.count()
	return w.lastOnDisks()
}

// lastOnDisks returns the result of the last read.
func (w *world) lastOnDisks() holdings {
	c := w.check.copies
	c.mu.Lock()
	defer c.mu.Unlock()

	all := holdings{}
	for name, records := range c.holders {
		for at, on := range records {
			all[recordID{name, at}] = on
		}
	}
	return all
}

func (w *world) nodesThat(is func(*node) bool) (set nodeSet) {
	for i, n := range w.nodes {
		if is(n) {
			set |= 1 << i
		}
	}
	return set
}

// replicaOf returns the running node's newest replica of a partition, or nil.
func (n *node) replicaOf(topic string, p int32) (newest *raftgroup.Replica) {
	for _, r := range n.replicas() {
		if spec := r.Spec(); spec.Topic == topic && spec.Partition == p && (newest == nil || r.ID() > newest.ID()) {
			newest = r
		}
	}
	return newest
}

// replicaByID returns a replica that takes part in its group, or nil. It leaves out one node, unless that is nil.
func (w *world) replicaByID(id ident.ReplicaID, without *node) *raftgroup.Replica {
	for _, n := range w.nodes {
		for _, r := range n.replicas() {
			if n == without || r.ID() != id {
				continue
			}
			if state := r.Status().State; !state.Ended() || state == raftgroup.StateHalted { // a halted replica votes
				return r
			}
		}
	}
	return nil
}

// statuses returns the states of all replicas, by the name of their group.
func (w *world) statuses() map[string][]raftgroup.Status {
	all := map[string][]raftgroup.Status{}
	for _, n := range w.nodes {
		for _, r := range n.replicas() {
			all[r.Spec().Name] = append(all[r.Spec().Name], r.Status())
		}
	}
	return all
}

func mostApplied(all []raftgroup.Status) raftgroup.Status {
	return slices.MaxFunc(all, func(a, b raftgroup.Status) int { return cmp.Compare(a.AppliedIndex, b.AppliedIndex) })
}

// oldVoters returns the voters without the new one of a joint configuration, which has the highest id. Each commit needs
// a majority of them.
func oldVoters(st raftgroup.Status) (voters []ident.ReplicaID) {
	for _, m := range st.Members {
		if !m.Learner {
			voters = append(voters, m.Replica)
		}
	}
	slices.Sort(voters)
	return voters[:min(groupSize, len(voters))]
}

// hasMajorities returns nil if a majority of each group's voters runs on other nodes than one.
func (w *world) hasMajorities(without *node) error {
	for name, all := range w.statuses() {
		voters := oldVoters(mostApplied(all))
		left := slices.DeleteFunc(slices.Clone(voters), func(id ident.ReplicaID) bool {
			return w.replicaByID(id, without) == nil
		})
		if 2*len(left) <= len(voters) {
			return fmt.Errorf("%s keeps %v of its voters %v", name, left, voters)
		}
	}
	return nil
}

// hasLeaders returns nil if each group has elected a leader.
func (w *world) hasLeaders() error {
	for name, all := range w.statuses() {
		if !slices.ContainsFunc(all, func(st raftgroup.Status) bool { return st.Role == raftgroup.RoleLeader }) {
			return fmt.Errorf("%s has none", name)
		}
	}
	return nil
}

// survivesLoss returns nil if all replicas vote, and each record is on another disk than that of n.
func (w *world) survivesLoss(n *node) error {
	for _, each := range w.nodes {
		if err := cmp.Or(each.ready(), each.votes(each.image())); err != nil {
			return fmt.Errorf("node %d: %w", each.id, err)
		}
	}
	if err := w.hasMajorities(n); err != nil {
		return err
	}
	only := w.onDisks().where(func(id recordID, on nodeSet) bool {
		return on&^w.nodesThat(func(o *node) bool { return o.dropsSoon(id) }) == 1<<(n.id-1)
	})
	if len(only) > 0 {
		return fmt.Errorf("no other disk has %v", only)
	}
	return nil
}

// checkYes checks a signal that has just agreed. All but may-stop say that no copy is missing.
func (s *signalsRun) checkYes() {
	if s.signal == mayStopSignal || s.signal == mayDestroySignal || s.wrongYes != "" {
		return
	}
	for _, n := range s.w.nodes {
		if d := s.around.waitedForOutput(n); d > waitNoticed && n.isVoterOf(keys, 0) {
			s.wrongYes = fmt.Sprintf("node %d had waited %v for the output of a compaction", n.id, d)
		}
	}

	// A follower may lack the newest records at any time.
	few := s.w.onDisks().where(func(id recordID, on nodeSet) bool {
		return id.offset < firstBatches && s.w.lacksCopy(id.topic, id.partition, on)
	})
	if len(few) > 0 {
		s.wrongYes = fmt.Sprintf("a replica lacked %v", few)
	}
	if s.wrongYes != "" {
		s.w.say("wrong yes: " + s.wrongYes)
	}
}

// isVoterOf reports whether the group of a partition has a voter on the node.
func (n *node) isVoterOf(topic string, p int32) bool {
	r := n.replicaOf(topic, p)
	return r != nil && slices.ContainsFunc(mostApplied(n.w.statuses()[r.Spec().Name]).Members,
		func(m raftgroup.Member) bool { return m.Replica == r.ID() && !m.Learner })
}

// checkCopies checks the disks when the node of a turn is down.
func (s *signalsRun) checkCopies(t turn) {
	all := s.w.onDisks()
	if gone := all.where(func(_ recordID, on nodeSet) bool { return on == 0 }); len(gone) > 0 {
		s.fail("no record loses its last copy", "after %v: %v", t, gone)
	}
	if away := all.where(func(_ recordID, on nodeSet) bool { return on == 1<<(t.node.id-1) }); len(away) > 0 {
		s.fail("no stop takes the last copy offline", "after %v: %v", t, away)
	}
}

// checkReadable checks that consumers get what a complete replica on a running node has, whatever the circumstances.
// The other records may need a transfer that stands still, so end checks them.
func (s *signalsRun) checkReadable() {
	s.read(s.w.lastOnDisks().where(func(id recordID, on nodeSet) bool {
		return on&s.w.nodesThat(func(n *node) bool {
			r := n.replicaOf(id.topic, id.partition)
			return r != nil && stateOf(r) != nil && !r.IsIncomplete() && (id.topic != keys || !s.around.lacksOutput(n))
		}) != 0
	}), readWithin)
}

// read checks that a new consumer gets some records in time.
func (s *signalsRun) read(wanted holdings, limit time.Duration) {
	if s.w.failed() || len(wanted) == 0 {
		return
	}
	cl := s.w.client(kgo.ConsumeTopics(lightTopics...), kgo.FetchMaxWait(countEvery), kgo.MetadataMinAge(countEvery))
	defer func() { go cl.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	for len(wanted) > 0 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if id := (recordID{r.Topic, recordPosition{r.Partition, r.Offset}}); s.w.acknowledged(id) == string(r.Value) {
				delete(wanted, id)
				s.w.count("read", 1)
			}
		})
	}

	if unread := len(wanted); unread > 0 {
		maps.DeleteFunc(wanted, func(id recordID, on nodeSet) bool {
			return s.w.lacksSpaceToLead(id.topic, id.partition) ||
				on&^s.w.nodesThat(func(n *node) bool { return n.lacksSpaceToApply(id) }) == 0
		})
		s.w.count("records unreadable until a disk had space", int64(unread-len(wanted)))
	}
	if len(wanted) > 0 {
		s.fail("a record with a copy online is readable", "not within %v: %v", limit, wanted)
	}
}

// lacksSpaceToLead reports whether full disks keep each replica of a partition from serving as a new leader. That must
// commit its log on a majority, and apply it.
func (w *world) lacksSpaceToLead(topic string, p int32) bool {
	voters := map[*node]raftgroup.Status{}
	var longest *raftgroup.Replica
	for _, n := range w.nodes {
		if n.isVoterOf(topic, p) {
			r := n.replicaOf(topic, p)
			if voters[n] = r.Status(); longest == nil || voters[n].LastIndex > longest.Status().LastIndex {
				longest = r
			}
		}
	}

	stores, applies := 0, 0
	for n, st := range voters {
		if st.Serving {
			return false
		}
		isFull := n.disk.hasLessThan(followsFrom)
		lags := st.LastIndex < longest.Status().LastIndex
		if (isFull && (lags || n.waitsForRaftlog())) || n.lacksSpaceForSnapshot(n.replicaOf(topic, p), longest) {
			continue
		}
		if slices.Contains(oldVoters(mostApplied(w.statuses()[st.Name])), st.Replica) {
			stores++
		}
		if !isFull || st.AppliedIndex == st.CommitIndex {
			applies++
		}
	}
	return 2*len(voters) > groupSize && (2*stores <= groupSize || applies == 0)
}

// lacksSpaceForSnapshot reports whether the log of a sender is beyond the reach of the node's replica, and the missing
// bytes do not fit beside the reserve.
func (n *node) lacksSpaceForSnapshot(r, sender *raftgroup.Replica) bool {
	own, later := stateOf(r), stateOf(sender)
	if own == nil || later == nil || r.Status().LastIndex+1 >= sender.Status().FirstIndex {
		return false
	}
	var lacks int64
	for _, f := range later.HeldFiles() {
		if !slices.Contains(own.HeldFiles(), f) {
			lacks += f.Size
		}
	}
	return n.disk.hasLessThan(diskReserve + lacks)
}

// lacksSpaceToApply reports whether a full disk keeps the running node from completing the segment of a record.
func (n *node) lacksSpaceToApply(id recordID) bool {
	r := n.replicaOf(id.topic, id.partition)
	return r != nil && n.disk.hasLessThan(followsFrom) && r.Status().AppliedIndex < r.Status().CommitIndex
}

// waitsForRaftlog reports whether the running node can store nothing, not even a vote.
func (n *node) waitsForRaftlog() bool {
	_, log := n.current().groups()
	return log != nil && log.Writing() > time.Second
}

// acknowledged returns the value of a record whose copies are counted, or "".
func (w *world) acknowledged(id recordID) string {
	mu, values := &w.load.mu, w.load.acked
	if id.topic != topic {
		mu, values = &w.check.copies.mu, w.check.copies.lasting[id.topic]
	}
	mu.Lock()
	defer mu.Unlock()
	return values[id.recordPosition]
}

// movesEnded returns nil if no group moves or changes its voters, and a drained node has no partition left.
func (w *world) movesEnded() error {
	for name, all := range w.statuses() {
		if st := mostApplied(all); st.Changing {
			return fmt.Errorf("%s changes its %d members", name, len(st.Members))
		}
	}
	for _, n := range w.nodes {
		if err := n.ready(); err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
		c := n.source().Cluster()
		if err := w.placed(c); err != nil {
			return err
		}
		for _, r := range n.replicas() {
			if r.Spec().Kind != ident.KindMetadata && c.NodeByID(int32(n.id)).Draining {
				return fmt.Errorf("the drained node %d has %s", n.id, r.Spec().Name)
			}
		}
	}
	return nil
}

// end checks that the cluster becomes whole without a further write.
func (s *signalsRun) end() {
	w := s.w
	s.checkReadable()
	s.repair()
	s.read(w.onDisks(), convergence)
	if s.await("each move ends", "nothing moves", convergence, w.movesEnded) &&
		s.await("converges", "the cluster is whole", convergence, w.whole) {
		s.await("at the end each replica has each record", "no copy is missing", readWithin, func() error {
			few := w.onDisks().where(func(id recordID, on nodeSet) bool { return w.lacksCopy(id.topic, id.partition, on) })
			if len(few) > 0 {
				return fmt.Errorf("a replica lacks %v", few)
			}
			return nil
		})
	}

	if s.wrongYes != "" {
		s.fail("a signal counts only real copies", "it agreed although %s", s.wrongYes)
	}
}
