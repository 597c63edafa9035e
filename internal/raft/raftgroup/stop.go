package raftgroup

import (
	"context"
	"math"
	"time"

	"chronik/internal/base/ident"
)

// Stop hands leadership over, takes last checkpoints and closes everything. When ctx ends, the first two are cut short;
// closing is not. No call of an Event, a Waiter or a state machine happens after it returns. The raftlog stays open and
// is closed by its owner afterwards.
func (h *Host) Stop(ctx context.Context) error {
	h.mu.Lock()
	if h.stopping {
		h.mu.Unlock()
		return ErrStopped
	}
	h.stopping = true
	h.mu.Unlock()
	h.opt.Server.SetFinder(nil)
	h.opt.Server.SetPreparer(nil, nil)
	h.opt.Server.OnCorruption(nil)
	h.handOver(ctx)
	h.lastCheckpoints(ctx)
	all := h.Replicas()
	for _, r := range all {
		r.shutdown(ErrStopped)
	}
	h.cancel()
	for _, r := range all {
		<-r.done
	}
	h.loops.Wait()
	h.pinPool.Close()
	h.checkpointPool.Close()
	h.timers.Close()
	h.apply.Close()
	h.raft.Close()
	return nil
}

// Silence stops all replicas at once: they send no vote and no acknowledgement any more, and hand nothing over. Call
// Stop afterwards. It is for a data directory that turns out to be restored from an older copy (correctness rule 18).
func (h *Host) Silence() {
	for _, r := range h.Replicas() {
		r.shutdown(ErrStopped)
	}
}

// handOver hands leaderships over to connected voters and waits until no other can be handed over. A leadership that
// has returned in a later term stays: the other node is stopping too, and the two would hand it back and forth.
// It gives up when no leadership has left for two election timeouts.
func (h *Host) handOver(ctx context.Context) {
	fewest, progress := math.MaxInt, time.Now()
	given := map[ident.ReplicaID]ident.Term{} // the term in which it was first handed over
	for {
		left := 0
		for _, r := range h.Replicas() {
			st := r.Status()
			if st.Role != RoleLeader || st.State != StateRunning || r.Alive() < 2 {
				continue
			}
			if term, ok := given[st.Replica]; ok && st.Term > term {
				continue
			}
			given[st.Replica] = st.Term
			left++
			r.TransferLeadership(0)
		}
		if left < fewest {
			fewest, progress = left, time.Now()
		}
		if left == 0 || time.Since(progress) >= 2*h.opt.ElectionTimeout {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(h.opt.HeartbeatInterval):
		}
	}
}

// lastCheckpointsMax bounds the time for the last checkpoints: they only save time at the next start.
const lastCheckpointsMax = 10 * time.Second

// lastCheckpoints makes the next start fast: fewer entries are applied again. A replica that waits for disk space is
// left out.
func (h *Host) lastCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastCheckpointsMax)
	defer cancel()
	all := h.Replicas()
	done := make(chan struct{}, len(all))
	n := 0
	for _, r := range all {
		st := r.Status()
		if (st.State == StateRunning || st.State == StateReceiving) && st.AppliedIndex > st.CheckpointIndex &&
			!r.toApply.waits() {
			r.takeLastCheckpoint(func(ident.Index, error) { done <- struct{}{} })
			n++
		}
	}
	for range n {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}
