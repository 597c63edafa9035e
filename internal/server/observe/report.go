package observe

import (
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/health"
)

// methodReport asks a node for its encoded report.
var methodReport = peers.Method[struct{}, []byte]{Name: "admin.report", Timeout: maxPatience}

// methodRelayedReport asks a node for the encoded report of another one.
var methodRelayedReport = peers.Method[ident.NodeID, []byte]{Name: "admin.relayed_report", Timeout: maxPatience}

// report is the state of a node for a verdict. It takes a few bytes for each replica, also if all of them lag, receive
// a snapshot or have no leader.
type report struct {
	// State has only the replicas for which health.NeedsDetails holds. figures has all.
	State   state `json:"state"`
	figures *health.Figures
	Lag     []api.GroupLag `json:"lag"`
	// LastUpload is the Unix time of the last success of the object store; 0: there was none.
	LastUpload int64 `json:"last_upload"`
	// NextReplica is that of the node's Image.
	NextReplica ident.ReplicaID `json:"next_replica,omitempty"`
	// Missing has the incomplete replicas that lack the most.
	Missing []missingOfReplica `json:"missing,omitempty"`
	Sending sending            `json:"sending,omitzero"`
	// Codes has those of each reason by the number of its condition.
	Codes map[int][]string `json:"codes,omitempty"`
	// took is the time that this node needed for its own report.
	took time.Duration
}

// reportHead returns a report without replicas.
func (v *View) reportHead() report {
	return report{
		State: state{Replicas: v.replicasHead(), Transfers: v.Transfers()}, Lag: v.opt.Lag.Worst(),
		LastUpload: v.opt.Backup.LastSuccess(), NextReplica: v.opt.Metadata.Image().NextReplica, Sending: v.sending(),
	}
}

func (v *View) ownReport() *report {
	return v.reports.paced(func() *report {
		began := time.Now()
		r := v.reportHead()
		n := len(v.opt.Host.Replicas())
		r.figures = &health.Figures{Rows: make([]health.Row, 0, n), Leaders: make([]health.Leader, 0, n/2)}
		followers := v.opt.Remote != nil // a verdict needs only their troubles with remote segments
		v.eachRow(followers, func(row *api.Replica, retired bool) {
			if retired {
				return
			}
			r.figures.Add(row)
			if row.MissingBytes > 0 {
				r.Missing = append(r.Missing, missingOfReplica{row.ReplicaID, row.MissingBytes})
			}
			if health.NeedsDetails(row) {
				r.State.Replicas.Replicas = append(r.State.Replicas.Replicas, *row)
			}
		})
		r.Missing = largest(r.Missing, func(m missingOfReplica) int64 { return m.Bytes })
		r.took = time.Since(began)
		return &r
	})
}

// A node has stateTimeout for its report. It has patienceEach more for each partition of the cluster, and lateFactor
// times the lateness of this node, up to maxPatience. The wait ends sooner if the connection does.
const (
	patienceEach = time.Millisecond
	lateFactor   = 8
	maxPatience  = 20 * time.Second
)

func (v *View) patience() time.Duration {
	more := time.Duration(partitionsOf(v.opt.Metadata.Image()))*patienceEach + lateFactor*v.opt.Host.Recovery().Late
	return min(stateTimeout+more, maxPatience)
}

var errSlow = hint.With(errors.New("it does not answer in time"),
	"it may be short of CPU: see docs/operate/runbooks.md#the-cluster-is-overloaded")

// askReport asks a node for its report.
func (v *View) askReport(ctx context.Context, node ident.NodeID) (*report, error) {
	if node == v.opt.Node {
		return v.ownReport(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, v.patience())
	defer cancel()
	b, err := methodReport.Ask(ctx, v.opt.Self, node, struct{}{})
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, errSlow
	case err != nil:
		return nil, err
	}
	return decodeReport(b)
}

// askReports asks nodes at the same time.
func (v *View) askReports(ctx context.Context, nodes []ident.NodeID) []peers.Reply[*report] {
	return task.Map(nodes, func(node ident.NodeID) peers.Reply[*report] {
		r, err := v.askReport(ctx, node)
		return peers.Reply[*report]{Node: node, Answer: r, Err: err}
	})
}

// relayReports asks again for the reports of nodes that are not connected with this one, through a node that reaches
// them. So both ends of a broken link get the verdict of the others. A dead node costs no further request.
func (v *View) relayReports(ctx context.Context, replies []peers.Reply[*report]) []peers.Reply[*report] {
	ctx, cancel := context.WithTimeout(ctx, v.patience())
	defer cancel()
	return task.Map(replies, func(missing peers.Reply[*report]) peers.Reply[*report] {
		if !errors.Is(missing.Err, peers.ErrNotConnected) {
			return missing
		}
		isWanted := func(p api.Peer) bool { return p.Node == int32(missing.Node) && p.Connected && !p.Silent }
		via := slices.IndexFunc(replies, func(r peers.Reply[*report]) bool {
			return r.Err == nil && slices.ContainsFunc(r.Answer.State.Replicas.Peers, isWanted)
		})
		if via < 0 {
			return missing
		}

		b, err := methodRelayedReport.Ask(ctx, v.opt.Self, replies[via].Node, missing.Node)
		if err != nil {
			return missing
		}
		r, err := decodeReport(b)
		return peers.Reply[*report]{Node: missing.Node, Answer: r, Err: err}
	})
}

// askLeaders returns the leaders on some nodes, by the names of their groups.
func (v *View) askLeaders(ctx context.Context, nodes []ident.NodeID) map[string]*health.Leader {
	return leadersIn(v.askReports(ctx, nodes))
}

func leadersIn(replies []peers.Reply[*report]) map[string]*health.Leader {
	all := map[string]*health.Leader{}
	for _, r := range replies {
		if r.Err != nil {
			continue
		}
		for i := range r.Answer.figures.Leaders {
			l := &r.Answer.figures.Leaders[i]
			if was := all[l.RaftGroup]; was == nil || l.Term > was.Term { // a former leader may not know the next one
				all[l.RaftGroup] = l
			}
		}
	}
	return all
}

// partitionsOf returns the number of partitions of all topics.
func partitionsOf(img *metadata.Image) (n int) {
	for t := range img.Topics() {
		n += len(t.Partitions)
	}
	return n
}
