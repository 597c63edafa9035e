package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
)

// maxLocks bounds GroupDetail.Locks.
const maxLocks = 1000

// detailOf returns the field api.DetailTag of a response, or nil.
func detailOf(tags *kmsg.Tags) []byte { return kafkaext.Tag(tags, api.DetailTag) }

// queue returns the jobs of a share group in a partition. It returns nil if the group has no start offset there.
func (p groupPosition) queue() *api.PartitionQueue {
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
		unknown.Unknown = "the coordinator's response is malformed: " + err.Error()
	}
	return unknown
}

// unwritten counts the dead-letter records that are not in their topic yet, and explains why.
func (at groupOffsets) unwritten() (deadLetters int64, reasons []string) {
	for _, p := range at {
		if q := p.queue(); q != nil && q.UnwrittenDeadLetters > 0 {
			deadLetters += q.UnwrittenDeadLetters
			if q.Blocked != "" {
				reasons = append(reasons, "Dead-letter records cannot be written: "+q.Blocked+".")
			}
		}
	}
	if deadLetters > 0 && len(reasons) == 0 {
		return deadLetters, []string{"Dead-letter records are not written yet. If that lasts, 'chronik " +
			"status' has the reason."}
	}
	slices.Sort(reasons)
	return deadLetters, slices.Compact(reasons)
}

// explainKept names the cause and the remedy if a group is not reset or deleted because it is not empty.
func (c *Cluster) explainKept(ctx context.Context, action, group string, err error) error {
	if !errors.Is(err, kerr.NonEmptyGroup) {
		return err
	}
	switch g, _ := c.Group(ctx, group); {
	case g == nil:
	case g.Kind == adminapi.KindStreams:
		return hint.With(err, "stop all instances of the application, and wait until 'chronik group describe' shows "+
			"the state Empty. After a kill, that takes 45 s by default")
	case g.Kind == adminapi.KindShare && len(g.Members) == 0 && g.Queue != nil && g.Queue.UnwrittenDeadLetters > 0:
		return hint.With(api.Errorf(err, "%s group %s: it has unwritten dead-letter records (%s)", action, group,
			kerr.NonEmptyGroup.Message), fmt.Sprintf("%s 'chronik group alter %s --delete-config "+
			"errors.deadletterqueue.topic.name' discards them", strings.Join(g.Problems, " "), group))
	}
	return err
}

// addQueues adds the jobs of each partition, their sum, and the locks.
func addQueues(g *adminapi.GroupDetail, at groupOffsets) {
	_, g.Problems = at.unwritten()
	members := map[string]*adminapi.Member{}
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
		if q.Note != "" && !slices.Contains(g.Problems, q.Note) {
			g.Problems = append(g.Problems, q.Note)
		}
		g.UnlistedJobs += max(q.InFlight, 0)
		for _, l := range q.Locks {
			if m := members[l.Member]; m != nil {
				l.ClientID, l.Host = m.ClientID, m.Host
			}
			g.Locks = append(g.Locks, adminapi.GroupLock{Topic: row.Topic, Partition: row.Partition, Lock: l})
		}
	}
	slices.SortStableFunc(g.Locks, func(a, b adminapi.GroupLock) int {
		return cmp.Compare(b.HeldSeconds, a.HeldSeconds)
	})
	g.Locks = g.Locks[:min(len(g.Locks), maxLocks)]
	for _, l := range g.Locks {
		g.UnlistedJobs -= l.LastOffset - l.FirstOffset + 1
	}
}
