package operate

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
)

// maxLocks bounds GroupDetail.Locks.
const maxLocks = 1000

// GroupLock has jobs that a member has in a partition.
type GroupLock struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	api.Lock
}

// detailOf returns the field api.DetailTag of a response, or nil.
func detailOf(tags *kmsg.Tags) (detail []byte) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == api.DetailTag {
			detail = value
		}
	})
	return detail
}

// queue returns the jobs of a share group in a partition. It returns nil if the group has no start offset there.
func (p place) queue() *api.PartitionQueue {
	unknown := &api.PartitionQueue{Queue: api.UnknownQueue()}
	switch {
	case p.err != nil:
		unknown.Unknown = p.err.Error()
	case p.offset < 0:
		return nil
	case p.detail == nil:
		unknown.Unknown = "the coordinator has an older release, or is no node of Chronik"
	default:
		q := *unknown
		err := codec.UnmarshalJSON(p.detail, &q)
		if err == nil {
			return &q
		}
		unknown.Unknown = "the coordinator's answer is malformed: " + err.Error()
	}
	return unknown
}

// addQueues adds the jobs of each partition, their sum, and the locks.
func (g *GroupDetail) addQueues(at shareState) {
	members := map[string]*Member{}
	for i := range g.Members {
		members[g.Members[i].Member] = &g.Members[i]
	}
	for i := range g.Partitions {
		row := &g.Partitions[i]
		q := at.in(topicPartition{row.Topic, row.Partition}).queue()
		if q == nil {
			continue
		}
		row.Queue, row.QueueUnknown = &q.Queue, q.Unknown
		g.Queue = cmp.Or(g.Queue, &api.Queue{})
		g.Queue.Add(q.Queue)
		g.UnlistedJobs += max(q.InWork, 0)
		for _, l := range q.Locks {
			if m := members[l.Member]; m != nil {
				l.ClientID, l.Host = m.ClientID, m.Host
			}
			g.Locks = append(g.Locks, GroupLock{row.Topic, row.Partition, l})
		}
	}
	slices.SortStableFunc(g.Locks, func(a, b GroupLock) int { return cmp.Compare(b.HeldSeconds, a.HeldSeconds) })
	g.Locks = g.Locks[:min(len(g.Locks), maxLocks)]
	for _, l := range g.Locks {
		g.UnlistedJobs -= l.LastOffset - l.FirstOffset + 1
	}
}
