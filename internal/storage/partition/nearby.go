package partition

import "chronik/internal/base/ident"

// ServeReaders reports whether this replica is a follower that may serve consumers. A caller that waits for records
// repeats the call every second.
func (p *Partition) ServeReaders() bool {
	return p.replica.ServeReaders() && p.sm.role.Load() != nil && !p.sm.waitsForOrigin()
}

// SentReaders records that this leader has sent consumers to the replica on another node.
func (p *Partition) SentReaders(to ident.NodeID) { p.replica.SentReaders(to) }

// ReadApplied is Read or ReadCommitted on any replica. The watermarks are those of this replica: its segments contain
// only committed records, but it may lack the newest.
func (p *Partition) ReadApplied(offset int64, maxBytes int, committed bool) (ReadResult, error) {
	r := p.sm.role.Load()
	if r == nil {
		return p.readRecords(offset, maxBytes, committed, false, -1)
	}
	return p.readRecords(offset, maxBytes, committed, true, r.epoch)
}
