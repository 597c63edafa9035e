package observe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
)

// methodStorage asks a node where it has the records of a topic.
var methodStorage = peers.Method[metadata.TopicID, nodeStorage]{Name: "admin.storage", Timeout: stateTimeout}

// nodeStorage is the part of one node in an api.TopicStorage.
type nodeStorage struct {
	ObjectStore bool         `json:"object_store"`
	DiskBytes   int64        `json:"disk_bytes"`
	Requests    api.Counts   `json:"requests"`
	Led         []ledStorage `json:"led,omitempty"`
	// Missing has the bytes that the node has yet to backfill, by partition.
	Missing map[int32]int64 `json:"missing,omitempty"`
}

// ledStorage is a partition that the node leads in this term.
type ledStorage struct {
	api.PartitionStorage
	Term ident.Term `json:"term"`
}

// tierOf describes the segments of a group in the object store.
func (v *View) tierOf(g ident.RaftGroupID, of partition.Stats) api.ReplicaTier {
	t := api.ReplicaTier{RemoteBytes: of.RemoteBytes, Waiting: v.opt.Tiers.Waiting(g), Cloning: v.opt.Cloning(g)}
	if of.RemoteBytes == 0 {
		return t
	}
	t.RemoteEnd = of.RemoteEnd
	bad, stalled := v.opt.Remote.Trouble(g, of.LogStartOffset)
	bad = cmp.Or(bad, v.opt.Tiers.Unreadable(g, of.LogStartOffset))
	t.Stalled, t.Advice = stores.Explain(stalled)
	if bad.State != "" {
		t.Lost, t.Advice = bad.String(), bad.Advice()
	}
	if bad.State == layout.Missing && v.opt.Metadata.Image().IsStaging() {
		t.Advice = "the original of this staging cluster has deleted them, and perhaps later ones: skip them here " +
			"with 'chronik topic delete-records', or take a new copy"
	}
	return t
}

func (v *View) serveStorage(_ context.Context, id metadata.TopicID) (nodeStorage, error) {
	out := nodeStorage{ObjectStore: v.opt.Requests != nil, Missing: map[int32]int64{}}
	t := v.opt.Metadata.Image().TopicByID(id)
	if t == nil {
		return out, nil
	}
	for _, mp := range t.Partitions {
		out.Requests = out.Requests.Plus(v.opt.Requests.RaftGroup(mp.RaftGroup)) // also for an earlier replica here
		r, p := v.opt.Host.Replica(mp.RaftGroup), v.opt.Partitions.Get(mp.RaftGroup)
		if r == nil || p == nil {
			continue
		}
		of := p.Stats()
		missing := missingBytes(r)
		if missing > 0 {
			out.Missing[mp.Partition] = missing
		}
		out.DiskBytes += max(0, of.Bytes-missing)
		if st := r.Status(); st.Role == raftgroup.RoleLeader {
			out.Led = append(out.Led, ledStorage{Term: st.Term, PartitionStorage: api.PartitionStorage{
				Partition: mp.Partition, DiskBytes: of.Bytes, LocalStartOffset: p.LocalStartOffset(),
				ReplicaTier: v.tierOf(mp.RaftGroup, of),
			}})
		}
	}
	return out, nil
}

// TopicStorage implements admin.Storage.
func (v *View) TopicStorage(ctx context.Context, topic string) (api.TopicStorage, error) {
	img := v.opt.Metadata.Image()
	t := img.Topic(topic)
	if t == nil {
		return api.TopicStorage{}, fmt.Errorf("topic %s: %w", topic, api.ErrNotFound)
	}
	replies := methodStorage.AskAll(ctx, v.opt.Self, t.ID)
	missing := map[int32]map[int32]int64{}
	for _, r := range replies {
		missing[int32(r.Node)] = r.Answer.Missing
	}

	out := sumStorage(replies)
	out.Incomplete, out.Witnesses = incompleteIn(t, missing), v.witnessesIn(t)
	out.Tiered, out.Origin = t.Tiered(), originView(img, t.Origin)
	if out.Tiered && out.DiskBytes > 0 && out.WaitingBytes == 0 {
		out.StaysLocal = v.opt.Tiers.StaysLocal(img, t)
	}
	return out, nil
}

// sumStorage combines the answers of the nodes.
func sumStorage(replies []peers.Reply[nodeStorage]) api.TopicStorage {
	out := api.TopicStorage{Partitions: []api.PartitionStorage{}}
	led := map[int32]ledStorage{}
	for _, r := range replies {
		if r.Err != nil {
			out.Silent = append(out.Silent, int32(r.Node))
			continue
		}
		a := r.Answer
		out.ObjectStore = out.ObjectStore || a.ObjectStore
		out.AllDiskBytes += a.DiskBytes
		out.Requests = out.Requests.Plus(a.Requests)
		for _, p := range a.Led {
			if p.Term >= led[p.Partition].Term { // a former leader may not know of the next one yet
				led[p.Partition] = p
			}
		}
	}
	inOrder := func(a, b ledStorage) int { return cmp.Compare(a.Partition, b.Partition) }
	for _, p := range slices.SortedFunc(maps.Values(led), inOrder) {
		out.Partitions = append(out.Partitions, p.PartitionStorage)
		out.DiskBytes += p.DiskBytes
		out.RemoteBytes += p.RemoteBytes
		if p.Waiting != nil {
			out.WaitingBytes += p.Waiting.Bytes
		}
		if p.Cloning != nil {
			out.CloneLeftBytes += p.Cloning.LeftBytes
		}
	}
	out.MonthlyDollars, out.RequestDollars = api.MonthlyDollars(out.RemoteBytes), out.Requests.Dollars()
	return out
}

func originView(img *metadata.Image, o *metadata.Origin) *api.TopicOrigin {
	if o == nil {
		return nil
	}
	out := &api.TopicOrigin{ClusterID: o.Cluster, TopicID: o.Topic.String(), At: time.UnixMilli(o.At).UTC()}
	if t := img.TopicByID(o.Topic); t != nil && o.Cluster == img.Folder() {
		out.Topic = t.Name
	}
	return out
}
