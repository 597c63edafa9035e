package mirror

import (
	"fmt"

	"chronik/internal/base/ident"
)

// startToCopy returns the log start that the mirrored partition takes. It is that of the source, unless the topic
// is held after a restore or recovery: the mirrored partition may then have the only records that are left. If the
// source has removed records after the end of the mirrored partition, it can only go on without all
// of its own. Then it waits for the release, and ok is false.
func (f *fetchedPartition) startToCopy() (start int64, ok bool) {
	own := f.p.LogStartOffset()
	switch {
	case f.topic.Hold == nil || own >= f.next:
		return f.start, true
	case f.start > f.next:
		f.wait(fmt.Errorf("partition %d begins at offset %d in the source, after its end here, and its restored "+
			"records are held: 'chronik cluster release %s' removes them and lets the copy go on", f.key.Partition,
			f.start, f.key.Topic))
		return 0, false
	}
	return min(own, f.start), true
}

// SourceStart returns the log start of the source of a partition that this node leads; -1 if it is unknown.
func (m *Mirrors) SourceStart(group ident.RaftGroupID) int64 {
	t, _ := m.opt.Metadata.Image().TopicOf(group)
	if t == nil || t.Mirroring == nil {
		return -1
	}
	l := m.link(t.Mirroring.Mirror)
	if l == nil {
		return -1
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.partitions[group]; f != nil {
		return f.start
	}
	return -1
}
