package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/snapshot"
)

// install is a snapshot that is staged, and then the replica's state.
type install struct {
	index ident.Index
	term  ident.Term
	gen   uint64
	mem   *etcdraft.Membership
	dir   string
	blob  []byte
	size  int64 // of its data files
	// received and reused are its bytes by origin; from lists the sources of those received.
	received, reused int64
	from             []snapshot.SourceBytes
	// started is when the offer arrived, staged when the snapshot was complete.
	started, staged time.Time
	// level is that of its log lines.
	level slog.Level
	// uncache is due after the switch, which reads the newest segment again.
	uncache func()
}

// stage builds the next generation's directory from an offered snapshot. It returns when the snapshot is
// complete, durable and verified.
func (r *shared) stage(ctx context.Context, offer snapshot.Offer, gen uint64, p snapshot.Priority) (*install, error) {
	h := r.h
	started := time.Now()
	if err := r.dir.Anchor(); err != nil {
		return nil, err
	}
	// The transfer may link files of these replicas. They give no places meanwhile, but blocks may be on their way.
	for _, owner := range append(slices.Clone(r.earlier), r) {
		if err := owner.awaitLog(ctx); err != nil { // rule O13
			return nil, err
		}
	}
	var more []snapshot.ChunkSource
	if src := r.openBackup(ctx, offer.Bytes); src != nil {
		defer src.Close()
		more = append(more, src)
	}
	staged, err := h.opt.Receiver.Fetch(ctx, offer, snapshot.FetchOptions{
		Base: r.dir.Path(), Live: gen, Next: gen + 1, Donors: r.donors(), Reserve: h.opt.DiskReserve,
		Priority: p, Node: h.opt.Node, More: more,
	}, h.opt.Sender)
	if err != nil {
		return nil, err
	}
	stop := h.opt.Receiver.KeepPins(ctx, offer, h.opt.Sender)
	defer stop()
	inst, err := r.verifySnapshot(ctx, staged)
	if err != nil {
		return nil, staged.Failed(err)
	}
	inst.started = started
	return inst, nil
}

// verifySnapshot reads a staged snapshot and all its files. On a slow disk that takes long; ctx ends it.
func (r *shared) verifySnapshot(ctx context.Context, staged *snapshot.Staged) (*install, error) {
	ck, blob, err := checkpoint.Read(r.h.opt.FS, staged.Dir)
	if errors.Is(err, checkpoint.ErrCorrupt) {
		return nil, sentDamage(err)
	}
	if err != nil {
		return nil, err
	}
	if ck.Group != r.spec.Group {
		return nil, fmt.Errorf("%w: snapshot of group %d for group %d", ErrCorrupt, ck.Group, r.spec.Group)
	}
	if err := r.verifyStaged(ctx, staged.Dir, blob, ck); err != nil {
		return nil, err
	}
	mem, err := etcdraft.MembershipAt(ck)
	if err != nil {
		return nil, err
	}
	return &install{
		index:    ck.Point.Index,
		term:     ck.Point.Term,
		gen:      staged.Generation,
		mem:      mem,
		dir:      staged.Dir,
		blob:     blob,
		size:     sizeOf(CheckpointFiles(ck)),
		received: staged.BytesReceived,
		from:     staged.From,
		reused:   staged.BytesReused,
		uncache:  func() { staged.Uncache(r.h.opt.FS) },
	}, nil
}

// logStep logs a step of an install.
func (r *shared) logStep(inst *install, step string, more ...any) {
	if !r.log.Enabled(r.h.ctx, inst.level) {
		return
	}
	facts := append([]any{
		"topic", r.spec.Topic, "partition", r.spec.Partition, "index", inst.index, "term", inst.term,
		"bytes", inst.received, "reused", inst.reused,
	}, more...)
	r.log.Log(r.h.ctx, inst.level, step+r.spec.Name, append(facts, "took", time.Since(inst.started))...)
}

// fromText lists the sources and the bytes that each sent: "node 2: 1048576, node 1: 300".
func fromText(from []snapshot.SourceBytes) string {
	parts := make([]string, 0, len(from))
	for _, s := range from {
		parts = append(parts, fmt.Sprintf("%s: %d", s.Source, s.Bytes))
	}
	return strings.Join(parts, ", ")
}
