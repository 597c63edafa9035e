package group

import (
	"context"
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/raft/raftgroup"
)

// progressRequests serves the progress of share groups to the leaders of partitions and to operators. Its methods
// block, for Options.ProposeTimeout at most.
type progressRequests struct {
	*leadership
	sm   *StateMachine
	live *liveGroups
}

// store proposes the entry that entry returns under the lock, and waits until it is applied.
func (c *leadership) store(ctx context.Context, entry func() (progressEntry, error)) error {
	done := make(chan error, 1)
	c.shard.Do(func() {
		var e progressEntry
		err := c.shard.Err()
		if err == nil {
			e, err = entry()
		}
		if err != nil || len(e.orders) == 0 {
			done <- err
			return
		}
		c.propose(encodeProgress(c.nowMs(), e), func(err error) { done <- err })
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return raftgroup.ErrTimeout
	}
}

// storeOrders stores any number of orders, one entry after the other.
func (c *leadership) storeOrders(ctx context.Context, orders []sharestate.Order) error {
	for some := range inEntries(orders) {
		if err := c.store(ctx, func() (progressEntry, error) { return progressEntry{orders: some}, nil }); err != nil {
			return err
		}
	}
	return nil
}

// inEntries divides orders into parts of about sweepBytes.
func inEntries(orders []sharestate.Order) iter.Seq[[]sharestate.Order] {
	return func(yield func([]sharestate.Order) bool) {
		from, size := 0, 0
		for i := range orders {
			size += orders[i].Size()
			if size <= sweepBytes && i < len(orders)-1 {
				continue
			}
			if !yield(orders[from : i+1]) {
				return
			}
			from, size = i+1, 0
		}
	}
}

// Order answers the orders of a node that leads partitions. They share one entry. If none of them changes anything, a
// read index takes its place. After an error the orders may still be applied.
func (c *progressRequests) Order(ctx context.Context, orders []sharestate.Order) ([]sharestate.Answer, error) {
	var e progressEntry
	img := c.live.cluster.Image()
	c.sm.mu.RLock()
	for i := range orders {
		o, st := &orders[i], c.sm.st
		switch changes := st.refusal(o) == sharestate.Same && st.progressFor(o).Allows(o); {
		case changes && o.Kind == sharestate.Open:
			e.orders = append(e.orders, st.beginOrders(img, *o)...)
		case changes, o.Kind == sharestate.Store: // a deposed leader may not know its progress yet, so apply judges it
			e.orders = append(e.orders, *o)
		}
	}
	c.sm.mu.RUnlock()
	var err error
	if len(e.orders) > 0 {
		err = c.store(ctx, func() (progressEntry, error) { return e, nil })
	} else {
		err = c.shard.Confirm(ctx)
	}
	if err != nil {
		return nil, err
	}
	answers := make([]sharestate.Answer, len(orders))
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	for i := range orders {
		o := &orders[i]
		if answers[i].Code = c.sm.st.refusal(o); answers[i].Code == sharestate.Same {
			answers[i] = c.sm.st.progressFor(o).Answer(o)
		}
		if answers[i] == (sharestate.Answer{Code: sharestate.Other}) && img.Partition(o.Partition) == nil {
			answers[i].Code = sharestate.NoMember // so the leader asks again with the next fetch, and not at once
		}
	}
	return answers, nil
}

// Progress returns the progress of a share group, with all changes before the call, or Kafka's code. Other groups have
// none. A new partition has the start offset 0 before its first fetch (rule Q10).
func (c *progressRequests) Progress(ctx context.Context, id string) ([]PartitionProgress, int16) {
	if len(id) > maxString {
		return nil, errInvalidGroup
	}
	if err := c.shard.Confirm(ctx); err != nil {
		return nil, codeOf(err)
	}
	img := c.live.cluster.Image()
	return c.sm.view().shownProgress(img, newTopicFinder(img), id), 0
}

// AllProgress iterates over the stored progress of all share groups at the moment of the call, with their ids. It
// includes bookmarks, whose partitions do not exist. It yields none unless the Coordinator serves.
func (c *progressRequests) AllProgress() iter.Seq2[string, PartitionProgress] {
	if !c.Ready() {
		return func(func(string, PartitionProgress) bool) {}
	}
	return c.sm.view().progressFrom("")
}

// StartOffset is the offset at which a share group begins anew in a partition. It is not negative.
type StartOffset struct {
	Partition ident.GroupID
	Offset    int64
}

// ResetProgress makes a share group without members begin anew at these offsets. It creates the group if there is none.
// It returns 0 or Kafka's code.
func (c *progressRequests) ResetProgress(ctx context.Context, id string, starts []StartOffset) int16 {
	orders := make([]sharestate.Order, len(starts))
	for i, s := range starts {
		orders[i] = sharestate.Order{Kind: sharestate.Reset, Group: id, Partition: s.Partition, Offset: s.Offset}
	}
	return c.operate(ctx, id, orders, true)
}

// DeleteProgress deletes progress of a share group without members. It returns 0 or Kafka's code.
func (c *progressRequests) DeleteProgress(ctx context.Context, id string, partitions []ident.GroupID) int16 {
	orders := make([]sharestate.Order, len(partitions))
	for i, p := range partitions {
		orders[i] = sharestate.Order{Kind: sharestate.Delete, Group: id, Partition: p}
	}
	return c.operate(ctx, id, orders, false)
}

// operate stores the orders of an operator, which all have the same size. Apply checks the group again.
func (c *progressRequests) operate(ctx context.Context, id string, orders []sharestate.Order, creates bool) int16 {
	return codeOf(c.store(ctx, func() (e progressEntry, err error) {
		stored, classic := c.sm.group(id), c.live.groups[id]
		switch joining := c.live.modern[id] != nil || classic != nil && len(classic.members) > 0; {
		case id == "" || len(id) > maxString:
			return e, kerr.InvalidGroupID
		case len(orders) > 0 && len(orders) > raftgroup.MaxEntry/orders[0].Size():
			return e, kerr.InvalidRequest
		case stored != nil && !stored.isShare(), stored == nil && (!creates || joining):
			return e, kerr.GroupIDNotFound
		case stored.hasMembers():
			return e, errKept
		case stored == nil && !c.live.cluster.Upgraded():
			return e, kerr.UnsupportedVersion
		}
		c.live.version++
		return progressEntry{c.live.version, c.sm.view().withBookmarks(c.live.cluster.Image(), orders)}, nil
	}))
}

// DropProgress deletes the progress of all share groups in partitions that are gone. After an error the rest stays for
// the next call.
func (c *progressRequests) DropProgress(ctx context.Context, gone func(ident.GroupID) bool) {
	var orders []sharestate.Order
	for id, p := range c.AllProgress() {
		if gone(p.Partition) {
			orders = append(orders, sharestate.Order{Kind: sharestate.Delete, Group: id, Partition: p.Partition})
		}
	}
	_ = c.storeOrders(ctx, orders)
}
