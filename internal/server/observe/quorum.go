package observe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/task"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/membership"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// presence is the cluster as this node sees it. It does not know the links between other nodes, so a node that it does
// not reach counts as down. Package health combines the views of all nodes.
type presence struct {
	// nodes has this node, and those that it is connected with.
	nodes map[ident.NodeID]presentNode
	model availability.Cluster
}

type presentNode struct {
	directory ident.DirectoryID
	stalled   bool
}

func presenceOf(nodes map[ident.NodeID]presentNode) presence {
	var all []availability.Node
	for id, n := range nodes {
		condition := availability.Healthy
		if n.stalled {
			condition = availability.Stalled
		}
		all = append(all, availability.Node{ID: id, Condition: condition})
	}
	return presence{nodes, availability.New(all)}
}

func (v *View) presence() presence {
	stalled := func(node ident.NodeID) bool { return v.opt.Degradation(node).Stalled() }
	nodes := map[ident.NodeID]presentNode{v.opt.Node: {v.opt.DataDir.ID(), stalled(v.opt.Node)}}
	for _, p := range v.opt.Transport.Peers() {
		if p.Up {
			nodes[p.Node] = presentNode{p.Info.DirectoryID, stalled(p.Node)}
		}
	}
	return presenceOf(nodes)
}

// stateOf returns why a voter does not take part, "" if it does. Another data directory is another disk, and the voter
// cannot come back with it.
func (at presence) stateOf(m raftgroup.Member) string {
	switch n, connected := at.nodes[m.Node]; {
	case !connected:
		return api.VoterUnreachable
	case n.directory != m.DirectoryID:
		return api.VoterReplaced
	case n.stalled:
		return api.VoterStalled
	}
	return ""
}

// shortfallOf returns the voters that a group lacks for a majority, nil if it has one. The caller adds the group's
// name. unsure is the replica here if it is unsure, and otherwise 0.
func shortfallOf(members []raftgroup.Member, at presence, unsure ident.ReplicaID) *api.MissingQuorum {
	// An unsure voter counts only together with all others.
	stateOf := at.stateOf
	if unsure != 0 && slices.ContainsFunc(members, func(m raftgroup.Member) bool { return at.stateOf(m) != "" }) {
		stateOf = func(m raftgroup.Member) string {
			if m.Replica == unsure {
				return api.VoterUnsure
			}
			return at.stateOf(m)
		}
	}

	voters, replaced, unsureVoters := make([]availability.Voter, 0, 8), 0, 0
	for _, m := range members {
		voter := availability.Voter{Node: m.Node}
		switch stateOf(m) {
		case api.VoterReplaced:
			voter.Condition = availability.Down
			replaced++
		case api.VoterUnsure:
			voter.Condition = availability.Down
			unsureVoters++
		}
		voters = append(voters, voter)
	}
	if len(voters) == 0 || at.model.HasQuorum(voters, availability.Full) {
		return nil
	}

	f := &api.MissingQuorum{
		Voters: len(voters), Missing: []api.MissingVoter{},
		Lost: replaced > 0 && len(voters)-replaced-unsureVoters < availability.Majority(len(voters)),
	}
	for _, m := range members {
		state := stateOf(m)
		if state == "" {
			f.Present++
			continue
		}
		missing := api.MissingVoter{
			ReplicaID: uint64(m.Replica), Node: int32(m.Node), DirectoryID: m.DirectoryID.String(), State: state,
		}
		if state == api.VoterReplaced {
			missing.CurrentDirectoryID = at.nodes[m.Node].directory.String()
		}
		f.Missing = append(f.Missing, missing)
	}
	return f
}

// peers returns the state of the connections to the other nodes.
func (v *View) peers() (all []api.Peer) {
	for _, p := range v.opt.Transport.Peers() {
		all = append(all, api.Peer{
			Node: int32(p.Node), Connected: p.Up, Silent: p.Up && v.opt.Host.Silent(p.Node), Error: p.LastError,
			OtherCluster: membership.IsOtherCluster(p), LostSince: lostSince(p),
		})
	}
	return all
}

func lostSince(p transport.PeerStatus) (since api.Onset) {
	if !p.Up {
		since = api.OnsetAt(p.DownSince)
		since.OrEarlier = !p.WasUp
	}
	return since
}

