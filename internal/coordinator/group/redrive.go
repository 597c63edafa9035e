package group

import (
	"context"
	"encoding/hex"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/raft/raftgroup"
)

// This file has the typed methods that read and change the redrive state of a share group. Package redrivenotes has the
// rules. In each method, group is the consumer group of the notes.
//
// A change blocks until it is replicated, and returns the offsets that it has proposed. After an error, these may still
// be stored.

// closedTicketLasts is the time after which a closed ticket expires.
const closedTicketLasts = time.Minute

// RedriveState returns the notes and the tickets, with all changes that were acknowledged before the call.
func (c *offsetRequests) RedriveState(ctx context.Context, group string) (*redrivenotes.State, error) {
	if err := c.shard.Confirm(ctx); err != nil {
		return nil, notesError(ctx, err)
	}
	return c.storedNotes(group), nil
}

func (c *offsetRequests) storedNotes(group string) *redrivenotes.State {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()

	var offsets []kafkaext.StoredOffset
	for k, o := range c.sm.st.viewIn(c.live.cluster).storedOf(group) {
		offsets = append(offsets, kafkaext.StoredOffset{
			Topic: k.topic, Partition: k.partition, Offset: o.Offset, Metadata: o.Metadata,
		})
	}
	return redrivenotes.NewState(group, offsets)
}

// CheckNotesWritable returns an error if the coordinator does not serve, or an application uses the group.
func (c *offsetRequests) CheckNotesWritable(group string) (err error) {
	c.shard.Do(func() { err = c.mayChangeNotes(group) })
	return err
}

func (c *offsetRequests) mayChangeNotes(group string) error {
	if !strings.HasSuffix(group, redrivenotes.Suffix) {
		return kerr.InvalidGroupID
	}

	code := c.live.mayCommit(&kmsg.OffsetCommitRequest{Version: 9, Group: group, Generation: -1})
	if code == errUnknownMember { // a commit without a member needs an empty group
		code = errNonEmpty
	}
	return kerr.ErrorForCode(code)
}

// ReplaceTicket stores a ticket and the records of its batch, unless another run has replaced the ticket first.
func (c *offsetRequests) ReplaceTicket(
	ctx context.Context, group string, change redrivenotes.TicketChange,
) ([]kafkaext.StoredOffset, error) {
	return c.changeNotes(ctx, group, &change.Sent, func(s *redrivenotes.State) ([]kafkaext.StoredOffset, error) {
		return s.ReplaceTicket(change)
	})
}

// DismissDeadLetters notes dead-letter records as dismissed.
func (c *offsetRequests) DismissDeadLetters(
	ctx context.Context, group string, marks redrivenotes.Marks,
) ([]kafkaext.StoredOffset, error) {
	return c.changeNotes(ctx, group, &marks, func(s *redrivenotes.State) ([]kafkaext.StoredOffset, error) {
		return s.Dismiss(marks)
	})
}

// CopyNotes replaces notes and tickets with those of another cluster.
func (c *offsetRequests) CopyNotes(
	ctx context.Context, group string, offsets []kafkaext.StoredOffset,
) ([]kafkaext.StoredOffset, error) {
	return c.changeNotes(ctx, group, nil, func(*redrivenotes.State) ([]kafkaext.StoredOffset, error) {
		// Notes never expire, and no limit of groups counts for them. So other offsets must not come in this way.
		if !c.live.changesNotes(group, asCommitted(offsets)) {
			return nil, api.Errorf(kerr.PolicyViolation, "these offsets of group %s are no redrive state", group)
		}
		return offsets, redrivenotes.CheckCopy(group, offsets)
	})
}

