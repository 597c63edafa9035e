package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

// smallBlob is the largest blob of a small snapshot.
const smallBlob = 128 << 10

var errNotSmall = errors.New("the snapshot is not small")

// sendBatches sends batches to one node, one after the other, until no snapshot waits. Those that come meanwhile form
// the next batch.
func (q *transfers) sendBatches(d *destination) {
	for tickets := q.nextTickets(d); len(tickets) > 0; tickets = q.nextTickets(d) {
		for len(tickets) > 0 && q.h.ctx.Err() == nil {
			tickets = q.sendBatch(tickets)
		}
	}
}

// sendBatch sends one batch, and returns the tickets for which it had no room.
func (q *transfers) sendBatch(tickets []*ticket) (rest []*ticket) {
	h := q.h
	batch := &snapshot.Batch{From: h.opt.Node}
	var sent []*ticket
	bytes, files := 0, 0
	for i, c := range captureAll(h.ctx, tickets) {
		t := tickets[i]
		if c == nil {
			t.r.inAttempt(t.to, t.seq, (*offers).sendAlone)
			continue
		}
		if bytes >= snapshot.BatchBytes || files >= snapshot.BatchFiles {
			rest = append(rest, t)
		} else if small, err := t.read(c); err != nil {
			t.r.inAttempt(t.to, t.seq, (*offers).sendAlone)
		} else {
			batch.Snapshots = append(batch.Snapshots, small)
			sent = append(sent, t)
			bytes += small.Bytes()
			files += 1 + len(small.Files)
		}
		c.Release()
	}
	if len(sent) == 0 {
		return rest
	}
	taken, err := h.opt.Server.SendBatch(h.ctx, h.opt.Sender, sent[0].node, batch)
	if err != nil {
		h.log.Debug("batch of snapshots failed", "peer", sent[0].node, "snapshots", len(sent), "err", err)
	}
	for i, t := range sent {
		if err == nil && taken[i] {
			t.r.inAttempt(t.to, t.seq, (*offers).expectReports)
		} else {
			t.r.inAttempt(t.to, t.seq, (*offers).sendAlone)
		}
	}
	return rest
}

// captureAll captures the state of each ticket's replica. It is nil for a replica that gives none. A capture is at
// least as new as the last applied membership change (correctness rule 14).
func captureAll(ctx context.Context, tickets []*ticket) []*Captured {
	all := make([]*Captured, len(tickets))
	g := sched.NewGathering(len(tickets))
	for i, t := range tickets {
		t.r.capture(func(c *Captured, err error) {
			if !g.Answer(func() { all[i] = c }) && err == nil {
				c.Release()
			}
		})
	}
	g.Wait(ctx)
	return all
}

// read brings a captured state into memory, if it is small.
func (t *ticket) read(c *Captured) (s snapshot.Small, err error) {
	r, files := t.r, c.capture.Files()
	if r.damagedOrHalted.Load() { // correctness rule 35
		return s, errNotServing
	}
	if len(files) > snapshot.SmallFiles || !r.h.opt.Server.IsSmall(r.spec.Group, sizeOf(files)) {
		return s, errNotSmall
	}
	s = snapshot.Small{
		Group: r.spec.Group, Leader: r.spec.Replica, To: t.to, Term: t.term, First: ident.Index(r.firstIndex.Load()),
	}
	ck := c.at.header(r.spec.Group, files, time.Now())
	s.Checkpoint, err = checkpoint.Encode(ck, checkpoint.None, func(w io.Writer) (int64, error) {
		return c.capture.WriteTo(&smallWriter{to: w})
	})
	if err != nil {
		return s, fmt.Errorf("encode the state at index %d: %w", c.at.index, err)
	}
	for _, f := range ck.Files {
		data := make([]byte, f.Size)
		if err := c.ReadAt(f.Name, data, 0); err != nil {
			return s, err
		}
		s.Files = append(s.Files, snapshot.SmallFile{DataFile: f, Data: data})
	}
	return s, nil
}

// smallWriter refuses more than smallBlob bytes.
type smallWriter struct {
	to      io.Writer
	written int
}

func (w *smallWriter) Write(p []byte) (int, error) {
	w.written += len(p)
	if w.written > smallBlob {
		return 0, errNotSmall
	}
	return w.to.Write(p)
}
