package observe

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/client/adminapi"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/server/health"
)

// Sizes implements admin.Storage.
func (v *View) Sizes(ctx context.Context) api.PartitionSizes {
	sizes := api.PartitionSizes{}
	for group, l := range v.askLeaders(ctx, v.opt.Nodes()) {
		sizes[group] = api.PartitionSize{
			Start: l.Start, End: l.End, Stable: l.Stable, Bytes: l.SizeBytes, RemoteBytes: l.RemoteBytes,
		}
	}
	return sizes
}

// Status implements admin.Health.
func (v *View) Status(allGroups bool) api.Status {
	s := v.look()
	out := api.Status{Cluster: *s.Cluster, Health: s.Health, Transfers: s.Transfers, Compacting: []api.Replica{}}
	out.Cluster.Topics = []api.Topic{}
	for _, t := range s.Cluster.Topics {
		out.Cluster.OmittedPartitions += len(t.Partitions)
	}
	for i := range s.Replicas {
		if health.Compacts(&s.Replicas[i]) {
			out.Compacting = append(out.Compacting, s.Replicas[i])
		}
	}
	if !allGroups {
		out.Health.Problems = []api.Problem{}
		for _, p := range s.Problems {
			out.Health.Problems = append(out.Health.Problems, shorten(p).Problem)
		}
	}
	return out
}

func shorten(p api.Problem) api.ShortProblem {
	short := api.ShortProblem{Problem: p, RaftGroupCount: len(p.RaftGroups)}
	short.RaftGroups = slices.Clone(p.RaftGroups[:min(len(p.RaftGroups), maxShownGroups)])
	return short
}

// maxOverviewAge is the longest time for which an overview is used again.
const maxOverviewAge = 3 * time.Second

// lastOverview is the last overview. It is used again for 300 times as long as this node worked on it, so that
// open web consoles, however many, take little of the node's time. A healthy one ends at once when the metadata changes
// or a node goes.
type lastOverview struct {
	it    adminapi.Overview
	until time.Time
	index ident.Index
}

// Overview implements admin.Health.
func (v *View) Overview(context.Context) adminapi.Overview {
	img := v.opt.Metadata.Image()
	if last := v.overview.Load(); last != nil && time.Now().Before(last.until) {
		if !last.it.Healthy || (last.index == img.Index && len(v.opt.Absent(img)) == 0) {
			return last.it
		}
	}
	s := v.look()
	topics := health.AffectedTopics(s.Problems)
	o := adminapi.Overview{
		Triage: health.Triage(&s.Health), Overview: v.overviewOf(s), Backfills: s.backfills(),
		AffectedTopics: topics[:min(len(topics), maxShownTopics)],
	}
	v.overview.Store(&lastOverview{o, time.Now().Add(min(300*s.took, maxOverviewAge)), img.Index})
	return o
}

func (v *View) overviewOf(s *survey) api.Overview {
	h, cl := s.View, s.Cluster
	out := api.Overview{
		ClusterID: cl.ClusterID, Node: v.Node(), Healthy: h.Healthy, Summary: h.Summary,
		Problems: []api.ShortProblem{}, Topics: len(cl.Topics), CatchingUp: returning(h), BackupState: h.Backup,
		Time: v.opt.Wall().UTC(), Lag: []api.GroupLag{}, BrokenLinks: h.BrokenLinks, Survival: h.Survival,
	}
	for _, t := range cl.Topics {
		out.Partitions += len(t.Partitions)
	}
	for _, p := range h.Problems {
		out.Problems = append(out.Problems, shorten(p))
	}
	for i, n := range h.Nodes {
		at := h.Cluster.Nodes[i]
		out.Nodes = append(out.Nodes, api.NodeOverview{
			NodeHealth: n, Kafka: at.Kafka, Admin: api.Reachable(at.Admin, at.Kafka), Rack: at.Rack,
		})
		if r := s.reports[n.Node]; r != nil {
			out.Lag = append(out.Lag, r.Lag...)
		}
	}
	out.Lag = consumerlag.Worst(out.Lag)
	out.Backup = backupOf(out.Nodes, s.reports)
	return out
}

const (
	maxShownGroups    = 10
	maxShownTransfers = 20
	maxShownTopics    = 1000
)

// returning sums up the replicas that are not up to date.
func returning(h *health.View) api.CatchingUp {
	out := api.CatchingUp{Transfers: h.Transfers[:min(len(h.Transfers), maxShownTransfers)]}
	out.Replicas, out.LagBytes = h.Lagging()
	for _, t := range h.Transfers {
		out.BytesDone += t.BytesDone
		out.BytesTotal += t.BytesTotal
		out.BytesPerSecond += t.BytesPerSecond
		out.SecondsLeft = max(out.SecondsLeft, t.SecondsLeft)
	}
	return out
}

// backupOf sums up the object store in the view of all nodes; nil if none of them has one.
func backupOf(nodes []api.NodeOverview, reports map[int32]*report) *api.BackupSummary {
	out := &api.BackupSummary{}
	last := int64(0)
	for i := range nodes {
		b := reports[nodes[i].Node]
		if b == nil {
			out.Silent = append(out.Silent, nodes[i].Node)
			continue
		}
		if b.State.Replicas.LacksObjectStore() {
			out.Absent = append(out.Absent, nodes[i].Node)
		}
		st := b.State.Replicas.ObjectStore
		if st == nil {
			continue
		}
		out.URL = st.URL
		out.Problem = cmp.Or(out.Problem, st.Problem)
		if st.Backup != nil {
			out.Problem = cmp.Or(out.Problem, st.Backup.Problem)
		}
		out.Behind += st.Behind
		out.Absent = append(out.Absent, st.Absent...)
		last = max(last, b.LastUpload)
	}
	if out.URL == "" {
		return nil
	}
	slices.Sort(out.Absent)
	out.Absent = slices.Compact(out.Absent)
	out.Complete = out.Problem == "" && out.Behind == 0 && len(out.Absent)+len(out.Silent) == 0
	if last > 0 {
		out.Last = time.Unix(last, 0).UTC()
	}
	return out
}
