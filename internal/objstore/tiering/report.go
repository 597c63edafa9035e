package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
)

// methodRemoteTopics asks a node for the topics of which it leads a partition with remote segments.
var methodRemoteTopics = peers.Method[struct{}, []string]{Name: "tier.cold_topics", Timeout: askEvery}

// AddMethods adds the methods that the Tiers answers.
func (t *Tiers) AddMethods(m peers.Methods) {
	methodUsable.Name.Handle(m.Methods, t.serveUsable)
	methodRemoteTopics.Handle(m, t.serveRemoteTopics)
}

// RemoteTopics returns the topics that have remote segments. Partitions whose leaders do not answer are left out.
func (t *Tiers) RemoteTopics(ctx context.Context) (topics []string) {
	if t.opt.Metadata.Image().Tiers.IsZero() {
		return nil
	}
	for _, r := range methodRemoteTopics.AskAll(ctx, t.opt.Self, struct{}{}) {
		topics = append(topics, r.Answer...)
	}
	return distinct(topics)
}

func (t *Tiers) serveRemoteTopics(context.Context, struct{}) (topics []string, _ error) {
	img := t.opt.Metadata.Image()
	for _, p := range t.opt.Partitions.Led() {
		if mp := img.Partition(p.RaftGroup); mp != nil && p.Stats().RemoteBytes > 0 {
			topics = append(topics, mp.Topic)
		}
	}
	return distinct(topics), nil
}

func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// Waiting describes the segments of a group that should be remote already. It returns nil if there are none, or if this
// node does not lead the group.
func (t *Tiers) Waiting(g ident.RaftGroupID) *api.Waiting { return t.uploads.waiting(g) }

// StaysLocal returns the reason why a tiered topic without overdue segments has records on the disks.
func (t *Tiers) StaysLocal(img *metadata.Image, topic *metadata.Topic) string {
	if img.IsStaging() {
		return "a staging cluster writes to no object store"
	}
	set := t.opt.Settings(img, topic)
	if ms, bytes := set.LocalRetention(); ms < 0 && bytes < 0 {
		return "neither local.retention.ms nor local.retention.bytes sets a limit"
	}
	return "only whole segments become remote, and each one on the disks has records within the local retention"
}

// Report describes whether this node can use the store. It returns nil while no partition needs the store.
func (t *Tiers) Report() *api.Tiers {
	img := t.opt.Metadata.Image()
	uploads := hasTieredTopic(img) && !img.IsStaging()
	if !uploads && (img.Tiers.IsZero() || t.remoteBytes(false) == 0) {
		return nil
	}
	r, err := &api.Tiers{StoreID: img.Tiers.StoreID}, t.Usable()
	if err == nil || errors.Is(err, ErrUnchecked) {
		return r
	}
	r.Problem, r.Advice = stores.Explain(err)
	r.Advice = cmp.Or(r.Advice, "set the same object_store.url on every node, and check that each reaches or mounts it")
	if img.IsStaging() {
		r.Advice = "give this staging cluster the object_store.url of its original, and the permission to read there"
	} else if errors.Is(err, ErrOtherStore) {
		r.Advice = fmt.Sprintf("correct object_store.url, or mount its disk. To move a store, copy all its objects. "+
			"If the old store is lost for good, write %s into the object %s/%s of the new one", r.StoreID,
			img.Folder(), layout.StoreObject)
	}
	return r
}

// remoteBytes returns the bytes of the remote segments of the partitions on this node, or of those that it leads.
func (t *Tiers) remoteBytes(led bool) (n int64) {
	for _, p := range t.opt.Partitions.All() {
		if leads, _ := p.Leader(); leads || !led {
			n += p.Stats().RemoteBytes
		}
	}
	return n
}

// Collect writes the metrics of the uploads.
func (t *Tiers) Collect(ch chan<- prometheus.Metric) {
	c, waiting := t.uploads.totals()
	r := t.Report()
	metric.Gauge(ch, "chronik_tier_waiting_bytes",
		"Segments beyond the local retention that are not remote yet, in the partitions that this node leads.", waiting)
	metric.Gauge(ch, "chronik_tier_cold_bytes",
		"Segments that are only in the object store, in the partitions that this node leads.", t.remoteBytes(true))
	metric.Counter(ch, "chronik_tier_uploads_total", "Segments that this node has made remote.", c.segments)
	metric.Counter(ch, "chronik_tier_upload_bytes_total", "Bytes of the segments that this node has made remote.",
		c.bytes)
	metric.Counter(ch, "chronik_tier_upload_failures_total", "Failed attempts to make a segment remote.", c.failures)
	metric.Gauge(ch, "chronik_tier_unreadable_partitions",
		"Partitions led here with remote segments that are missing in the object store, or in an archive class.",
		t.audits.failures())
	metric.Gauge(ch, "chronik_tier_store_unusable",
		"1 while tiered topics need an object store that this node does not have.",
		metric.Bool(r != nil && r.Problem != ""))
}
