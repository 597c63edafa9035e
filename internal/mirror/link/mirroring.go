package link

import (
	"slices"

	"chronik/internal/cluster/metadata"
)

// This file has the conditions on the state of a mirrored topic that several parts ask for.

// IsFetching reports whether the leaders of a topic fetch from the source.
func IsFetching(c *metadata.Mirroring) bool {
	return c.Live() && c.State != metadata.Paused && c.Stopped == metadata.Stop{}
}

// BeforeCutover reports whether no partition of the topic can have taken writes of clients.
func BeforeCutover(c *metadata.Mirroring) bool { return c.Live() && c.State != metadata.CuttingOver }

// MayCopyBack reports whether a topic has a rollback, or is about to get one. Its leaders may have newer metadata.
func MayCopyBack(c *metadata.Mirroring) bool { return c.CopiesBack() || c.Promotion.KeepMs > 0 }

// IsPartial reports whether the copy of a topic has never caught up, or never will again.
func IsPartial(c *metadata.Mirroring) bool {
	return !c.Complete || slices.Contains([]string{StopDeleted, StopReplaced, StopDiverged}, c.Stopped.Reason)
}

// Reasons why a mirrored topic stops.
const (
	StopDiverged = "diverged"
	StopDeleted  = "deleted"
	StopReplaced = "replaced"
	StopTooOld   = "too old"
	StopRefused  = "refused"
	StopCorrupt  = "damaged"
	// StopLateWrite stops only a rollback: the source has records of others.
	StopLateWrite = "late records"
)
