package raftgroup

import (
	"errors"
	"slices"
	"strings"
	"syscall"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftlog"
)

// DamageKind names the damaged part of a replica's stored data, or how damaged records were found.
type DamageKind string

// Kinds of damage.
const (
	DamagedLog        DamageKind = "log"        // entries in the raftlog
	DamagedCheckpoint DamageKind = "checkpoint" // a checkpoint, or the files that belong to it, at the start
	DamagedFiles      DamageKind = "files"      // files that cannot be written, synced or applied to
	DamagedRead       DamageKind = "read"       // records, found by a read
	DamagedTransfer   DamageKind = "transfer"   // records or files, found while they were sent to another node
)

// ErrMissedCompaction is the reason of a replica that was away for several passes of compaction. Nothing is damaged.
var ErrMissedCompaction = errors.New("apply waits for a file that was replaced")

// knownReasons are the errors that ParseReason finds. Nodes of other releases know their texts, so these never change.
var knownReasons = append([]error{ErrNoSoundCopy, ErrRepairFailed, syscall.ENOSPC}, harmless...)

// ParseReason returns the known errors that the Reason of a replica names, for errors.Is. Nodes report a reason only
// as a text.
func ParseReason(reason string) error {
	if reason == "" {
		return nil
	}
	var found []error
	for _, err := range knownReasons {
		if strings.Contains(reason, err.Error()) {
			found = append(found, err)
		}
	}
	return errors.Join(found...)
}

// harmless has the errors that stop a replica although its data and its disk are sound.
var harmless = []error{codec.ErrNewer, ErrMissedCompaction, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}

// isDamage reports whether an error that stops a replica gives a reason to distrust the disk.
func isDamage(err error) bool {
	return !vfs.IsNoSpace(err) && !slices.ContainsFunc(harmless, func(e error) bool { return errors.Is(err, e) })
}

// noticed reports damage to Options.OnDamage.
func (r *shared) noticed(kind DamageKind, err error) {
	if on := r.h.opt.OnDamage; on != nil && isDamage(err) {
		on(Damage{Kind: kind, Replica: r.spec.Replica, Name: r.spec.Name, Err: err})
	}
}

// Damage is damaged data of a replica on this node.
type Damage struct {
	Kind    DamageKind
	Replica ident.ReplicaID
	Name    string // of the group
	Err     error
}

// damageAtStart returns the kind of an error of load.
func damageAtStart(err error) DamageKind {
	if errors.Is(err, raftlog.ErrCorrupt) {
		return DamagedLog
	}
	return DamagedCheckpoint
}
