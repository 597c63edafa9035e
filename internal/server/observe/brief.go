package observe

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/health"
)

// methodBrief asks a node for its brief. It serves clusters in which some nodes are of release 0.6.1 or older. These
// may send 8 bytes with the request, which allow a shorter answer and can be ignored.
var methodBrief = peers.Method[[]byte, brief]{Name: "admin.brief", Timeout: maxPatience}

// brief is the older form of a report. Its State has all but the ordinary replicas.
type brief struct {
	report
	// Ordinary has ordinaryFields numbers for each ordinary replica: its id, its term and its applied index; then 1,
	// the first offset, the high watermark and the size if it leads, and otherwise zeros.
	Ordinary []uint64 `json:"ordinary"`
	// Remote has the remote bytes of the ordinary replicas that lead and have some, by their ids.
	Remote map[uint64]int64 `json:"cold,omitempty"`
}

const ordinaryFields = 7

func (v *View) serveBrief(context.Context, []byte) (brief, error) {
	b := brief{report: v.reportHead(), Ordinary: []uint64{}, Remote: map[uint64]int64{}}
	moving := map[string]bool{}
	for p := range v.opt.Metadata.Image().RaftGroups() {
		if p.Move != nil {
			moving[p.Name()] = true
		}
	}
	rs := &b.State.Replicas
	v.eachRow(true, func(r *api.Replica, retired bool) {
		switch {
		case retired:
			rs.Retired = append(rs.Retired, *r)
		case !isOrdinary(r) || moving[r.RaftGroup]:
			rs.Replicas = append(rs.Replicas, *r)
		case r.Role == "leader":
			b.Ordinary = append(b.Ordinary, r.ReplicaID, r.Term, r.AppliedIndex, 1, uint64(r.LogStartOffset),
				uint64(r.HighWatermark), uint64(r.SizeBytes))
			if r.Tier != nil {
				b.Remote[r.ReplicaID] = r.Tier.RemoteBytes
			}
		default:
			b.Ordinary = append(b.Ordinary, r.ReplicaID, r.Term, r.AppliedIndex, 0, 0, 0, 0)
		}
	})
	return b, nil
}

// manyEntries is the lag from which package health reports a replica.
const manyEntries = 1000

// isOrdinary reports whether an older node needs no details of a replica.
func isOrdinary(r *api.Replica) bool {
	votes := r.Role == "leader" || r.Role == "follower"
	if r.State != "running" || !votes || r.Transfer != nil {
		return false
	}
	if r.Reason != "" || health.NeedsDetails(r) {
		return false
	}
	return !slices.ContainsFunc(r.Followers, func(f api.Follower) bool {
		return f.Alive && (f.LagEntries >= manyEntries || f.Late)
	})
}

// askBrief asks a node of an older release for its report.
func (v *View) askBrief(ctx context.Context, node ident.NodeID) (*report, error) {
	b, err := methodBrief.Ask(ctx, v.opt.Self, node, nil)
	if errors.Is(err, peers.ErrOldRelease) {
		var st api.State
		st, err = v.askState(ctx, int32(node))
		b.State = state(st)
	}
	if err != nil {
		return nil, err
	}
	partitions := map[uint64]*metadata.Partition{}
	for p, r := range v.opt.Metadata.Image().PartitionsOn(node) {
		partitions[uint64(r.ID)] = p
	}
	return b.complete(partitions)
}

// complete makes a report of the brief. partitions has the partition of each replica id.
func (b *brief) complete(partitions map[uint64]*metadata.Partition) (*report, error) {
	if len(b.Ordinary)%ordinaryFields != 0 {
		return nil, fmt.Errorf("%d numbers about replicas, want a multiple of %d", len(b.Ordinary), ordinaryFields)
	}
	b.figures = health.FiguresOf(b.State.Replicas.Replicas)
	for f := range slices.Chunk(b.Ordinary, ordinaryFields) {
		p := partitions[f[0]]
		if p == nil {
			continue // the metadata here is older or newer
		}
		row := api.Replica{
			Topic: p.Topic, ReplicaID: f[0], Role: "follower", State: "running", Term: f[1], AppliedIndex: f[2],
			LastIndex: f[2], LogStartOffset: int64(f[4]), HighWatermark: int64(f[5]), LastStableOffset: int64(f[5]),
			SizeBytes: int64(f[6]), Tier: &api.ReplicaTier{RemoteBytes: b.Remote[f[0]]},
		}
		if f[3] == 1 {
			row.Role = "leader"
			row.RaftGroup = p.Name()
		}
		b.figures.Add(&row)
	}
	return &b.report, nil
}
