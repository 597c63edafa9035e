package kafka

import (
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
)

// isMirrored reports whether a source still decides about the records of a partition.
func isMirrored(t *metadata.Topic, p Partition) bool {
	return p.IsMirror() || t.Mirroring.Live() && !p.MirrorEnded()
}

// gated is a partition that a mirror has created. Its writes may be refused, wait for the cutover, or go to the source.
type gated struct {
	Partition
	mp *metadata.Partition
	c  *produce
}

// Append implements Partition.
func (g gated) Append(batch []byte, opt partition.AppendOptions, done func(partition.AppendResult)) {
	if g.c.h.cluster.Mirrors().Append(g.mp, batch, opt, done) {
		g.c.parked = true
	}
}
