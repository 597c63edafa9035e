// Package letternotes has the names on which commands and coordinators agree for the notes about dead letters.
//
// A dead-letter topic has only letters, because other programs read it. So the handled letters of a share group GROUP
// are noted as committed offsets of the consumer group GROUP.retried. docs/internals/formats/group.md has their format.
//
// # Rules
//
//   - N1: A note never expires, and only Chronik's own clients change it. It is deleted with its topic.
//   - N2: A command changes notes by compare-and-swap. The coordinator has one such entry of a group on its way.
//   - N3: Before jobs are sent to a partition, a ticket with a new producer id is stored beside the notes. Each command
//     sends its batch with that id and the sequence 0, so the partition takes only one batch for a ticket.
//   - N4: A command sends only jobs whose letters wait in the same answer in which it has read the ticket.
//   - N5: A ticket is closed only when its batch is in the partition. The same commit notes the letters of that batch.
//     Any command can do this, because each job names its letter.
package letternotes

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
)

// Suffix follows the name of the share group in that of its notes.
const Suffix = ".retried"

// TicketPrefix begins the metadata of a ticket. The producer id follows, unless the ticket is closed.
const TicketPrefix = "chronik-retry:"

// IsTicket reports whether a committed offset is a ticket.
func IsTicket(group, metadata string) bool {
	return strings.HasSuffix(group, Suffix) && strings.HasPrefix(metadata, TicketPrefix)
}

// Tag is an empty tagged field. A partition of an OffsetFetch response for all topics has it if its offset is a note.
// A node also adds it to an OffsetCommit request that may change notes without a condition.
const Tag = api.DetailTag + 1

// Tagged reports whether Tag is among the fields.
func Tagged(tags *kmsg.Tags) (ok bool) {
	tags.Each(func(tag uint32, _ []byte) { ok = ok || tag == Tag })
	return ok
}

const conditionPrefix = "chronik-if:"

// Condition returns the member id that makes a commit conditional. It is stored only while OffsetFetch returns the same
// as before does, for all its partitions. Otherwise the error is INVALID_UPDATE_VERSION. Nodes up to release 0.6.1
// ignore this member id.
func Condition(req *kmsg.OffsetCommitRequest, before func(topic string, partition int32) (int64, string)) string {
	var sum [sha256.Size]byte
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			offset, metadata := before(t.Topic, p.Partition)
			sum = sha256.Sum256(fmt.Appendf(sum[:], "%d %s", offset, metadata))
		}
	}
	return fmt.Sprintf("%s%x", conditionPrefix, sum)
}

// IsConditional reports whether a commit has a Condition.
func IsConditional(req *kmsg.OffsetCommitRequest) bool {
	return req.Generation < 0 && strings.HasPrefix(req.MemberID, conditionPrefix) &&
		strings.HasSuffix(req.Group, Suffix)
}
