package redrive

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/operate"
)

// This file selects the dead-letter records of a run. It changes nothing.

var deadLetterIDForm = regexp.MustCompile(`^\d{1,10}:\d{1,19}$`)

func checkIDs(ids []string) error {
	if len(ids) > operate.MaxDeadLetters {
		return api.Errorf(api.ErrInput, "%d ids of dead-letter records: the limit is %d", len(ids), operate.MaxDeadLetters)
	}

	for _, id := range ids {
		if !deadLetterIDForm.MatchString(id) {
			err := api.Errorf(api.ErrInput, "%q is not the id of a dead-letter record, such as 0:17", id)
			return hint.With(err, "'chronik group dead-letters GROUP' shows the ids. Separate them with spaces")
		}
	}
	return nil
}

// deadLetterIDOf is the reverse of LetterID.String.
func deadLetterIDOf(text string) (id kafkaext.DeadLetterID, ok bool) {
	_, err := fmt.Sscanf(text, "%d:%d", &id.Partition, &id.Offset)
	return id, err == nil && deadLetterIDForm.MatchString(text)
}

// selectDeadLetters scans the dead-letter topic, and returns the records of the request, the oldest first.
func (s *sender) selectDeadLetters(ctx context.Context) ([]operate.DeadLetter, error) {
	err := s.cluster.RepeatWhileAway(ctx, func() (err error) {
		s.scan, err = s.scanDeadLetters(ctx, s.req.Again)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case s.scan.Topic == "":
		return nil, operate.ErrNoDeadLetterTopic(s.req.Group)
	case len(s.req.IDs) == 0:
		return slices.DeleteFunc(s.scan.Found, func(one operate.DeadLetter) bool { return one.Handled }), nil
	}

	positions := positionsByID(s.scan.Found)
	var wanted []int
	for _, text := range s.req.IDs {
		if at, found := positions[text]; found {
			wanted = append(wanted, at)
			continue
		}
		// The run that the client has lost may have handled it.
		if id, ok := deadLetterIDOf(text); !ok || !s.req.Resumed || !s.scan.Passed.Has(id) {
			return nil, s.explainMissing(ctx, text)
		}
	}

	slices.Sort(wanted)
	var selected []operate.DeadLetter
	for _, at := range slices.Compact(wanted) {
		selected = append(selected, s.scan.Found[at])
	}
	return selected, nil
}

func (s *sender) scanDeadLetters(ctx context.Context, handled bool) (*operate.DeadLetterScan, error) {
	q := operate.DeadLetterQuery{Group: s.req.Group, Topic: s.req.Topic, Handled: handled}
	return s.cluster.ScanDeadLetters(ctx, q, operate.DeadLetterSearch{})
}

// positionsByID returns the index of each record, also by the ids of its duplicates.
func positionsByID(deadLetters []operate.DeadLetter) map[string]int {
	positions := map[string]int{}
	for i := range deadLetters {
		for _, id := range deadLetters[i].IDs {
			positions[id.String()] = i
		}
	}
	return positions
}

// explainMissing returns the error for an id that the scan has not found. It looks among the handled records, too.
func (s *sender) explainMissing(ctx context.Context, id string) error {
	if !s.req.Again {
		if all, err := s.scanDeadLetters(ctx, true); err == nil {
			if at, found := positionsByID(all.Found)[id]; found && all.Found[at].Handled {
				return hint.With(api.Errorf(api.ErrNotFound, "dead-letter record %q in %s was already %s", id, all.Topic,
					cmp.Or(all.Found[at].Outcome, "handled")), "'chronik group redrive --again' redrives it anyway")
			}
		}
	}

	cause := "the group has no such record"
	if s.scan.More {
		cause = "it is not among the oldest pending records; handle those first"
	}
	return hint.With(api.Errorf(api.ErrNotFound, "dead-letter record %q in %s: %s", id, s.scan.Topic, cause),
		"'chronik group dead-letters GROUP' shows the ids")
}

// idsInSendOrder returns the ids of records and of their duplicates, in the order in which they are sent.
func idsInSendOrder(deadLetters []operate.DeadLetter) (ids []kafkaext.DeadLetterID) {
	for _, one := range slices.Concat(operate.ByQueue(deadLetters)...) {
		ids = append(ids, one.IDs...)
	}
	return ids
}
