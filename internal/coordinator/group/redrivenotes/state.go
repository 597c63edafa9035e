package redrivenotes

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
)

// State has the notes and the tickets of a share group at one moment. It never changes: the methods for changes return
// the offsets to store.
type State struct {
	group   string
	offsets map[kafkaext.TopicPartition]kafkaext.StoredOffset
}

// NewState returns the State in the committed offsets of a consumer group. A later offset replaces an earlier one.
func NewState(group string, offsets []kafkaext.StoredOffset) *State {
	s := &State{group, map[kafkaext.TopicPartition]kafkaext.StoredOffset{}}
	for _, o := range offsets {
		s.offsets[kafkaext.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o
	}
	return s
}

// IsEmpty reports whether nothing is stored.
func (s *State) IsEmpty() bool { return len(s.offsets) == 0 }

// Equal reports whether two States have the same offsets.
func (s *State) Equal(other *State) bool { return maps.Equal(s.offsets, other.offsets) }

func (s *State) errForeign() error {
	return api.Errorf(api.ErrConflict, "the group %s has offsets of another application. Chronik needs it to track "+
		"the dead-letter records that were redriven", s.group)
}

// notes returns the notes about a dead-letter topic, by partition.
func (s *State) notes(topic string) (map[int32]kafkaext.Note, error) {
	all := map[int32]kafkaext.Note{}
	for p, o := range s.offsets {
		if p.Topic != topic {
			continue
		}
		note, ok := noteOf(o.Offset, o.Metadata)
		if !ok {
			return nil, s.errForeign()
		}
		note.Partition = p.Partition
		all[p.Partition] = note
	}
	return all, nil
}

// Handled returns the handled offsets of a dead-letter topic.
func (s *State) Handled(topic string) (kafkaext.DeadLetterSet, error) {
	notes, err := s.notes(topic)
	handled := kafkaext.DeadLetterSet{}
	for partition, note := range notes {
		handled[partition] = note.Handled
	}
	return handled, err
}

// Describe returns the notes about a dead-letter topic, and the partitions with an open ticket.
func (s *State) Describe(topic string) (state kafkaext.RedriveState, _ error) {
	notes, err := s.notes(topic)
	if err != nil {
		return state, err
	}
	for _, partition := range slices.Sorted(maps.Keys(notes)) {
		state.Notes = append(state.Notes, notes[partition])
	}

	for _, p := range slices.SortedFunc(maps.Keys(s.offsets), kafkaext.TopicPartition.Compare) {
		if t, err := s.Ticket(p); err == nil && t.IsOpen() {
			state.Unfinished = append(state.Unfinished, p)
		}
	}
	return state, nil
}

// NoProducer is the Producer of a closed ticket.
const NoProducer = -1

// Ticket allows one batch of records in a partition of a queue (rule N3).
type Ticket struct {
	Queue    kafkaext.TopicPartition
	Producer int64
	// From is an offset of the queue. The batch is not before it.
	From int64
}

// IsOpen reports whether the partition may have a batch whose records are not noted yet.
func (t Ticket) IsOpen() bool { return t.Producer != NoProducer }

// Ticket returns the ticket of a partition. A partition without one has a closed ticket.
func (s *State) Ticket(queue kafkaext.TopicPartition) (Ticket, error) {
	o, stored := s.offsets[queue]
	t := Ticket{queue, NoProducer, o.Offset}
	if !stored || o.Offset < 0 || IsClosedTicket(o.Metadata) {
		return t, nil
	}

	id, ok := strings.CutPrefix(o.Metadata, ticketPrefix)
	producer, err := strconv.ParseUint(id, 10, 63)
	if !ok || err != nil {
		return t, s.errForeign()
	}
	t.Producer = int64(producer)
	return t, nil
}

// Marks are records of one dead-letter topic that shall be noted as handled.
type Marks struct {
	Topic string
	// TopicID is in hexadecimal. The offsets mean nothing in a new topic of the same name.
	TopicID string
	// Passed has the offsets that a scan has found handled, or without a record of the group. It may be nil.
	Passed      kafkaext.DeadLetterSet
	DeadLetters []kafkaext.DeadLetterID
}

// TicketChange opens a ticket, moves its From, or closes it.
type TicketChange struct {
	// Before is the Producer of the ticket that is replaced.
	Before int64
	Next   Ticket
	// Sent has the records in the batch of the replaced ticket.
	Sent Marks
}

// ReplaceTicket returns the offsets that store a ticket together with the records of its batch (rule N5). It returns
// none if the present ticket has another producer than Before, because another run has then come first.
func (s *State) ReplaceTicket(change TicketChange) ([]kafkaext.StoredOffset, error) {
	next := change.Next
	present, err := s.Ticket(next.Queue)
	if err != nil || present.Producer != change.Before {
		return nil, err
	}

	notes, err := s.mark(change.Sent, false)
	if err != nil {
		return nil, err
	}

	ticket := kafkaext.StoredOffset{
		Topic: next.Queue.Topic, Partition: next.Queue.Partition, Offset: next.From, Metadata: ticketPrefix,
	}
	if next.IsOpen() {
		ticket.Metadata += strconv.FormatInt(next.Producer, 10)
	}

	// If the queue were its own dead-letter topic, its note would replace the ticket, and no batch could ever be sent.
	if next.Queue.Topic == change.Sent.Topic {
		return nil, api.Errorf(api.ErrConflict, "topic %s is both a queue and its dead-letter topic", next.Queue.Topic)
	}
	return append(notes, ticket), nil
}

// Dismiss returns the offsets that note records as dismissed. A record that another run has handled since the scan
// keeps its outcome.
func (s *State) Dismiss(marks Marks) ([]kafkaext.StoredOffset, error) {
	handled, err := s.Handled(marks.Topic)
	if err != nil {
		return nil, err
	}

	marks.DeadLetters = slices.DeleteFunc(slices.Clone(marks.DeadLetters), func(id kafkaext.DeadLetterID) bool {
		return handled.Has(id) && !marks.Passed.Has(id)
	})
	return s.mark(marks, true)
}

// CheckSpace returns an error if the records could not be noted.
func (s *State) CheckSpace(marks Marks) error {
	_, err := s.mark(marks, false)
	return err
}

// mark returns all notes about a topic, with the marks.
func (s *State) mark(marks Marks, dismissed bool) ([]kafkaext.StoredOffset, error) {
	notes, err := s.notes(marks.Topic)
	if err != nil {
		return nil, err
	}

	for partition, passed := range marks.Passed {
		note := notes[partition]
		for _, r := range passed {
			note.Handled.Add(r.First, r.End)
		}
		notes[partition] = note
	}
	for _, id := range marks.DeadLetters {
		note := notes[id.Partition]
		markHandled(&note, id.Offset, dismissed)
		notes[id.Partition] = note
	}

	var offsets []kafkaext.StoredOffset
	for _, partition := range slices.Sorted(maps.Keys(notes)) {
		if freeBytes(notes[partition].Handled) < 0 {
			return nil, hint.With(api.Errorf(api.ErrConflict,
				"too many single dead-letter records are pending between the handled ones in %s-%d",
				marks.Topic, partition), "first redrive or dismiss the oldest dead-letter records")
		}

		o := kafkaext.StoredOffset{Topic: marks.Topic, Partition: partition}
		o.Offset, o.Metadata = encodeNote(notes[partition])
		offsets = append(offsets, o)
	}
	return offsets, nil
}

// CheckCopy returns an error unless each offset is a note or a ticket.
func CheckCopy(group string, offsets []kafkaext.StoredOffset) error {
	s := NewState(group, offsets)
	for p, o := range s.offsets {
		if _, isNote := noteOf(o.Offset, o.Metadata); isNote {
			continue
		}
		if _, err := s.Ticket(p); err != nil {
			return err
		}
	}
	return nil
}
