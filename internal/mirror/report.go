package mirror

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
)

// This file tells other nodes, the cluster's health and the metrics what this node knows.

func (m *Mirrors) serveReport(ctx context.Context, req link.ReportRequest) (link.Report, error) {
	one := m.partsOf(req.Mirror)
	if one == nil {
		return link.Report{}, nil
	}
	var confirmed map[ident.RaftGroupID]bool
	if req.Confirm {
		confirmed = one.copier.ConfirmLeaders(ctx)
	}
	r := one.copier.Report()
	r.Partitions = slices.DeleteFunc(r.Partitions, func(p link.PartitionReport) bool {
		return req.Confirm && !confirmed[p.RaftGroup]
	})
	if req.Whole {
		img := m.opt.Metadata.Image()
		r.Groups = one.groups.Report(img)
		one.diagnose(img, &r)
	}
	return r, nil
}

// diagnose lets each part add its findings to a report. No finding depends on two parts, so each takes its own lock.
func (p *parts) diagnose(img *metadata.Image, r *link.Report) {
	copying := len(p.link.Topics(link.IsFetching)) > 0
	p.copier.Diagnose(r)
	p.groups.Diagnose(img, r, copying)
	if !p.manager.Leads() {
		return
	}

	r.Manager = &link.ManagerReport{
		Software: p.link.Src.Software(), SourceEnds: map[string][]int64{}, Closing: map[string]string{},
		Notes: map[string]string{},
	}
	p.follower.Diagnose(r, copying)
	p.promoter.Diagnose(img, r)
	p.reverter.Diagnose(img, r) // its note about a topic replaces that of the promoter
}

// maxProblems bounds the problems of one mirror and kind in the state of a node.
const maxProblems = 20

// Problems returns the problems of all mirrors that this node knows, for package health.
func (m *Mirrors) Problems() (all []api.MirrorProblem) {
	img := m.opt.Metadata.Image()
	for _, one := range m.allParts() {
		var r link.Report
		one.diagnose(img, &r)
		byKind := map[string][]api.MirrorProblem{}
		for _, f := range r.Findings {
			if f.Alarm {
				p := api.MirrorProblem{
					Mirror: one.link.Name, Kind: f.Kind, Text: f.Text, Group: f.Group, Urgency: f.Urgency,
				}
				byKind[f.Kind] = append(byKind[f.Kind], p)
			}
		}
		for _, some := range byKind {
			slices.SortFunc(some, api.WorstFirst)
			all = append(all, some[:min(len(some), maxProblems)]...)
		}
	}
	slices.SortStableFunc(all, func(a, b api.MirrorProblem) int {
		return cmp.Or(strings.Compare(a.Mirror, b.Mirror), strings.Compare(a.Kind, b.Kind))
	})
	return all
}

// CutOff reports whether a node should not lead a group, because it does not reach the source of the group's mirror.
func (m *Mirrors) CutOff(group ident.RaftGroupID, node ident.NodeID) bool {
	return slices.ContainsFunc(m.allParts(), func(one *parts) bool { return one.copier.IsCutOff(group, node) })
}

// Waiting returns why a mirrored partition that this node leads has not been caught up for a while; "" if it has.
func (m *Mirrors) Waiting(group ident.RaftGroupID) string {
	for _, one := range m.allParts() {
		p := one.copier.Describe(group)
		if p.Problem != "" && p.LagSeconds > 2*link.StopDelay.Seconds() {
			return p.Problem
		}
	}
	return ""
}

// Collect writes the metrics of the partitions that this node leads, and those of the manager.
func (m *Mirrors) Collect(ch chan<- prometheus.Metric) {
	img := m.opt.Metadata.Image()
	for _, one := range m.allParts() {
		var lag, backLag float64
		stopped := map[string]int{
			link.StopDiverged: 0, link.StopDeleted: 0, link.StopReplaced: 0, link.StopTooOld: 0,
			link.StopRefused: 0, link.StopCorrupt: 0, link.StopLateWrite: 0,
		}
		r := one.copier.Report()
		one.diagnose(img, &r)
		for _, p := range r.Partitions {
			if back := p.RollbackCopy; back != nil {
				backLag = max(backLag, back.LagSeconds)
				stopped[back.Reason]++
			}
			mp := img.Partition(p.RaftGroup)
			if mp == nil || p.CutOver || img.Topic(mp.Topic).Mirroring == nil {
				continue
			}
			metric.Gauge(ch, "chronik_mirror_lag_records{mirror,topic,partition}",
				"Offsets of the source that are known to be missing in a partition that this node leads.", p.Lag(),
				one.link.Name, mp.Topic, metric.Label(mp.Partition))
			lag = max(lag, p.LagSeconds)
			if reason := img.Topic(mp.Topic).Mirroring.Stopped.Reason; reason != "" {
				stopped[reason]++
			}
		}
		metric.Gauge(ch, "chronik_mirror_lag_seconds{mirror}",
			"The longest time since a partition that this node leads had all records of the source.", lag,
			one.link.Name)
		metric.Gauge(ch, "chronik_mirror_way_back_lag_seconds{mirror}",
			"The longest time since the source had all records of a partition with a rollback copy that this node "+
				"leads.", backLag, one.link.Name)
		followed, writtenBack := one.groups.Waiting()
		toSource := max(writtenBack.Age(), one.reverter.OffsetsStalled(img))
		for direction, stalled := range map[string]time.Duration{"from_source": followed.Age(), "to_source": toSource} {
			metric.Gauge(ch, "chronik_mirror_offsets_stalled_seconds{mirror,direction}",
				"How long offsets of consumer groups have waited for records, or have not been taken by the source. "+
					"The direction is from_source or to_source.", stalled.Seconds(), one.link.Name, direction)
		}
		delete(stopped, "")
		for reason, n := range stopped {
			metric.Gauge(ch, "chronik_mirror_stopped_partitions{mirror,reason}",
				"Partitions that this node leads, and whose copy needs an operator.", n, one.link.Name, reason)
		}
		metric.Counter(ch, "chronik_mirror_late_records_total{mirror}",
			"Offsets that the source got after the cutover. Only the node that leads the metadata counts them.",
			lateRecords(img, r.Manager), one.link.Name)
	}
}

func lateRecords(img *metadata.Image, r *link.ManagerReport) (n int64) {
	if r == nil {
		return 0
	}
	for topic, ends := range r.SourceEnds {
		for i, end := range ends {
			n += end - img.Topic(topic).Mirroring.LateFrom()[i]
		}
	}
	return n
}
