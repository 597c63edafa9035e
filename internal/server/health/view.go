package health

import (
	"cmp"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cluster/availability"
)

// Answer is the answer of one node.
type Answer struct {
	// State is nil if the node did not answer.
	State *api.State
	// Figures are those of all replicas. State then needs only the replicas for which NeedsDetails holds. If Figures is
	// nil, State has all replicas.
	Figures *Figures
	// Newer is set if the node knows of replicas that the metadata of the View lacks.
	Newer bool
	// Err is the reason if State is nil.
	Err error
}

// View is the state of a cluster as its nodes report it. 'chronik status --json' prints it.
type View struct {
	Cluster  *api.Cluster  `json:"cluster"`
	Replicas []api.Replica `json:"replicas"`
	// as seen by the receiving node; by the sending node if the receiver does not answer
	Transfers []api.Transfer `json:"transfers"`
	Missing   []int32        `json:"unreachable_nodes"`
	// WithoutQuorum has the Raft groups without a majority.
	WithoutQuorum []api.MissingQuorum `json:"without_quorum"`
	// Moves are the changes of replicas that have not ended.
	Moves api.Moves `json:"moves"`
	// HangingTransactions are transactions that should have ended.
	HangingTransactions []api.Transaction `json:"hanging_transactions"`
	api.Health

	groups         []*api.Partition        // all Raft groups, the internal ones first
	incomplete     []*api.Partition        // those with an incomplete replica
	witnesses      map[uint64]bool         // by replica id
	rows           map[uint64]*Row         // by replica id
	progress       map[uint64]api.Progress // of the learners, and of the voters that lack entries
	led            map[string]leadership   // by Raft group
	leaders        map[string]*api.Replica // the leaders among Replicas, by Raft group
	missingQuorums map[string]int          // index in WithoutQuorum by Raft group
	keyless        []int32                 // the nodes that lack the keys of an OAuth issuer
	unsure         map[uint64]bool         // by replica id
	losses         []api.Problem           // as the nodes report them
	founders       map[int32][]int32       // by node, if its settings are known
	links          links
	model          availability.Cluster
}

// Look combines the answers. answers[i] is that of cl.Nodes[i].
func Look(cl *api.Cluster, answers []Answer) *View {
	v := &View{
		Cluster: cl, Transfers: []api.Transfer{}, Missing: []int32{}, WithoutQuorum: []api.MissingQuorum{},
		HangingTransactions: []api.Transaction{}, missingQuorums: map[string]int{},
	}
	answers = slices.Clone(answers)
	rows := 0
	for i, a := range answers {
		if a.State == nil {
			continue
		}
		if n := &cl.Nodes[i]; !n.Alive { // the source of the metadata hears nothing from it
			n.Degradation = cmp.Or(a.State.Replicas.Degradation, n.Degradation)
		}
		rows += len(a.State.Replicas.Replicas)
		if a.Figures == nil {
			answers[i].Figures = FiguresOf(a.State.Replicas.Replicas)
		}
	}
	v.groups = groupsOf(cl)
	for _, p := range v.groups {
		if backfills(p) {
			v.incomplete = append(v.incomplete, p)
		}
	}
	v.witnesses = witnessIDs(v.groups)
	v.addFigures(answers)
	v.addLosses(answers)
	v.addFounders(answers)
	v.Replicas = make([]api.Replica, 0, rows)
	for i, n := range cl.Nodes {
		st := answers[i].State
		if st == nil {
			v.Missing = append(v.Missing, n.ID)
			continue
		}
		if st.Replicas.LacksOAuthKeys && st.Replicas.Starting == "" {
			v.keyless = append(v.keyless, n.ID)
		}
		first := len(v.Replicas)
		v.Replicas = append(v.Replicas, st.Replicas.Replicas...)
		for j := first; j < len(v.Replicas); j++ {
			v.Replicas[j].Node = n.ID
		}
		v.HangingTransactions = append(v.HangingTransactions, st.Replicas.HangingTransactions...)
	}
	v.links = linksOf(cl.Nodes, answers)
	v.Nodes = v.nodes(answers)
	v.BrokenLinks = v.brokenLinks(answers)
	v.buildModel()
	v.addMissingQuorums(answers)
	for _, a := range answers {
		if a.State == nil {
			continue
		}
		for _, t := range a.State.Transfers {
			// A source keeps its transfer to a dead node for a while.
			if t.Direction == "in" || (slices.Contains(v.Missing, t.Target) && !v.isDown(t.Target)) {
				v.Transfers = append(v.Transfers, t)
			}
		}
	}
	v.addProgress()
	v.leaders = v.detailedLeaders()
	v.Moves = v.moves()
	v.markDrained()
	judge(v, answers)
	return v
}

// groupsOf returns all Raft groups of the metadata.
func groupsOf(cl *api.Cluster) (all []*api.Partition) {
	for i := range cl.Internal {
		all = append(all, &cl.Internal[i])
	}
	for _, t := range cl.Topics {
		for i := range t.Partitions {
			all = append(all, &t.Partitions[i])
		}
	}
	return all
}

// detailedLeaders returns the present leaders among Replicas.
func (v *View) detailedLeaders() map[string]*api.Replica {
	leaders := map[string]*api.Replica{}
	for i := range v.Replicas {
		if r := &v.Replicas[i]; r.Role == "leader" && v.led[r.RaftGroup].node == r.Node {
			leaders[r.RaftGroup] = r
		}
	}
	return leaders
}

// addProgress adds to each replica its progress as reported by the leader. It also adds the replicas of nodes that do
// not answer, as their leaders report them.
func (v *View) addProgress() {
	at := make(map[uint64]int, len(v.Replicas))
	for i := range v.Replicas {
		at[v.Replicas[i].ReplicaID] = i
	}
	for _, l := range v.detailedLeaders() {
		for _, f := range l.Followers {
			if i, ok := at[f.ReplicaID]; ok {
				v.Replicas[i].Progress = new(progressNow(l.LastIndex, v.Replicas[i].AppliedIndex, f.Progress))
				continue
			}
			if !slices.Contains(v.Missing, f.Node) {
				continue // the replica is being created or removed
			}
			role := "follower"
			if f.Learner {
				role = "learner"
			}
			v.Replicas = append(v.Replicas, api.Replica{
				Node: f.Node, Topic: l.Topic, Partition: l.Partition, RaftGroup: l.RaftGroup, ReplicaID: f.ReplicaID,
				Role: role, LeaderNode: l.Node, State: stateUnreachable, Progress: &f.Progress,
				Witness: v.witnesses[f.ReplicaID],
			})
		}
	}
}

// progressNow returns the progress of a follower. The leader's figures may be a moment old. Entries that the follower
// has applied since then do not count as lag.
func progressNow(last, applied uint64, p api.Progress) api.Progress {
	lag := last - min(last, applied)
	if lag < p.LagEntries {
		p.LagBytes = int64(float64(p.LagBytes) * float64(lag) / float64(p.LagEntries))
		p.LagEntries = lag
		p.MatchIndex = max(p.MatchIndex, applied)
	}
	return p
}
