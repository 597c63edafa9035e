package link

import (
	"context"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// MethodReport asks a node for its part of a mirror.
var MethodReport = peers.Method[ReportRequest, Report]{Name: "mirror.report", Timeout: ReportTimeout}

// ReportRequest says what a report must have.
type ReportRequest struct {
	Mirror string `json:"mirror"`
	// Whole asks for the consumer groups and the manager's part, too.
	Whole bool `json:"whole,omitempty"`
	// Confirm asks only for the partitions with a rollback, and only if their followers confirm the leader.
	Confirm bool `json:"confirm,omitempty"`
}

// ReportTimeout is the time that another node has for its report.
const ReportTimeout = 2 * time.Second

// Report is a node's part of a mirror.
type Report struct {
	Partitions     []PartitionReport `json:"partitions,omitempty"`
	Groups         []api.MirrorGroup `json:"groups,omitempty"`
	Manager        *ManagerReport    `json:"manager,omitempty"`
	Problems       []string          `json:"problems,omitempty"`
	BytesPerSecond float64           `json:"bytes_per_second"`
	// Held has the reason why the source's offsets have not followed for some time.
	Held []string `json:"held,omitempty"`
	// Forwards has those of the problems that concern forwarded writes.
	Forwards []string `json:"forwards,omitempty"`
	// Findings are the faults that the node knows. Other nodes get them in the fields above.
	Findings Findings `json:"-"`
}

// Add notes a finding. One that hinders a step is a problem of the mirror's status, too.
func (r *Report) Add(f Finding) {
	r.Findings = append(r.Findings, f)
	if f.Step != "" {
		r.Problems = append(r.Problems, f.Text)
	}
	if f.Step == api.StepForward {
		r.Forwards = append(r.Forwards, f.Text)
	}
}

// PartitionReport is a partition as its leader sees it.
type PartitionReport struct {
	RaftGroup ident.RaftGroupID `json:"group"`
	Term      int32             `json:"term"`
	// MayDiffer: the source's partition of this name may be another one than that which is copied.
	MayDiffer bool `json:"unsure,omitempty"`
	// Removed: some of the records after the cutover are gone.
	Removed bool `json:"removed,omitempty"`
	// Checked is the topic's revision at which the rollback has looked at the source's log. Drained is that at which
	// the partition was closed, if the source has all its records.
	Checked ident.Index `json:"checked,omitempty"`
	Drained ident.Index `json:"drained,omitempty"`
	// Stable is the last stable offset.
	Stable int64 `json:"stable"`
	api.MirrorPartition
}

// ManagerReport is the part of a report that only the manager has.
type ManagerReport struct {
	Software string             `json:"software,omitempty"`
	Problem  string             `json:"problem,omitempty"`
	Skipped  []api.SkippedTopic `json:"skipped,omitempty"`
	// SourceEnds has the source's ends of the topics with late writes. Closing has the errors of topics that stay open.
	SourceEnds map[string][]int64 `json:"source_ends,omitempty"`
	Closing    map[string]string  `json:"closing,omitempty"`
	// Notes has further problems of topics that have cut over. Hidden has patterns of consumer groups.
	Notes  map[string]string `json:"notes,omitempty"`
	Hidden []string          `json:"hidden,omitempty"`
}

// Reports has the reports of all nodes that have answered.
type Reports struct {
	All     []Report
	ByGroup map[ident.RaftGroupID]*PartitionReport
}

// Gather asks all nodes for their reports.
func (o *Options) Gather(ctx context.Context, mirror string, whole bool) Reports {
	return o.GatherFor(ctx, ReportRequest{Mirror: mirror, Whole: whole})
}

// GatherFor is Gather for any request.
func (o *Options) GatherFor(ctx context.Context, req ReportRequest) Reports {
	got := Reports{ByGroup: map[ident.RaftGroupID]*PartitionReport{}}
	for _, reply := range MethodReport.AskAll(ctx, o.Self, req) {
		r := reply.Answer // the partitions of a node that does not answer count as without a leader
		got.All = append(got.All, r)
		for i := range r.Partitions {
			if p, old := &r.Partitions[i], got.ByGroup[r.Partitions[i].RaftGroup]; old == nil || old.Term < p.Term {
				got.ByGroup[p.RaftGroup] = p
			}
		}
	}
	return got
}

// Partitions returns the partitions of a topic that the mirror has created.
func (r *Reports) Partitions(t *metadata.Topic) (all []api.MirrorPartition) {
	for i, mp := range t.Partitions {
		if mp.FirstTerm == 0 {
			break // it was added after the cutover
		}
		p := api.MirrorPartition{
			Partition: mp.Partition, SourceStart: -1, SourceEnd: -1, HeardSeconds: -1, Writer: -1,
		}
		if got := r.ByGroup[mp.RaftGroup]; got != nil {
			p = got.MirrorPartition
		} else if t.Mirroring.Live() {
			p.Problem = "it has no leader here"
		}
		if i < len(t.Mirroring.Ends) {
			p.End, p.CutOver = t.Mirroring.Ends[i], true
		}
		all = append(all, p)
	}
	return all
}
