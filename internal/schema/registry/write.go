package registry

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/security/audit"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// This file has the only way into the log: the lock, the takeover and the gate for producers.

// write lets decide look at a view that has the whole log, and appends the records that it returns. decide must not
// parse or compare schemas (rule G2). It may still run after an error of ctx.
func (c *call) write(describe string, decide func() ([]change, error)) error {
	return c.locked(func() error {
		state := c.view.summary()
		owns := state.owner == c.topicID
		if !owns && state.used {
			return errNotTakenOver
		}
		changes, err := decide()
		if err != nil || len(changes) == 0 || c.dry {
			return err
		}
		if !owns {
			if err := c.takeOver(true); err != nil {
				return err
			}
		}
		return c.appendAudited(describe, changes)
	})
}

var errNotTakenOver = NotPermitted.Errorf("another registry writes the topic %s, so this one only reads: "+
	"run 'chronik schema takeover'", Topic)

// locked runs a step with the lock, after the view has caught up. The step outlives its request (rule G1).
func (c *call) locked(step func() error) error {
	if !c.dry {
		if err := c.reauthorize(); err != nil {
			return err
		}
	}
	if err := c.writing.take(c.ctx); err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() {
		defer c.writing.release()
		err := c.catchUp(c.life)
		if c.life.Err() != nil { // an append may still be on its way
			err = partition.ErrNotLeader
		}
		if err == nil {
			err = step()
		}
		result <- err
	}()
	select {
	case err := <-result:
		return err
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

// appendAudited is append for the change of a client, which gets an audit line (rule A31).
func (c *call) appendAudited(describe string, changes []change) error {
	err := c.append(changes...)

	line := audit.Change{Operation: c.routeName(), Resource: audit.Subject, Name: c.subject, Text: describe}
	if isContext(c.subject) {
		line.Resource = audit.Cluster
	}
	switch {
	case err == nil:
	case errors.Is(err, partition.ErrLeadershipLost), errors.Is(err, partition.ErrTimeout),
		errors.Is(err, partition.ErrNotEnoughReplicasAfterAppend), errors.Is(err, partition.ErrStorage):
		line.Outcome, line.Reason = audit.Unknown, err.Error()
	default:
		line.Outcome, line.Reason = audit.Failed, err.Error()
	}
	c.opt.Cluster.Changed(c.client, line)
	return err
}

// append writes one batch (rule G3), and returns when the view has it.
func (t *term) append(changes ...change) error {
	var b record.Builder
	now := t.opt.Wall().UnixMilli()
	for _, c := range changes {
		b.Append(record.Record{Timestamp: now, Key: c.key, Value: c.value})
	}
	batch, err := b.Build()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	t.log.AppendOwn(batch, t.epoch, func(err error) { done <- err })
	select {
	case err = <-done:
	case <-t.life.Done():
		err = partition.ErrLeadershipLost
	}
	if err == nil {
		_ = t.catchUp(t.life) // the write has succeeded; each later request catches up itself
	}
	return err
}

// ownRecord returns Chronik's own record. owner is empty if producers write the topic.
func (t *term) ownRecord(owner string) change {
	return put(ownKey, ownValue{Topic: owner, IDs: t.view.highest(), acceptedLoss: t.accepted()})
}

// prepareWait bounds the change of the topic's settings.
const prepareWait = 4 * time.Second

// takeOver makes Chronik the only writer. The caller holds the lock. With ifUnused, it refuses a topic with records.
//
//  1. The gate closes.
//  2. A NOOP is appended. Each batch that has passed the gate is in the log before it, or never.
//  3. Chronik's own record is appended, unless a transaction is open.
//  4. The gate opens, and follows the view.
func (c *call) takeOver(ifUnused bool) error {
	ctx, cancel := context.WithTimeout(c.life, prepareWait)
	defer cancel()
	if err := c.opt.Cluster.Prepare(ctx); err != nil {
		return err
	}
	c.gate.closeUntil(math.MaxInt64)
	defer func() { c.gate.closeUntil(c.log.LastStable()) }()
	err := c.append(change{key: noopKey.spelling()})
	if errors.Is(err, partition.ErrLeadershipLost) {
		return ErrAgain // a NOOP has no effect
	}
	if err == nil {
		err = c.catchUp(c.life)
	}
	switch {
	case err != nil:
		return err
	case c.log.LastStable() < c.log.HighWatermark():
		return NotPermitted.Errorf("a producer has an open transaction in the topic %s: stop it, and try again", Topic)
	case ifUnused && c.view.summary().used:
		return errNotTakenOver
	}
	return c.appendAudited("take over the topic "+Topic, []change{c.ownRecord(c.topicID)})
}

// gate keeps the batches of producers out of the log during a takeover. It is locked only while a batch is proposed.
type gate struct {
	sync.RWMutex
	until int64 // the gate is closed until the view has all records before this offset
}

func (g *gate) closeUntil(offset int64) {
	g.Lock()
	defer g.Unlock()
	g.until = offset
}

// Gate is the partition.Gate of the topic. After the takeover only plain NOOP records pass, with which another registry
// finds the end of the log (rule G8).
func (r *Registry) Gate(batch []byte, propose func(epoch int32)) error {
	r.gate.RLock()
	defer r.gate.RUnlock()
	t := r.leadership()
	switch {
	case t == nil:
		return partition.ErrNotLeader
	case !t.loaded.Load() || t.next.Load() < r.gate.until:
		r.wakeUp()
		return fmt.Errorf("%w: the schema registry is reading the topic %s", partition.ErrBusy, Topic)
	case t.view.summary().owner == r.topicID && !isNoop(batch):
		return fmt.Errorf("%w: only Chronik's schema registry writes the topic %s; 'chronik schema takeover --undo' "+
			"ends that", kerr.PolicyViolation, Topic)
	}
	propose(t.epoch)
	return nil
}

var errNoNoop = errors.New("a record is no plain NOOP")

func isNoop(batch []byte) bool {
	b, err := record.Header(batch)
	if err != nil || b.IsTransactional() {
		return false
	}
	return nil == b.ForEachPlain(func(r record.Record) error {
		if e := decodeEntry(0, r.Key, nil); e.err != nil || e.Type != keyNoop || e.Chronik != 0 {
			return errNoNoop
		}
		return nil
	})
}
