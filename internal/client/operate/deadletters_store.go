package operate

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/records"
	"chronik/internal/coordinator/group/letternotes"
)

// This file reads and changes the notes about dead letters. Package letternotes has the rules.

// maxConflicts limits the attempts at one step while other commands come first.
const maxConflicts = 100

var errConflicts = api.Errorf(api.ErrConflict, "other commands keep changing the state of these dead-letter records")

// storedNotes has the offsets of the group GROUP.retried at one moment, and the changes that a command has made since.
type storedNotes struct {
	group   string
	stored  groupOffsets
	changed groupOffsets
}

// readNotes returns the notes of a share group.
func (c *Cluster) readNotes(ctx context.Context, queue string) (*storedNotes, error) {
	group := queue + letternotes.Suffix
	a := askAbout(ctx, c, group, (*Cluster).commitsAndTickets)
	for _, at := range a.value {
		a.err = cmp.Or(a.err, at.err)
	}
	if a.err != nil && !errors.Is(a.err, kerr.GroupIDNotFound) {
		return nil, needsRight(groupError(group, a.err), "dead-letter records need the operation Describe", group)
	}
	return &storedNotes{group, a.value, groupOffsets{}}, nil
}

func (n *storedNotes) errForeign() error {
	return api.Errorf(api.ErrConflict, "the group %s has offsets of another application. Chronik needs it to track "+
		"the dead-letter records that were redriven", n.group)
}

// about returns the stored notes about a dead-letter topic.
func (n *storedNotes) about(topic string) (topicNotes, error) {
	all := topicNotes{}
	for p, at := range n.stored {
		if p.topic != topic {
			continue
		}
		note, ok := letterNoteOf(at.offset, at.metadata)
		if !ok {
			return nil, n.errForeign()
		}
		all[p.number] = note
	}
	return all, nil
}

// mark notes letters of a topic as handled, and with them the offsets that are handled in known.
func (n *storedNotes) mark(topic string, known topicNotes, letters []letterPlace, dismissed bool) error {
	all, err := n.about(topic)
	if err != nil {
		return err
	}
	all.addHandled(known)
	for _, at := range letters {
		all.mark(at, dismissed)
	}
	for partition, note := range all {
		if note.room() < 0 {
			return hint.With(api.Errorf(api.ErrConflict,
				"too many single dead-letter records are pending between the handled ones in %s",
				records.PartitionName(topic, partition)), "first redrive or dismiss the oldest dead-letter records")
		}
		offset, metadata := note.asCommit()
		n.changed[topicPartition{topic, partition}] = place{offset: offset, metadata: metadata}
	}
	return nil
}

// checkRoom returns an error if the letters could not be noted.
func (n *storedNotes) checkRoom(l *letterScan, letters []letterPlace) error {
	trial := storedNotes{n.group, n.stored, groupOffsets{}}
	return trial.mark(l.Topic, l.done, letters, false)
}

// storeNotes commits the changes. It returns kerr.InvalidUpdateVersion if their offsets are not the stored ones any more.
func (c *Cluster) storeNotes(ctx context.Context, n *storedNotes, l *letterScan) error {
	if len(n.changed) == 0 {
		return nil
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = n.group
	for _, p := range slices.SortedFunc(maps.Keys(n.changed), topicPartition.compare) {
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != p.topic {
			t, err := c.Records.Topic(ctx, p.topic)
			if err != nil {
				return err
			}
			if p.topic == l.Topic && hex.EncodeToString(t.ID[:]) != l.topicID {
				return api.Errorf(api.ErrConflict, "topic %s was replaced meanwhile", l.Topic)
			}
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: p.topic, TopicID: t.ID})
		}
		after := n.changed[p]
		one := kmsg.OffsetCommitRequestTopicPartition{
			Partition: p.number, Offset: after.offset, LeaderEpoch: -1, Metadata: &after.metadata,
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, one)
	}
	req.MemberID = letternotes.Condition(req, func(topic string, partition int32) (int64, string) {
		before := n.stored.in(topicPartition{topic, partition})
		return before.offset, before.metadata
	})
	return c.atCoordinator(ctx, n.group, func() error {
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err == nil || errors.Is(err, kerr.InvalidUpdateVersion) { // a refused partition causes this one
					err = cmp.Or(kafkaerr.FromCode("group "+n.group, p.ErrorCode, nil), err)
				}
			}
		}
		return err
	})
}

// changeNotes stores a change of the present notes of a share group. change may be called again, also with notes that
// have the change already.
func (c *Cluster) changeNotes(ctx context.Context, l *letterScan, change func(*storedNotes) error) error {
	for range maxConflicts {
		n, err := c.readNotes(ctx, l.Group)
		if err != nil {
			return err
		}
		if err := change(n); err != nil {
			return err
		}
		if err := c.storeNotes(ctx, n, l); !errors.Is(err, kerr.InvalidUpdateVersion) {
			return err
		}
		if !task.Sleep(ctx, repeatPause) {
			return ctx.Err()
		}
	}
	return errConflicts
}

// refuseNotes returns an error if a group has notes.
func (at groupOffsets) refuseNotes(group string) error {
	for _, one := range at {
		if one.note {
			return errNotes(group)
		}
	}
	return nil
}

func errNotes(group string) error {
	queue := strings.TrimSuffix(group, letternotes.Suffix)
	return hint.With(api.Errorf(api.ErrConflict, "group %s tracks which dead-letter records of %s are handled. Only "+
		"a redrive or a dismissal changes its offsets, and they are deleted with "+
		"their dead-letter topic", group, queue),
		"'chronik group dead-letters "+queue+"' shows the pending records")
}
