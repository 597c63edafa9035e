package raftgroup

import (
	"context"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
)

// This file connects a state machine that is a Placer with the raftlog. The doc.go of package raftlog has the rules.

// pausePlaces gives no places for an election timeout. After a leader change clients send batches again, which apply
// refuses as duplicates, and each refusal makes the forecast wrong. One refusal often has more behind it.
func (r *raftCore) pausePlaces() { r.placesFrom = time.Now().Add(r.h.opt.ElectionTimeout) }

// makeWhole has the log store the entries that apply has not reached whole, and then lets apply go on (rule O2). After
// an error apply asks again, or the replica ends because of it.
func (r *raftCore) makeWhole() {
	if r.ended() {
		return
	}
	r.pausePlaces()
	r.placer.Forget()
	r.view.MakeWhole(ident.Index(r.applied.Load())+1, func(err error) {
		if err != nil {
			r.log.Warn("apply waits until the raftlog has its entries whole", "err", err)
			return
		}
		r.toApply.resume()
	})
}

// keptFiles returns, for each dropped file that the state machine keeps for the log, the last entry that refers to it.
func (r *raftCore) keptFiles() (last []ident.Index) {
	if r.placer == nil || r.stateless {
		return nil
	}
	for _, file := range r.placer.KeptFiles() {
		last = append(last, r.view.LastIn(file))
	}
	return last
}

// removeKeptFiles removes the dropped files to which only trimmed entries refer, when the trim is durable (rule O2).
func (r *raftCore) removeKeptFiles() {
	r.tasks.Go(func() {
		if r.awaitLog(r.h.ctx) == nil {
			r.placer.RemoveKeptFiles()
		}
	})
}

// awaitLog returns when the earlier appends and trims of the replica are durable, or have failed.
func (r *shared) awaitLog(ctx context.Context) error {
	return r.withLog(ctx, func(view *raftlog.View, done func(error)) { view.Sync(func(error) { done(nil) }) })
}

// vacatePlaces returns nil when the log refers to no blocks behind the applied entries (rule J3).
func (r *shared) vacatePlaces(ctx context.Context) error {
	return r.withLog(ctx, func(view *raftlog.View, done func(error)) {
		view.MakeWhole(ident.Index(r.applied.Load())+1, done)
	})
}

// withLog begins an operation of the log, behind an append that the raft worker is planning now, and waits for it.
func (r *shared) withLog(ctx context.Context, begin func(view *raftlog.View, done func(error))) error {
	return await(ctx, func(result chan<- error) {
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
			if r.view == nil {
				result <- nil
				return
			}
			begin(r.view, func(err error) { result <- err })
		})
	})
}
