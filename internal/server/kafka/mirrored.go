package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
)

// isMirrored reports whether a source still decides about the records of a partition.
func isMirrored(t *metadata.Topic, p Partition) bool {
	return p.IsMirror() || (t.Mirroring.Live() && !p.MirrorEnded())
}

// commitRefusal returns the error for offsets of a topic that returns to the source of its mirror, else nil. A commit
// asks before and after it is stored. So each acknowledged offset is there when the revert reads them (rule M34).
func commitRefusal(img *metadata.Image, topic string) error {
	if t := img.Topic(topic); t != nil && t.Mirroring.RefusesCommits() {
		return t.Returned()
	}
	return nil
}

// commitCode returns the code for an offset that the coordinator has answered with a code.
func commitCode(img *metadata.Image, topic string, code int16) int16 {
	if code == 0 && commitRefusal(img, topic) != nil {
		return kerr.PolicyViolation.Code
	}
	return code
}