// missingQuorums lists the groups without a majority as this node sees them. For groups with a replica here, it uses
// their logs, for the others the Image.
func (v *View) missingQuorums() []api.MissingQuorum {
	at := v.presence()
	out, here := v.ownShortfalls(at)
	var voters []raftgroup.Member
	for p := range v.opt.Metadata.Image().RaftGroups() { // ascending, like here
		for len(here) > 0 && here[0] < p.RaftGroup {
			here = here[1:]
		}
		if len(here) > 0 && here[0] == p.RaftGroup {
			continue
		}
		voters = voters[:0]
		for _, r := range p.Replicas {
			if r.Voter() {
				voters = append(voters, raftgroup.Member{Replica: r.ID, Node: r.Node, DirectoryID: r.DirectoryID})
			}
		}
		if f := shortfallOf(voters, at, 0); f != nil {
			f.RaftGroup = p.Name()
			out = append(out, *f)
		}
	}
	return out
}

// ownShortfalls lists the groups here that have no majority, and all groups here in ascending order.
func (v *View) ownShortfalls(at presence) (out []api.MissingQuorum, here []ident.RaftGroupID) {
	out = []api.MissingQuorum{} // not nil, so that JSON has an empty list
	var voters []raftgroup.Member
	for _, r := range v.opt.Host.Replicas() {
		st := r.Status()
		if n := len(here); st.State.Ended() || (n > 0 && here[n-1] == st.Group) {
			continue
		}
		if st.Flaws.Any(replicastate.ApplyWaits) && st.LeaderNode != 0 {
			continue // its members may be outdated
		}
		voters = voters[:0]
		for _, m := range st.Members {
			if !m.Learner {
				voters = append(voters, m)
			}
		}
		if len(voters) == 0 {
			continue // it joins, and does not know its members yet
		}
		here = append(here, st.Group)
		var unsure ident.ReplicaID
		if st.Unsure && st.LeaderNode == 0 {
			unsure = st.Replica
		}
		if f := shortfallOf(voters, at, unsure); f != nil {
			f.RaftGroup = st.Name
			out = append(out, *f)
		}
	}
	return out, here
}

// unsureReplicas returns the ids of the unsure replicas here.
func (v *View) unsureReplicas() (ids []uint64) {
	for _, r := range v.opt.Host.Replicas() {
		if r.IsUnsure() {
			ids = append(ids, uint64(r.ID()))
		}
	}
	return ids
}

// shortfallText returns one line with the groups and the nodes that they miss.
func shortfallText(fs []api.MissingQuorum, names int) string {
	var groups []string
	why := map[int32]string{}
	var nodes []int32
	for i := range fs {
		groups = append(groups, fs[i].RaftGroup)
		for _, m := range fs[i].Missing {
			if why[m.Node] == "" {
				nodes = append(nodes, m.Node)
			}
			switch {
			case m.State == api.VoterReplaced:
				why[m.Node] = fmt.Sprintf("node %d is back with another disk (directory id %.8s, it was %.8s)", m.Node,
					m.CurrentDirectoryID, m.DirectoryID)
			case why[m.Node] != "":
			case m.State == api.VoterUnsure:
				why[m.Node] = fmt.Sprintf("node %d has lost the end of its Raft log", m.Node)
			case m.State == api.VoterStalled:
				why[m.Node] = fmt.Sprintf("node %d has stalled", m.Node)
			default:
				why[m.Node] = fmt.Sprintf("node %d is unreachable", m.Node)
			}
		}
	}
	more := ""
	if n := len(groups) - names; n > 0 {
		groups, more = groups[:names], fmt.Sprintf(" and %d more", n)
	}
	slices.Sort(nodes)
	reasons := make([]string, len(nodes))
	for i, n := range nodes {
		reasons[i] = why[n]
	}
	return fmt.Sprintf("without a majority: %s%s: %s", strings.Join(groups, ", "), more, strings.Join(reasons, ", "))
}

