//go:build integration

package main

import (
	"context"
	"log/slog"
	"strings"

	"chronik/internal/base/replicastate"
)

// halts reads the log of one run of a node, and checks that a fault explains each replica that halts or is quarantined.
// A look after each step would miss those that are replaced at once.
type halts struct {
	slog.Handler
	n    *node
	disk *mount
}

// Handle implements slog.Handler.
func (h halts) Handle(ctx context.Context, r slog.Record) error {
	err := h.Handler.Handle(ctx, r)
	if strings.HasPrefix(r.Message, "halted replica") || strings.HasPrefix(r.Message, "quarantined replica") {
		reason := r.Message
		for a := range r.Attrs {
			reason += ", " + a.String()
		}
		h.n.lostReplica(h.disk, reason)
	}
	if strings.HasPrefix(r.Message, "raftlog is corrupt beyond repair") {
		h.n.lostReplica(h.disk, r.Message)
		h.n.disk.age() // like an older copy, it gets a new identity
		h.n.w.count("raftlogs beyond repair", 1)
	}
	if strings.HasPrefix(r.Message, "data directory is a restored copy") && h.n.disk.isFlipped() {
		h.n.disk.age() // to its peers, a disk that has lost the end of its Raft log is an older copy
	}
	if strings.HasPrefix(r.Message, "raftlog has lost writes") {
		h.n.lostReplica(h.disk, r.Message)
		h.n.w.count(unsureNodes, 1)
	}
	if strings.HasPrefix(r.Message, "handler panic") {
		h.n.w.fail("no request makes a handler panic", "node %d: %s", h.n.id, r.Message)
	}
	if strings.HasPrefix(r.Message, "replica has missed passes of compaction") {
		h.n.w.count("replicas seen halted behind compaction", 1)
	}
	if c := h.n.w.check; c != nil && strings.HasPrefix(r.Message, "Installing snapshot") && c.filled.Load() != 0 {
		c.filled.Or(1 << h.n.id) // the sender may have removed records ahead of their entry
	}
	if strings.HasPrefix(r.Message, "lost contact with node") {
		h.n.w.count(lostContacts, 1)
	}
	h.n.w.histories.noteLog(h.n, r.Message)
	h.disk.spend(costLine, true)
	return err
}

// WithAttrs implements slog.Handler.
func (h halts) WithAttrs(attrs []slog.Attr) slog.Handler {
	return halts{h.Handler.WithAttrs(attrs), h.n, h.disk}
}

// WithGroup implements slog.Handler.
func (h halts) WithGroup(name string) slog.Handler {
	return halts{h.Handler.WithGroup(name), h.n, h.disk}
}

// lostReplica checks why a replica is halted or quarantined.
func (n *node) lostReplica(m *mount, reason string) {
	n.disk.mu.Lock()
	dead, harmed := m.dead, n.disk.harmed
	n.disk.mu.Unlock()
	needsSnapshot := strings.Contains(reason, replicastate.ErrMissedCompaction.Error())
	if !dead && !harmed && !needsSnapshot {
		n.w.fail("no replica halts without a cause", "node %d: %s", n.id, reason)
	}
}
