package snapsend

import (
	"context"
	"errors"
	"fmt"
	"io"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

// smallBlob is the largest blob of a small snapshot.
const smallBlob = 128 << 10

var errNotSmall = errors.New("the snapshot is not small")

// Capture is the applied state of a replica. It is at least as new as the last applied membership change (correctness
// rule 14).
type Capture interface {
	// Describe returns the header of its checkpoint, and the first index of the replica's log. It fails if the replica
	// must not give its files to others (correctness rule 35).
	Describe() (header checkpoint.Checkpoint, logFirst ident.Index, err error)
	WriteBlob(w io.Writer) (int64, error)
	ReadAt(name string, p []byte, off int64) error
	Release()
}

// sendBatches sends batches to one node, one after the other, until no snapshot waits. Those that come meanwhile form
// the next batch.
func (q *Queue) sendBatches(d *destination) {
	for tickets := q.nextBatch(d); len(tickets) > 0; tickets = q.nextBatch(d) {
		for len(tickets) > 0 && q.ctx.Err() == nil {
			tickets = q.sendBatch(tickets)
		}
	}
}

// sendBatch sends one batch, and returns the tickets that did not fit.
func (q *Queue) sendBatch(tickets []*ticket) (rest []*ticket) {
	batch := &snapshot.Batch{From: q.opt.Node}
	var sent []*ticket
	bytes, files := 0, 0
	for i, c := range captureAll(q.ctx, tickets) {
		t := tickets[i]
		if c == nil {
			t.attempt.continueWith((*Offers).sendAlone)
			continue
		}

		if bytes >= snapshot.BatchBytes || files >= snapshot.BatchFiles {
			rest = append(rest, t)
		} else if small, err := q.readSmall(t, c); err != nil {
			t.attempt.continueWith((*Offers).sendAlone)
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

	taken, err := q.opt.Server.SendBatch(q.ctx, q.opt.Caller, sent[0].node, batch)
	if err != nil {
		q.opt.Logger.Debug("batch of snapshots failed", "peer", sent[0].node, "snapshots", len(sent), "err", err)
	}

	for i, t := range sent {
		if err == nil && taken[i] {
			t.attempt.continueWith((*Offers).expectReports)
		} else {
			t.attempt.continueWith((*Offers).sendAlone)
		}
	}
	return rest
}

// captureAll captures the state of each ticket's replica. It is nil for a replica that gives none.
func captureAll(ctx context.Context, tickets []*ticket) []Capture {
	all := make([]Capture, len(tickets))
	g := sched.NewGathering(len(tickets))
	for i, t := range tickets {
		t.attempt.offers.leader.Capture(func(c Capture) {
			// The batch does not get a capture that arrives after ctx has ended, so it is released here.
			if !g.Answer(func() { all[i] = c }) && c != nil {
				c.Release()
			}
		})
	}

	g.Wait(ctx)
	return all
}

// readSmall brings a captured state into memory, if it is small.
func (q *Queue) readSmall(t *ticket, c Capture) (s snapshot.Small, err error) {
	header, logFirst, err := c.Describe()
	if err != nil {
		return s, err
	}
	size := int64(0)
	for _, f := range header.Files {
		size += f.Size
	}
	if len(header.Files) > snapshot.SmallFiles || !q.opt.Server.IsSmall(header.Group, size) {
		return s, errNotSmall
	}

	s = snapshot.Small{
		Group: header.Group, Leader: t.attempt.offers.cfg.Replica, To: t.attempt.to, Term: t.term, First: logFirst,
	}
	s.Checkpoint, err = checkpoint.Encode(header, checkpoint.None, func(w io.Writer) (int64, error) {
		return c.WriteBlob(&smallWriter{to: w})
	})
	if err != nil {
		return s, fmt.Errorf("encode the state at index %d: %w", header.Point.Index, err)
	}

	for _, f := range header.Files {
		data := make([]byte, f.Size)
		if err := c.ReadAt(f.Name, data, 0); err != nil {
			return s, err
		}
		if err := q.opt.Server.CheckSent(header.Group, f.Name, data, 0); err != nil {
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
