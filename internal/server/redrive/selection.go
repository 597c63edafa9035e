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

var letterIDForm = regexp.MustCompile(`^\d{1,10}:\d{1,19}$`)

func checkIDs(ids []string) error {
	if len(ids) > operate.MaxLetters {
		return api.Errorf(api.ErrInput, "%d ids of dead-letter records: the limit is %d", len(ids), operate.MaxLetters)
	}

	for _, id := range ids {
		if !letterIDForm.MatchString(id) {
			err := api.Errorf(api.ErrInput, "%q is not the id of a dead-letter record, such as 0:17", id)
			return hint.With(err, "'chronik group dead-letters GROUP' shows the ids. Separate them with spaces")
		}
	}
	return nil
}

// letterIDOf is the reverse of LetterID.String.
func letterIDOf(text string) (id kafkaext.LetterID, ok bool) {
	_, err := fmt.Sscanf(text, "%d:%d", &id.Partition, &id.Offset)
	return id, err == nil && letterIDForm.MatchString(text)
}

// selectLetters scans the dead-letter topic, and returns the records of the request, the oldest first.
func (s *sender) selectLetters(ctx context.Context) ([]operate.Letter, error) {
	err := s.cluster.RepeatWhileAway(ctx, func() (err error) {
		s.scan, err = s.scanLetters(ctx, s.req.Again)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case s.scan.Topic == "":
		return nil, operate.ErrNoDeadLetterTopic(s.req.Group)
	case len(s.req.IDs) == 0:
		return slices.DeleteFunc(s.scan.Found, func(one operate.Letter) bool { return one.Handled }), nil
	}

	positions := positionsByID(s.scan.Found)
	var wanted []int
	for _, text := range s.req.IDs {
		if at, found := positions[text]; found {
			wanted = append(wanted, at)
			continue
		}
		// The run that the client has lost may have handled it.
		if id, ok := letterIDOf(text); !ok || !s.req.Resumed || !s.scan.Passed.Has(id) {
			return nil, s.explainMissing(ctx, text)
		}
	}

	slices.Sort(wanted)
	var selected []operate.Letter
	for _, at := range slices.Compact(wanted) {
		selected = append(selected, s.scan.Found[at])
	}
	return selected, nil
}

func (s *sender) scanLetters(ctx context.Context, handled bool) (*operate.LetterScan, error) {
	q := operate.LetterQuery{Group: s.req.Group, Topic: s.req.Topic, Handled: handled}
	return s.cluster.ScanLetters(ctx, q, operate.LetterSearch{})
}

// positionsByID returns the index of each record, also by the ids of its duplicates.
func positionsByID(letters []operate.Letter) map[string]int {
	positions := map[string]int{}
	for i := range letters {
		for _, id := range letters[i].IDs {
			positions[id.String()] = i
		}
	}
	return positions
}

// explainMissing returns the error for an id that the scan has not found. It looks among the handled records, too.
func (s *sender) explainMissing(ctx context.Context, id string) error {
	if !s.req.Again {
		if all, err := s.scanLetters(ctx, true); err == nil {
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
func idsInSendOrder(letters []operate.Letter) (ids []kafkaext.LetterID) {
	for _, one := range slices.Concat(operate.ByQueue(letters)...) {
		ids = append(ids, one.IDs...)
	}
	return ids
}
