package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
)

// Found is a group that has a backup but is missing in an Image.
type Found struct {
	RaftGroup ident.RaftGroupID
	Kind      ident.RaftGroupKind
	// Topic and TopicID are of the topic, if it is a partition of one.
	Topic     string
	TopicID   TopicID
	Partition int32
	// Configs are the settings of the topic, if they are known.
	Configs map[string]string
}

// WithFound returns the Image with the groups of found that are younger than the Image:
// topics and partitions that were created after it was captured. Their names and ids come
// from their backups. left has the reason for each group that is not added.
func (i *Image) WithFound(found []Found) (img *Image, left map[ident.RaftGroupID]string) {
	a := &adding{
		work: newWork(i), left: map[ident.RaftGroupID]string{}, first: i.NextRaftGroup,
		known: map[ident.RaftGroupID]bool{},
	}
	topics := map[foundTopic][]Found{}
	var order []foundTopic
	for _, f := range found {
		a.known[f.RaftGroup] = true
		switch {
		case i.Partition(f.RaftGroup) != nil:
			continue
		case f.RaftGroup < i.NextRaftGroup:
			a.left[f.RaftGroup] = "its topic was deleted before the metadata's backup"
			continue
		case f.Kind == ident.KindOffsets:
			f.Topic, f.TopicID = OffsetsTopic, TopicID{}
		case f.Kind == ident.KindTxn:
			f.Topic, f.TopicID = TxnTopic, TopicID{}
		case f.Kind != ident.KindPartition:
			a.left[f.RaftGroup] = fmt.Sprintf("its backup is of a Raft group of the unknown kind %d", f.Kind)
			continue
		case f.TopicID.IsZero() || f.Topic == "":
			a.left[f.RaftGroup] = "its backup does not say of which topic it is"
			continue
		}
		t := foundTopic{f.Kind, f.TopicID}
		if topics[t] == nil {
			order = append(order, t)
		}
		topics[t] = append(topics[t], f)
	}
	slices.SortFunc(order, func(x, y foundTopic) int {
		return cmp.Or(cmp.Compare(x.kind, y.kind), slices.Compare(x.id[:], y.id[:]))
	})
	for _, t := range order {
		if why := a.add(t, topics[t]); why != "" {
			for _, f := range topics[t] {
				a.left[f.RaftGroup] = why
			}
		}
	}
	return a.work.done(), a.left
}

// foundTopic is a topic, or all coordinator shards of one kind. Those have no id.
type foundTopic struct {
	kind ident.RaftGroupKind
	id   TopicID
}

// adding is the state of WithFound.
type adding struct {
	work  *work
	left  map[ident.RaftGroupID]string
	first ident.RaftGroupID // the lowest id that the Image had not given
	known map[ident.RaftGroupID]bool
}

// maxFound bounds the partitions that are added because of one backup.
const maxFound = 100_000

// add puts the groups of one topic, or the coordinators of one kind, into the Image, or returns why it cannot.
func (a *adding) add(t foundTopic, fs []Found) string {
	img := a.work.img
	slices.SortFunc(fs, func(x, y Found) int { return cmp.Compare(x.Partition, y.Partition) })
	last := fs[len(fs)-1]
	have, count := 0, int(last.Partition)+1
	topic := img.TopicByID(t.id)
	switch {
	case t.kind == ident.KindOffsets:
		if count > int(img.CoordinatorCount) {
			return fmt.Sprintf("shard %d of %d", last.Partition, img.CoordinatorCount)
		}
		have, count = len(img.Coordinators), int(img.CoordinatorCount) // they are created all at once
	case t.kind == ident.KindTxn:
		if known := len(img.TxnCoordinators); known > 0 {
			return fmt.Sprintf("shard %d of %d", last.Partition, known)
		}
	case topic != nil:
		have = len(topic.Partitions)
	default:
		if taken, ok := img.tree.normalized.Get(normalize(last.Topic)); ok {
			return fmt.Sprintf("the metadata has another topic %s", taken)
		}
	}
	if count-have > maxFound || count <= have {
		return fmt.Sprintf("partition %d of a topic that has %d", last.Partition, have)
	}
	groups, why := a.groups(fs, have, count)
	if why != "" {
		return why
	}
	if t.kind == ident.KindPartition && topic == nil {
		a.work.putTopic(&Topic{ID: t.id, Name: last.Topic, Configs: a.settings(last.Configs), CreatedAt: img.Index})
		img.tree.normalized.Set(normalize(last.Topic), strings.Clone(last.Topic))
	}
	for k, g := range groups {
		a.work.setPartition(&Partition{
			RaftGroup: g, Kind: t.kind, Topic: last.Topic, TopicID: t.id, Partition: int32(have + k), Generation: 1,
			CreatedAt: img.Index, Replicas: a.seats(k),
		})
		img.NextRaftGroup = max(img.NextRaftGroup, g+1)
	}
	return ""
}

// settings returns the settings that a new topic can have. Those of tiers need the id of the object store.
func (a *adding) settings(configs map[string]string) map[string]string {
	img := a.work.img
	configs = img.StorableSettings(configs)
	if img.checkTopicConfigs(configs) != nil {
		return nil
	}
	if img.Tiers.StoreID == "" && (configs[topicconfig.RemoteStorage] == "true" || !img.StoresAllSettings()) {
		maps.DeleteFunc(configs, func(name, _ string) bool { return topicconfig.IsTierSetting(name) })
	}
	return configs
}

// groups returns the group ids of partitions have to count-1. The ids of partitions that
// were not found follow from the others, since ids are given in order of partition.
func (a *adding) groups(fs []Found, have, count int) ([]ident.RaftGroupID, string) {
	out := make([]ident.RaftGroupID, count-have)
	said := make([]bool, len(out))
	for _, f := range fs {
		if int(f.Partition) < have || out[int(f.Partition)-have] != 0 {
			return nil, fmt.Sprintf("partition %d has two groups", f.Partition)
		}
		out[int(f.Partition)-have], said[int(f.Partition)-have] = f.RaftGroup, true
	}
	for k := len(out) - 2; k >= 0; k-- {
		if out[k] == 0 && out[k+1] != 0 {
			out[k] = out[k+1] - 1
		}
	}
	for k := range out {
		if out[k] == 0 && k > 0 { // behind the last one found
			out[k] = out[k-1] + 1
		}
		taken := a.work.img.Partition(out[k]) != nil || (!said[k] && a.known[out[k]])
		if taken || out[k] < a.first || (k > 0 && out[k] <= out[k-1]) {
			return nil, fmt.Sprintf("partition %d has no backup, and which Raft group it was is unknown", have+k)
		}
	}
	return out, ""
}

// seats gives a group as many replicas as the others have, on the known nodes in turn.
func (a *adding) seats(turn int) []Replica {
	brokers := a.work.img.Brokers()
	n := min(3, len(brokers))
	for p := range a.work.img.RaftGroups() {
		if p.Kind != ident.KindMetadata {
			n = max(n, min(len(p.ReplicaNodes()), len(brokers)))
		}
	}
	var seats []Replica
	for k := range n {
		b := brokers[(turn+k)%len(brokers)]
		seats = append(seats, Replica{ID: a.work.nextReplica(), Node: b.Node, DirectoryID: b.DirectoryID})
	}
	return seats
}
