package group

import (
	"context"
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/raft/raftgroup"
)

// shareStateRequests serves share-partition state to the leaders of partitions and to operators. Its methods block, for
// proposeTimeout at most.
type shareStateRequests struct {
	*leadership
	sm   *StateMachine
	live *liveGroups
}

// store proposes the entry that entry returns under the lock, and waits until it is applied.
func (c *leadership) store(ctx context.Context, entry func() (shareStateEntry, error)) error {
	done := make(chan error, 1)
	c.shard.Do(func() {
		var e shareStateEntry
		err := c.shard.Err()
		if err == nil {
			e, err = entry()
		}
		if err != nil || len(e.updates) == 0 {
			done <- err
			return
		}
		c.propose(encodeShareState(c.nowMs(), e), func(err error) { done <- err })
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return raftgroup.ErrTimeout
	}
}

// storeUpdates stores any number of state updates, one entry after the other.
func (c *leadership) storeUpdates(ctx context.Context, updates []sharestate.Update) error {
	for some := range inEntries(updates) {
		if err := c.store(ctx, func() (shareStateEntry, error) {
			return shareStateEntry{updates: some}, nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// inEntries divides state updates into parts of about sweepBytes.
func inEntries(updates []sharestate.Update) iter.Seq[[]sharestate.Update] {
	return func(yield func([]sharestate.Update) bool) {
		from, size := 0, 0
		for i := range updates {
			size += updates[i].Size()
			if size <= sweepBytes && i < len(updates)-1 {
				continue
			}
			if !yield(updates[from : i+1]) {
				return
			}
			from, size = i+1, 0
		}
	}
}

// UpdateShareState answers the state updates of a node that leads partitions. They share one entry. If none of them
// changes anything, a read index takes its place. After an error they may still be applied.
func (c *shareStateRequests) UpdateShareState(
	ctx context.Context, updates []sharestate.Update,
) ([]sharestate.Answer, error) {
	var e shareStateEntry
	img := c.live.cluster.Image()
	c.sm.mu.RLock()
	for i := range updates {
		o, st := &updates[i], c.sm.st
		switch changes := st.refusal(o) == sharestate.Same && st.shareStateFor(o).Allows(o); {
		case changes && o.Kind == sharestate.Open:
			e.updates = append(e.updates, st.beginUpdates(img, *o)...)
		case changes, o.Kind == sharestate.Write: // a deposed leader may not know the state yet, so apply judges it
			e.updates = append(e.updates, *o)
		}
	}
	c.sm.mu.RUnlock()
	var err error
	if len(e.updates) > 0 {
		err = c.store(ctx, func() (shareStateEntry, error) { return e, nil })
	} else {
		err = c.shard.Confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	answers := make([]sharestate.Answer, len(updates))
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	for i := range updates {
		o := &updates[i]
		if answers[i].Code = c.sm.st.refusal(o); answers[i].Code == sharestate.Same {
			answers[i] = c.sm.st.shareStateFor(o).Answer(o)
		}
		if answers[i] == (sharestate.Answer{Code: sharestate.Other}) && img.Partition(o.Partition) == nil {
			answers[i].Code = sharestate.NoMember // so the leader asks again with the next fetch, and not at once
		}
	}
	return answers, nil
}

// ShareState returns the state of a share group in its partitions, with all changes before the call, or Kafka's code.
// Other groups have none. A new partition has the start offset 0 before its first fetch (rule Q10).
func (c *shareStateRequests) ShareState(ctx context.Context, id string) ([]PartitionShareState, int16) {
	if len(id) > maxString {
		return nil, errInvalidGroup
	}
	if err := c.shard.Confirm(ctx); err != nil {
		return nil, codeOf(err)
	}
	img := c.live.cluster.Image()
	return c.sm.view().shownShareState(img, newTopicFinder(img), id), 0
}

// AllShareState iterates over the share-partition state that is stored at the time of the call, with the groups' ids.
// It includes subscription marks, whose partitions do not exist. It yields none unless the Coordinator serves.
func (c *shareStateRequests) AllShareState() iter.Seq2[string, PartitionShareState] {
	if !c.Ready() {
		return func(func(string, PartitionShareState) bool) {}
	}
	return c.sm.view().shareStateFrom("")
}

// StartOffset is the offset at which a share group begins anew in a partition. It is not negative.
type StartOffset struct {
	Partition ident.RaftGroupID
	Offset    int64
}

// ResetShareState makes a share group without members begin anew at these offsets. It creates the group if there is
// none. It returns 0 or Kafka's code.
func (c *shareStateRequests) ResetShareState(ctx context.Context, id string, starts []StartOffset) int16 {
	updates := make([]sharestate.Update, len(starts))
	for i, s := range starts {
		updates[i] = sharestate.Update{Kind: sharestate.Reset, Group: id, Partition: s.Partition, Offset: s.Offset}
	}
	return c.operate(ctx, id, updates, true)
}

// DeleteShareState deletes the share-partition state of a group without members. It returns 0 or Kafka's code.
func (c *shareStateRequests) DeleteShareState(ctx context.Context, id string, partitions []ident.RaftGroupID) int16 {
	updates := make([]sharestate.Update, len(partitions))
	for i, p := range partitions {
		updates[i] = sharestate.Update{Kind: sharestate.Delete, Group: id, Partition: p}
	}
	return c.operate(ctx, id, updates, false)
}

// operate stores the state updates of an operator, which all have the same size. Apply checks the group again.
func (c *shareStateRequests) operate(ctx context.Context, id string, updates []sharestate.Update, creates bool) int16 {
	return codeOf(c.store(ctx, func() (e shareStateEntry, err error) {
		stored, classic := c.sm.group(id), c.live.groups[id]
		switch joining := c.live.nextGen[id] != nil || (classic != nil && len(classic.members) > 0); {
		case id == "" || len(id) > maxString:
			return e, kerr.InvalidGroupID
		case len(updates) > 0 && len(updates) > raftgroup.MaxEntry/updates[0].Size():
			return e, kerr.InvalidRequest
		case stored != nil && !stored.isShare(), stored == nil && (!creates || joining):
			return e, kerr.GroupIDNotFound
		case stored.hasMembers():
			return e, errKept
		}
		c.live.version++
		return shareStateEntry{c.live.version, c.sm.view().withSubscriptionMarks(c.live.cluster.Image(), updates)}, nil
	}))
}

// DropShareState deletes the state of all share groups in partitions that are gone. After an error the rest stays for
// the next call.
func (c *shareStateRequests) DropShareState(ctx context.Context, gone func(ident.RaftGroupID) bool) {
	var updates []sharestate.Update
	for id, p := range c.AllShareState() {
		if gone(p.Partition) {
			updates = append(updates, sharestate.Update{Kind: sharestate.Delete, Group: id, Partition: p.Partition})
		}
	}
	_ = c.storeUpdates(ctx, updates)
}
