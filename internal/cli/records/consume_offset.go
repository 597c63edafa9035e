package records

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
)

// checkOffset compares --offset with the range of its partition.
func (f *consumeFlags) checkOffset(topic string, s span) error {
	switch {
	case f.offset < 0:
	case f.offset > s.to:
		return hint.With(fmt.Errorf("offset %d is beyond the end of %s-%d, which is %d", f.offset, topic,
			f.partition, s.to),
			"without --offset, consume waits for new records")
	case f.exactOffset && (f.offset < s.from || f.offset == s.to):
		return f.noRecord(topic)
	case f.offset < s.from:
		f.only.warnings.once(fmt.Sprintf("the record at offset %d of %s-%d is deleted: the command starts at offset %d",
			f.offset, topic, f.partition, s.from))
	default:
		f.awaitsOffset = true
	}
	return nil
}

// checkFirst warns if the first record is not the one at --offset. With --exact-offset, that is an error.
func (f *consumeFlags) checkFirst(topic string, rec *kgo.Record) error {
	if !f.awaitsOffset {
		return nil
	}
	f.awaitsOffset = false
	switch {
	case rec.Offset == f.offset && !rec.Attrs.IsControl():
	case f.exactOffset:
		return f.noRecord(topic)
	default:
		f.only.warnings.once(f.noRecord(topic).Error() + ": the command starts with the next one")
	}
	return nil
}

func (f *consumeFlags) noRecord(topic string) error {
	kind := ui.Either(f.isolation == "read_committed", "committed record", "record")
	return hint.With(fmt.Errorf("%s-%d has no %s at offset %d", topic, f.partition, kind, f.offset),
		"compaction and retention remove records, and the end of a transaction takes an offset; without "+
			"--exact-offset, consume starts with the next record")
}
