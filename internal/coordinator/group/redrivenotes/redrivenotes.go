// Package redrivenotes has the state with which a coordinator redrives each dead-letter record exactly once: its stored
// form, and the changes that it allows. It does no I/O.
//
// A dead-letter topic has only dead-letter records, because other applications read it. So the state of a share group
// GROUP is stored as committed offsets of the consumer group GROUP.retried:
//
//   - A note says which records in a partition of a dead-letter topic are handled.
//   - A ticket allows one batch of redriven records in a partition of a queue.
//
// docs/internals/formats/group.md has their format. group.Coordinator stores them, and package redrive sends the
// batches. A transaction could not replace the tickets, because share groups also get aborted records.
//
// # Rules
//
//   - N1: A note never expires, and only the typed methods of the coordinator change it. It is deleted with its topic.
//   - N2: A change is computed from the state that it replaces. The coordinator has one such entry of a group on its
//     way, and appends it only in the term in which it has compared the state.
//   - N3: Before records are sent to a partition, a ticket with a new producer id is stored beside the notes. Each run
//     sends its batch with that id and the sequence 0, so the partition takes only one batch for a ticket.
//   - N4: A run sends only records that are pending in the same State in which it has read the ticket.
//   - N5: A ticket is closed only when its batch is in the partition. The same entry notes the records of that batch.
//     Any run can do this, because each redriven record names its dead-letter record.
package redrivenotes

import (
	"context"
	"strings"

	"chronik/internal/base/kafkaext"
)

// Suffix follows the name of the share group in that of its notes.
const Suffix = kafkaext.NotesSuffix

// ticketPrefix begins the metadata of a ticket. The producer id follows, unless the ticket is closed.
const ticketPrefix = "chronik-retry:"

// IsTicket reports whether a committed offset is a ticket.
func IsTicket(group, metadata string) bool {
	return strings.HasSuffix(group, Suffix) && strings.HasPrefix(metadata, ticketPrefix)
}

// IsClosedTicket reports whether the metadata of a committed offset is that of a closed ticket.
func IsClosedTicket(metadata string) bool { return metadata == ticketPrefix }

// Store is the state of one share group in its coordinator, with the permissions of one user. After an error, a change
// may still be stored. Each change is safe to repeat.
type Store interface {
	// State has all changes that were acknowledged before the call.
	State(ctx context.Context) (*State, error)
	// CheckWritable returns the error that a change of the notes about a topic would have.
	CheckWritable(topic string) error
	// ReplaceTicket stores the result of State.ReplaceTicket.
	ReplaceTicket(ctx context.Context, change TicketChange) error
	// Dismiss stores the result of State.Dismiss.
	Dismiss(ctx context.Context, marks Marks) error
}
