package raftgroup

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
)

// followerContacts records the answers of a leader's followers in this leadership, in addition to raft's own progress.
type followerContacts struct {
	all []followerContact
	// stateless holds the last report of each follower without a current state.
	stateless map[ident.ReplicaID]statelessReport
	// damaged has the time of the last report of each follower with damaged files.
	damaged map[ident.ReplicaID]time.Time
	// fullLogs has the last report of each halted follower whose log is full.
	fullLogs map[ident.ReplicaID]fullLogReport
	// probe: in this pass a follower answered a heartbeat, and entries sent to it before may be lost. Raft's next
	// append to it is sent even if it carries nothing new.
	probe bool
	// skipHeartbeats: this pass sends no heartbeats.
	skipHeartbeats bool
}

// statelessReport is a follower's report that it is halted or waits for a file. The follower repeats it every slow
// tick.
type statelessReport struct {
	why raftwire.Code // ReplicaHalted or FileMissing
	at  time.Time
}

// followerContact is one follower's.
type followerContact struct {
	id uint64
	// acked: it has acknowledged entries since it last answered a heartbeat.
	acked bool
	// silent counts the ticks since it acknowledged entries, up to ackValidTicks.
	silent int
	// heard: it has answered anything since listenAgain.
	heard bool
}

// ackValidTicks is the number of ticks for which an acknowledgement of entries replaces the answer to a heartbeat.
// Inequality: ackValidTicks + 1 < askLeaderAfter.
const ackValidTicks = 3

// noteAnswer records a follower's answer.
func (c *followerContacts) noteAnswer(m *pb.Message) {
	at := slices.IndexFunc(c.all, func(f followerContact) bool { return f.id == m.GetFrom() })
	if at < 0 {
		at = len(c.all)
		c.all = append(c.all, followerContact{id: m.GetFrom(), silent: ackValidTicks})
	}
	f := &c.all[at]
	f.heard = true
	switch {
	case m.GetType() == pb.MsgAppResp && !m.GetReject():
		f.acked, f.silent = true, 0
	case m.GetType() == pb.MsgHeartbeatResp:
		c.probe = c.probe || !f.acked
		f.acked = false
	}
}

func (c *followerContacts) wasHeard(id uint64) bool {
	return slices.ContainsFunc(c.all, func(f followerContact) bool { return f.id == id && f.heard })
}

func (c *followerContacts) listenAgain() {
	for i := range c.all {
		c.all[i].heard = false
	}
}

// ackedRecently reports whether a follower acknowledged entries within the last ticks. Raft forgets that at
// each of its checks of the quorum.
func (c *followerContacts) ackedRecently(id uint64) bool {
	return slices.ContainsFunc(c.all, func(f followerContact) bool { return f.id == id && f.silent < ackValidTicks })
}

// tick returns the number of followers that acknowledged entries recently, and lets time pass.
func (c *followerContacts) tick(ticks int) (heard int) {
	for i := range c.all {
		f := &c.all[i]
		if f.silent < ackValidTicks {
			heard++
		}
		f.silent = min(f.silent+ticks, ackValidTicks)
	}
	return heard
}

// expire makes the followers count as silent.
func (c *followerContacts) expire() {
	for i := range c.all {
		c.all[i].silent = ackValidTicks
	}
}

// reset forgets everything: the leadership has ended.
func (c *followerContacts) reset() {
	c.all = nil
	clear(c.stateless)
	clear(c.damaged)
	clear(c.fullLogs)
}

// reportValid is the time for which a follower's report about itself counts.
const reportValid = 5 * slowInterval

func (c *followerContacts) noteDamaged(id ident.ReplicaID) {
	if c.damaged == nil {
		c.damaged = make(map[ident.ReplicaID]time.Time)
	}
	c.damaged[id] = time.Now()
}

// isDamaged reports whether a follower had damaged files a moment ago.
func (c *followerContacts) isDamaged(id ident.ReplicaID) bool {
	at, ok := c.damaged[id]
	return ok && time.Since(at) < reportValid
}

