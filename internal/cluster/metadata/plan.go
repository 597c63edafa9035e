package metadata

import (
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/availability"
)

// CatchUpEntries is how many entries a learner may lack, up to the commit index, when it
// becomes a voter.
const CatchUpEntries = 256

// RaftGroupStatus is a group's Raft membership as its leader has applied it.
type RaftGroupStatus struct {
	Leader   ident.ReplicaID // the replica whose status this is
	Voters   []ident.ReplicaID
	Learners []ident.ReplicaID
	// Changing: a membership change is proposed but not applied, or the
	// configuration is joint, or the leader has not yet applied its own term's entry.
	Changing bool
	// ConfGeneration is the highest generation of the applied changes.
	ConfGeneration uint64
	Commit         ident.Index
	// Progress is the leader's view of the other replicas; unknown ones are missing.
	Progress map[ident.ReplicaID]Progress
	// Absent are nodes whose replacements shall not begin now, because the leader does not reach them.
	Absent []ident.NodeID
}

// Progress is a leader's view of another replica.
type Progress struct {
	Match  ident.Index
	Active bool // its node is connected and it answers
	Flaws  replicastate.Flaws
}

// StepKind is a kind of step that a group's leader takes.
type StepKind uint8

// Kinds of steps.
const (
	// StepAddLearner: propose one change that adds Add as learners.
	StepAddLearner StepKind = iota
	// StepChangeVoters: propose one joint change with automatic leave. Add become
	// voters, Demote become learners, Remove are removed.
	StepChangeVoters
	// StepRemoveLearner: propose one change that removes Remove.
	StepRemoveLearner
	// StepWithdraw: propose one change that removes Add, which are learners or not in the group. It must be refused if
	// one of them votes. The change raises the group's generation even if it removes nothing.
	StepWithdraw
	// StepReport: submit Report to the metadata group.
	StepReport
)

// Step is one step. A change of membership contains Generation in its context.
type Step struct {
	Kind       StepKind
	Generation uint64
	Add        []Replica
	Demote     []ident.ReplicaID
	Remove     []ident.ReplicaID
	Report     *ReportMembership
}

// Plan returns the next steps of a group's leader towards the membership that img names: at
// most a report and one membership change, in that order. It returns none if the membership
// is complete, if the leader must wait, and if img is older than the group's last change.
func Plan(img *Image, group ident.RaftGroupID, st RaftGroupStatus) []Step {
	p := img.Partition(group)
	if p == nil || st.Changing || len(st.Voters) == 0 || st.ConfGeneration > p.Generation {
		return nil
	}
	pl := &planner{img: img, p: p, st: st}
	if p.cancels(st.Voters) {
		return pl.undoMove()
	}
	var steps []Step
	if pl.mustReport() {
		steps = append(steps, pl.report())
	}
	if pl.majorityLost() {
		return steps
	}
	for _, next := range []func() (Step, bool){pl.promote, pl.move, pl.addLearner, pl.removeLearner, pl.removeSeats} {
		if s, ok := next(); ok {
			s.Generation = p.Generation
			return append(steps, s)
		}
	}
	return steps
}

// Settled reports whether the metadata waits for no change of the group's membership. Then
// Plan returns no steps, unless the group still has learners that must be removed.
func (p *Partition) Settled() bool {
	return len(p.Removing) == 0 && p.begun() == nil &&
		!slices.ContainsFunc(p.Replicas, func(r Replica) bool { return r.Joining || r.Learner })
}

func sorted(ids []ident.ReplicaID) []ident.ReplicaID {
	ids = slices.Clone(ids)
	slices.Sort(ids)
	return ids
}

type planner struct {
	img *Image
	p   *Partition
	st  RaftGroupStatus
}

func (pl *planner) voter(id ident.ReplicaID) bool   { return slices.Contains(pl.st.Voters, id) }
func (pl *planner) learner(id ident.ReplicaID) bool { return slices.Contains(pl.st.Learners, id) }

// unwanted reports whether id must leave the group. An id that is newer than img is not
// unwanted.
func (pl *planner) unwanted(id ident.ReplicaID) bool {
	return slices.Contains(pl.p.Removing, id) || pl.img.Retired(pl.p.RaftGroup, id)
}

func (pl *planner) report() Step {
	return Step{Kind: StepReport, Generation: pl.p.Generation, Report: &ReportMembership{
		RaftGroup: pl.p.RaftGroup, Generation: pl.p.Generation, Voters: sorted(pl.st.Voters),
		Learners: sorted(pl.st.Learners),
	}}
}

// mustReport reports whether the metadata still waits for a replacement or removal that the
// configuration already contains.
func (pl *planner) mustReport() bool {
	if pl.p.hasMoved(pl.st.Voters) {
		return true
	}
	for _, r := range pl.p.Replicas {
		if r.hasJoined(pl.st.Voters) && !pl.p.arrives(&r) {
			return true
		}
	}
	return slices.ContainsFunc(pl.p.Removing, func(id ident.ReplicaID) bool { return !pl.voter(id) && !pl.learner(id) })
}