// adviceOn returns the advice for the operator. If peers are too old, refuse this node or cannot connect to it, that is
// the likely cause, and advice about lost disks would be dangerous.
func (v *View) adviceOn(fs []api.MissingQuorum) string {
	if text := cmp.Or(v.opt.Member.TooOld(), v.opt.Member.RefusedAsCopy()); text != "" {
		return text
	}
	switch text := v.opt.Member.OneWay(); {
	case text != "" && v.opt.Member.AwaitsName():
		return text
	case text != "":
		return text + ": correct the address"
	}
	if text := v.refusedText(); text != "" {
		return text
	}
	stalled := func(m api.MissingVoter) bool { return m.State == api.VoterStalled }
	if slices.ContainsFunc(fs, func(f api.MissingQuorum) bool { return slices.ContainsFunc(f.Missing, stalled) }) {
		return "'chronik health' names the cause of the stall; wipe no node"
	}
	return api.MissingQuorumHint(fs)
}

// quorumText describes groups that have no majority, with the reasons and advice.
func (v *View) quorumText(fs []api.MissingQuorum) string {
	return shortfallText(fs, 10) + "; " + v.adviceOn(fs)
}

// groupSet returns the names of the groups as a set.
func groupSet(fs []api.MissingQuorum) map[string]bool {
	names := make(map[string]bool, len(fs))
	for i := range fs {
		names[fs[i].RaftGroup] = true
	}
	return names
}

const (
	quorumEvery = time.Second
	// While the connections stay, the checks take one part in quorumShare of the time. One comes after maxQuorumPause.
	quorumShare    = 1000
	maxQuorumPause = time.Minute
	// quorumNames bounds the number of groups in one log line.
	quorumNames = 100
)

// watchQuorum logs which groups have no majority, once for each change. A state must last for two checks, because
// nodes come and go at a start.
func (v *View) watchQuorum(ctx context.Context) {
	var w quorumWatch
	var connected map[ident.NodeID]presentNode
	var due time.Time
	for task.Sleep(ctx, quorumEvery) { // after a freeze, two ticks of a ticker can follow each other at once
		if v.opt.Starting() != "" && v.opt.Member.AwaitsName() {
			continue // the peers run, and probably have their majority. The start logs what it waits for
		}
		began, now := time.Now(), v.presence().nodes
		if maps.Equal(now, connected) && began.Before(due) && w.seen == w.said {
			continue
		}
		connected = now
		fs := v.missingQuorums()
		text := ""
		if len(fs) > 0 {
			text = shortfallText(fs, quorumNames)
		}
		due = began.Add(min(quorumShare*time.Since(began), maxQuorumPause))
		switch w.look(text) {
		case quorumNothing:
		case quorumShort:
			v.opt.Log.Error("Raft groups are unavailable "+text, "groups", len(fs), "hint", v.adviceOn(fs))
		case quorumBack:
			v.opt.Log.Info("every Raft group has a majority again")
		}
	}
}

// quorumWatch decides which states are logged.
type quorumWatch struct{ said, seen string }

type quorumChange uint8

const (
	quorumNothing quorumChange = iota
	quorumShort
	quorumBack
)

func (w *quorumWatch) look(text string) quorumChange {
	seen := w.seen
	w.seen = text
	switch {
	case text != seen || text == w.said:
		return quorumNothing
	case text == "":
		w.said = ""
		return quorumBack
	}
	w.said = text
	return quorumShort
}

// refusedCertificates returns why this node is not connected with others, if certificates are the reason.
func (v *View) refusedCertificates() []api.RefusedCertificate {
	var all []api.RefusedCertificate
	for _, p := range v.opt.Transport.Peers() {
		switch c := p.Certificate; {
		case c == nil || p.Up:
		case c.ByPeer:
			all = append(all, api.RefusedCertificate{Node: int32(v.opt.Node), By: int32(p.Node), Reason: c.Reason})
		default:
			all = append(all, api.RefusedCertificate{Node: int32(p.Node), By: int32(v.opt.Node), Reason: c.Reason})
		}
	}
	return all
}

// refusedText explains with advice that certificates are the reason why other nodes are missing; "" if they are not.
// These nodes run, so the usual advice about nodes that are away would be wrong.
func (v *View) refusedText() string {
	text, advice := api.RefusedText(v.refusedCertificates())
	if text == "" {
		return ""
	}
	return text + "; " + advice
}