// changeNotes stores the offsets that change computes from the present state. marks may be nil.
//
// A change of many records takes too long for the lock of the shard. So it is computed without the lock, and again if
// the state has changed meanwhile (rule N2).
func (c *offsetRequests) changeNotes(
	ctx context.Context, group string, marks *redrivenotes.Marks,
	change func(*redrivenotes.State) ([]kafkaext.StoredOffset, error),
) ([]kafkaext.StoredOffset, error) {
	for ctx.Err() == nil {
		before, err := c.RedriveState(ctx, group)
		if err != nil {
			return nil, err
		}
		offsets, err := change(before)
		if err != nil || len(offsets) == 0 {
			return nil, err
		}

		var earlier <-chan struct{}
		var result chan error
		c.shard.Do(func() {
			if err = c.checkNoteOffsets(group, marks, offsets); err != nil {
				return
			}
			// This comes before the comparison, because the entry on its way may change the state.
			if earlier = c.pendingNoteWrite(group); earlier != nil || !before.Equal(c.storedNotes(group)) {
				return
			}
			result = make(chan error, 1)
			c.proposeNotes(group, asCommitted(offsets), func(err error) { result <- err })
		})
		if err != nil {
			return nil, err
		}
		if earlier == nil && result == nil {
			continue
		}

		select {
		case <-earlier:
		case err := <-result:
			return offsets, notesError(ctx, err)
		case <-ctx.Done():
			if result != nil {
				return offsets, ctx.Err()
			}
		}
	}
	return nil, ctx.Err()
}

// checkNoteOffsets returns the reason why the offsets cannot be stored as a whole.
func (c *offsetRequests) checkNoteOffsets(
	group string, marks *redrivenotes.Marks, offsets []kafkaext.StoredOffset,
) error {
	if err := c.mayChangeNotes(group); err != nil {
		return err
	}
	if len(offsets) > maxCommit {
		return kerr.InvalidCommitOffsetSize
	}

	img := c.live.cluster.Image()
	for _, o := range offsets {
		t := img.Topic(o.Topic)
		if t != nil && marks != nil && o.Topic == marks.Topic && hex.EncodeToString(t.ID[:]) != marks.TopicID {
			return api.Errorf(api.ErrConflict, "topic %s was replaced meanwhile", o.Topic)
		}
		if t == nil || o.Partition < 0 || int(o.Partition) >= len(t.Partitions) {
			return kerr.UnknownTopicOrPartition
		}
		if code := c.metadataError(&o.Metadata); code != 0 {
			return kerr.ErrorForCode(code)
		}
	}
	return nil
}

// pendingNoteWrite returns a channel that is closed after the group's entry on its way; nil if there is none.
func (c *offsetRequests) pendingNoteWrite(group string) <-chan struct{} {
	if ended, ok := c.noteWrites.Load(group); ok {
		return ended.(chan struct{})
	}
	return nil
}

// proposeNotes proposes notes and tickets. The caller has compared the state, and has seen no pendingNoteWrite.
func (c *offsetRequests) proposeNotes(group string, cs []committed, done func(error)) {
	// The mark of a note would keep the consumers of an application's group from committing.
	ordinary := c.sm.group(group).hadMembers() && !c.live.hasNotes(group)
	for i := range cs {
		if o := &cs[i].offset; redrivenotes.IsClosedTicket(o.Metadata) {
			o.ExpireMs = c.nowMs() + closedTicketLasts.Milliseconds()
		} else if !ordinary {
			o.ExpireMs = neverMs
		}
	}

	ended := make(chan struct{})
	c.noteWrites.Store(group, ended)
	entry := c.live.bound(group, cs, encodeCommit(c.nowMs(), group, cs))
	c.shard.ProposeInTerm(entry, func(_ raftgroup.Result, err error) {
		c.noteWrites.Delete(group)
		close(ended)
		done(err)
	})
}

func asCommitted(offsets []kafkaext.StoredOffset) []committed {
	cs := make([]committed, len(offsets))
	for i, o := range offsets {
		cs[i] = committed{o.Topic, o.Partition, Offset{Offset: o.Offset, LeaderEpoch: -1, Metadata: o.Metadata}}
	}
	return cs
}

// notesError returns Kafka's error for one of the shard, unless the caller has given up.
func notesError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return kerr.ErrorForCode(codeOf(err))
}