// noteStateless records a report of a follower: ReplicaHalted, FileMissing or FilePresent.
func (c *followerContacts) noteStateless(id ident.ReplicaID, st raftwire.Code) {
	if st == raftwire.FilePresent {
		delete(c.stateless, id)
		return
	}
	if c.stateless == nil {
		c.stateless = make(map[ident.ReplicaID]statelessReport)
	}
	c.stateless[id] = statelessReport{st, time.Now()}
}

// lacksState reports whether a follower was halted or waited for a file a moment ago. A restart heals it.
func (c *followerContacts) lacksState(id ident.ReplicaID) (why raftwire.Code, lacks bool) {
	last, ok := c.stateless[id]
	return last.why, ok && time.Since(last.at) < reportValid
}

// isHalted reports whether a follower was halted a moment ago.
func (r *raftCore) isHalted(id ident.ReplicaID) bool {
	why, lacks := r.answers.lacksState(id)
	return lacks && why == raftwire.ReplicaHalted
}

// noteAnswer records an answer to this leader.
func (r *raftCore) noteAnswer(m *pb.Message) {
	if _, ok := r.mem.Find(ident.ReplicaID(m.GetFrom())); !ok || r.role != raft.StateLeader {
		return
	}
	// An acknowledgement may change only the follower's match, and it may be the last before the group becomes idle.
	r.unpublished.followers = r.unpublished.followers || m.GetType() == pb.MsgAppResp
	r.answers.noteAnswer(m)
}

// needHeartbeats reports, at a tick, whether followers must get heartbeats. Raft's own clocks do not need them: both an
// append and its answer count as a sign of life.
func (r *raftCore) needHeartbeats(ticks int) bool {
	heard := r.answers.tick(ticks)
	return r.spec.Priority || !r.allSent.Load() || heard < len(r.mem.Members())-1
}

// stateReplicate, in a Follower, means that it takes entries as they come.
var stateReplicate = tracker.StateReplicate.String()

// keepsUp reports whether the follower is connected, has its state and takes entries as they come.
func (f *Follower) keepsUp() bool { return f.Alive && !f.Halted && f.State == stateReplicate }

// followers returns the leader's view of the other replicas, by replica id.
func (r *raftCore) followers() []Follower {
	size := r.bytesBetween()
	var out []Follower
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == uint64(r.spec.Replica) {
			return
		}
		f := Follower{
			Replica: ident.ReplicaID(id), Node: r.nodeOf(id), Learner: pr.IsLearner,
			Match: ident.Index(pr.Match), State: pr.State.String(),
		}
		if r.last > f.Match {
			f.Lag = uint64(r.last - f.Match)
			f.LagBytes = size(f.Match, r.last)
		}
		f.Alive = f.Node != 0 && r.h.reachable(f.Node)
		why, lacks := r.answers.lacksState(f.Replica)
		f.Halted = f.Alive && lacks // reports end with the connection
		f.Waits = f.Halted && why == raftwire.FileMissing
		f.Damaged = f.Alive && r.answers.isDamaged(f.Replica)
		f.Full = f.Alive && r.h.isFull(f.Node)
		f.Fitness = r.h.fitness(f.Node)
		out = append(out, f)
	})
	return out
}

// updateProgress informs the waiters how many voters hold which entries (rule 27), and
// notes whether every follower keeps up and was sent everything.
func (r *raftCore) updateProgress() {
	if r.role != raft.StateLeader {
		r.allSent.Store(false)
		return
	}
	var buf [8]ident.Index
	match := buf[:0]
	sent := true
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id != uint64(r.spec.Replica) {
			sent = sent && !pr.IsLearner && pr.State == tracker.StateReplicate && pr.Next == uint64(r.last)+1
		}
		if r.mem.IsVoter(id) {
			match = append(match, ident.Index(pr.Match))
		}
	})
	r.allSent.Store(sent)
	if !r.waiters.Any() {
		return
	}
	slices.SortFunc(match, func(a, b ident.Index) int {
		switch {
		case a > b:
			return -1
		case a < b:
			return 1
		}
		return 0
	})
	r.waiters.SetReplicated(match)
}

// bytesBetween estimates the size of a range of entries by their mean size.
func (r *raftCore) bytesBetween() func(after, to ident.Index) int64 {
	mean := r.st.MeanEntryBytes(r.last)
	return func(after, to ident.Index) int64 { return mean * (int64(to) - int64(after)) }
}
