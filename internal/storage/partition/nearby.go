package partition

import "chronik/internal/base/ident"

// ServeReaders reports whether this replica is a follower that may serve consumers. A caller that waits for records
// repeats the call every second.
func (p *Partition) ServeReaders() bool {
	return p.replica.ServeReaders() && p.sm.role.Load() != nil && !p.sm.waitsForOrigin()
}

// SentReaders records that this leader has sent consumers to the replica on another node.
func (p *Partition) SentReaders(to ident.NodeID) { p.replica.SentReaders(to) }
