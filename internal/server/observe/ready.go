package observe

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// Ready implements admin.Readiness. A node is ready when its Image is current, clients are served, and every group here
// has a leader that can be reached. Partitions without a majority do not count: they wait for another node, and this
// one serves the rest. Only the metadata must have a majority. A ready node stays so during a brief election.
func (v *View) Ready() error {
	return v.readiness.paced(func() error {
		err := v.ready(v.wasReady)
		v.wasReady = err == nil
		return err
	})
}

func (v *View) ready(wasReady bool) error {
	// Other degraded nodes stay ready. Without clients from its load balancer, an unreachable one could never recover.
	if v.opt.Host.Fitness(v.opt.Node) == raftgroup.Stalled {
		return errors.New("this node is stalled and sends its clients away: 'chronik health' names the cause")
	}
	short, _ := v.ownShortfalls(v.presence())
	switch starting := v.opt.Starting(); {
	case starting != "" && len(short) > 0 && v.opt.Member.OneWay() == "" && v.opt.Member.TooOld() == "":
		// else the start names the cause, and advice about lost nodes would mislead
		return fmt.Errorf("%s; %s", starting, v.quorumText(short))
	case starting != "":
		return errors.New(starting)
	}
	stopped := groupSet(short)
	if meta := v.opt.Metadata.Image().Meta; meta != nil && stopped[meta.Name()] {
		return errors.New(v.quorumText(short))
	}
	if err := firstError(v.opt.Checks.needs); err != nil {
		return err
	}

	return v.leaderWaits.judge(v.withoutLeaders(stopped), wasReady, time.Now())
}

// leaderWait is a group of this node whose leader does not serve.
type leaderWait struct {
	group  ident.RaftGroupID
	reason string
}

// withoutLeaders returns the groups that wait for a leader, except for the stopped ones. The metadata comes first.
func (v *View) withoutLeaders(stopped map[string]bool) (waits []leaderWait) {
	img := v.opt.Metadata.Image()
	for _, r := range v.opt.Host.Replicas() {
		st := r.Status()
		var reason string
		switch {
		case st.State.Ended() || st.Role == raftgroup.RoleLearner || stopped[st.Name]:
			continue
		case st.LeaderNode == 0:
			reason = st.Name + " has no leader"
		case st.LeaderNode != v.opt.Node && !v.opt.Transport.Connected(st.LeaderNode):
			reason = fmt.Sprintf("%s: leader node %d is unreachable", st.Name, st.LeaderNode)
		case st.LeaderNode == v.opt.Node && !st.Serving:
			reason = st.Name + ": leadership is new"
		default:
			continue
		}

		// A retired replica stays while a loss of writes is noted, and gets no leader again.
		if st.Group == ident.MetaRaftGroup || !img.Retired(st.Group, st.Replica) {
			waits = append(waits, leaderWait{st.Group, reason})
		}
	}
	return waits
}

// electionGrace is how long a group may wait for a leader before its nodes are unready. A handover or an election
// concerns all nodes of a group at once, so without it a load balancer could drop the whole cluster.
const electionGrace = 5 * time.Second

// leaderWaits has the time since which each check of the readiness has found a group without a leader.
type leaderWaits map[ident.RaftGroupID]time.Time

// judge returns the reason of the first group that has waited too long. A node that is not ready yet gets no grace, so
// a rolling restart goes on only when all its groups have leaders.
func (w *leaderWaits) judge(waits []leaderWait, wasReady bool, now time.Time) (err error) {
	before := *w
	*w = leaderWaits{}
	for _, wait := range waits {
		since := cmp.Or(before[wait.group], now)
		(*w)[wait.group] = since

		switch {
		case err != nil || (wasReady && now.Sub(since) < electionGrace):
		case wait.group == ident.MetaRaftGroup:
			err = errors.New(wait.reason)
		default:
			err = &api.PartitionNotReadyError{Reason: wait.reason}
		}
	}
	return err
}

// Warnings implements admin.Readiness. A node stays ready with a full disk, and with partitions that lack a majority.
// It still serves clients, and load balancers and Kubernetes cut off a node that is not ready.
func (v *View) Warnings() []string { return v.warnings.paced(v.findWarnings) }

func (v *View) findWarnings() (warnings []string) {
	if d := v.opt.Disk.Report(); d.State != api.DiskOK {
		warnings = append(warnings, d.Problem)
	}
	warnings = v.opt.Checks.appendWarnings(warnings)
	if b := v.backfill(); b != nil {
		warnings = append(warnings, backfillWarning(b))
	}
	if short, _ := v.ownShortfalls(v.presence()); len(short) > 0 {
		warnings = append(warnings, v.quorumText(short))
	}
	return warnings
}