// majorityLost reports whether fewer voters than a quorum are left. Then nothing is
// proposed (correctness rule 21). A replica that is marked lost but answers, because its
// disk came back, counts as left.
func (pl *planner) majorityLost() bool {
	return !availability.MajorityOf(pl.st.Voters, func(id ident.ReplicaID) bool {
		r := pl.p.Replica(id)
		return r == nil || !r.Lost || pl.st.Progress[id].Active
	})
}

// caughtUp reports whether a learner has enough of the log to become a voter.
func (pl *planner) caughtUp(id ident.ReplicaID) bool {
	pr := pl.st.Progress[id]
	return pr.Active && pr.Flaws.Applies() && pr.Match+CatchUpEntries >= pl.st.Commit && pr.Match > 0
}

// promote makes learners that have caught up voters. It does one replacement at a time,
// together with the removal of the old replica. Additional replicas become voters all at
// once, so that the number of voters does not stay even.
func (pl *planner) promote() (Step, bool) {
	var adding []Replica
	allReady := true
	for _, r := range pl.p.Replicas {
		if !r.Joining || r.hasJoined(pl.st.Voters) || pl.p.arrives(&r) {
			continue
		}
		if pl.voter(r.ID) { // it became a voter when it was an additional replica
			s := pl.replacement(r)
			s.Add = nil
			return s, true
		}
		ready := pl.learner(r.ID) && pl.caughtUp(r.ID)
		if r.Replaces == 0 {
			adding = append(adding, r)
			allReady = allReady && ready
			continue
		}
		if ready {
			return pl.replacement(r), true
		}
	}
	if len(adding) == 0 || !allReady {
		return Step{}, false
	}
	return Step{Kind: StepChangeVoters, Add: adding}, true
}

// replacement returns the joint change in which r takes the place of the replica that it
// replaces. If that one has left already, an earlier new replica took its place and was lost
// before this was reported. Then the change removes that one.
func (pl *planner) replacement(r Replica) Step {
	s := Step{Kind: StepChangeVoters, Add: []Replica{r}}
	switch {
	case pl.voter(r.Replaces):
		old := pl.p.Replica(r.Replaces)
		if pl.p.Kind == ident.KindMetadata && old != nil && !old.Lost {
			s.Demote = []ident.ReplicaID{r.Replaces}
		} else {
			s.Remove = []ident.ReplicaID{r.Replaces}
		}
	default:
		for _, id := range sorted(pl.st.Voters) {
			if pl.unwanted(id) {
				s.Remove = []ident.ReplicaID{id}
				break
			}
		}
	}
	return s
}

// addLearner adds a replica that img names and the group does not have yet, or all new replicas of a move. A replica
// whose seat is about to leave gets no successor: its data would be sent for nothing.
func (pl *planner) addLearner() (Step, bool) {
	s := Step{Kind: StepAddLearner}
	for _, r := range pl.arriving() {
		if !pl.voter(r.ID) && !pl.learner(r.ID) {
			s.Add = append(s.Add, r)
		}
	}
	if len(s.Add) > 0 {
		return s, true
	}
	for _, r := range pl.p.Replicas {
		wanted := (r.Joining || r.Learner) && !r.Lost && !pl.p.leaves(&r)
		if wanted && !pl.voter(r.ID) && !pl.learner(r.ID) && !slices.Contains(pl.st.Absent, r.Node) {
			s.Add = []Replica{r}
			return s, true
		}
	}
	return Step{}, false
}

// removeLearner removes a learner that img no longer names. A retired id never returns, so
// this is correct at any time.
func (pl *planner) removeLearner() (Step, bool) {
	for _, id := range sorted(pl.st.Learners) {
		if pl.unwanted(id) {
			return Step{Kind: StepRemoveLearner, Remove: []ident.ReplicaID{id}}, true
		}
	}
	return Step{}, false
}

// removeSeats removes seats in one change: unwanted voters that no new replica will replace are
// removed, and voters that img names as learners become learners.
func (pl *planner) removeSeats() (Step, bool) {
	newcomers := 0 // joining replicas whose place an unwanted voter has
	for _, r := range pl.p.Replicas {
		getsSeat := r.Joining && (r.Replaces != 0 || pl.p.arrives(&r))
		if getsSeat && !pl.voter(r.ID) && !pl.voter(r.Replaces) {
			newcomers++
		}
	}
	s := Step{Kind: StepChangeVoters}
	for _, id := range sorted(pl.st.Voters) {
		r := pl.p.Replica(id)
		switch {
		case r != nil && r.Learner:
			s.Demote = append(s.Demote, id)
		case r == nil && slices.Contains(pl.p.Removing, id) && newcomers > 0:
			newcomers--
		case r == nil && slices.Contains(pl.p.Removing, id):
			s.Remove = append(s.Remove, id)
		}
	}
	gone := len(s.Demote) + len(s.Remove)
	return s, gone > 0 && gone < len(pl.st.Voters)
}
