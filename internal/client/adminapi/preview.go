package adminapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"chronik/internal/base/api"
)

// This file decides whether a preview still holds. The admin API and the commands both ask it after a confirmation.
//
// A preview holds if the action would do nothing that the preview has not shown. Estimates may differ, because on a
// busy cluster no confirmation would ever be in time otherwise.

// PreviewedParam is the parameter that binds a change to the dry run's answer in the body of its request.
const PreviewedParam = "previewed"

// Outdated is the refusal of an action whose preview no longer holds.
type Outdated struct {
	// Message says what has changed.
	Message string `json:"message"`
	// Preview is the response of a new dry run. Send it with the next request to confirm it.
	Preview any `json:"preview"`
}

func (e *Outdated) Error() string { return e.Message }

// CheckPreview compares the answer of a dry run that a user has confirmed with that of a new one. It returns an
// *Outdated with an A, or nil. A preview that is no answer of the admin API may bring its own rule, as ChangeSince.
func CheckPreview[A any](seen, now A) error {
	var change string
	if own, ok := any(now).(interface{ ChangeSince(A) string }); ok {
		change = own.ChangeSince(seen)
	} else {
		change = changeSince(&seen, &now)
	}
	if change == "" {
		return nil
	}
	return &Outdated{Message: "nothing was changed, because the preview no longer holds: " + change, Preview: now}
}

// changeSince returns a phrase for a difference that matters, or "". Both arguments are pointers of the same type. An
// answer without a rule must stay the same in every field.
func changeSince(seen, now any) string {
	for _, rule := range previewRules {
		if change, applies := rule(seen, now); applies {
			return change
		}
	}
	before, _ := json.Marshal(seen) // answers are made for JSON
	after, _ := json.Marshal(now)
	return unless(bytes.Equal(before, after), "the result would be different now")
}

// ruleFor lets a rule decide about answers of the types A and *A, and about lists of them.
func ruleFor[A any](rule func(seen, now *A) string) func(seen, now any) (string, bool) {
	return func(seen, now any) (string, bool) {
		switch seen := seen.(type) {
		case *A:
			return rule(seen, now.(*A)), true
		case **A:
			return rule(cmp.Or(*seen, new(A)), *now.(**A)), true
		case *[]A:
			return changeInList(*seen, *now.(*[]A), rule), true
		}
		return "", false
	}
}

func changeInList[A any](seen, now []A, rule func(seen, now *A) string) (change string) {
	if len(seen) != len(now) {
		return fmt.Sprintf("the list has %d entries, not %d", len(now), len(seen))
	}
	for i := range seen {
		change = cmp.Or(change, rule(&seen[i], &now[i])) // a rule may also add to the new preview
	}
	return change
}

var previewRules = []func(seen, now any) (string, bool){
	ruleFor(resetChange),
	ruleFor(skipChange),
	ruleFor(deletedTopicChange),
	ruleFor(func(seen, now *DeletedGroup) string { return offsetsChange(now.Group, seen.Offsets, now.Offsets) }),
	ruleFor(func(seen, now *DeletedOffsets) string {
		return offsetsChange(now.Group, seen.Partitions, now.Partitions)
	}),
	ruleFor(retryChange),
	ruleFor(cloneChange),
	ruleFor(releaseChange),

	// The action removes the records up to the offsets of the preview, and no later ones.
	ruleFor(func(seen, now *Emptied) string { return otherTopic(now.Topic, seen.TopicID, now.TopicID) }),
	ruleFor(func(seen, now *api.AlteredTopic) string {
		return cmp.Or(otherTopic(now.Topic, seen.TopicID, now.TopicID), settingsChange(&seen.Altered, &now.Altered),
			NewWarning(seen.Losses, now.Losses))
	}),
	ruleFor(func(seen, now *api.AlteredGroup) string { return settingsChange(&seen.Altered, &now.Altered) }),
	ruleFor(func(seen, now *api.ExtendedTopic) string {
		return cmp.Or(otherTopic(now.Topic, seen.TopicID, now.TopicID), NewWarning(seen.Streams, now.Streams),
			NewWarning(seen.JobWarnings, now.JobWarnings))
	}),
	ruleFor(func(seen, now *api.Forgotten) string { return otherTopic(now.Topic, seen.TopicID, now.TopicID) }),
	ruleFor(func(seen, now *ChangedQuota) string { return NewWarning(seen.Warnings, now.Warnings) }),

	ruleFor(func(seen, now *api.Plan) string {
		group := func(c api.Change) string { return c.RaftGroup }
		return cmp.Or(added("%s would move, too", seen.Changes, now.Changes, group), newlyBlocked(seen.Blocked, now.Blocked))
	}),
	// The planner may choose other replicas each time, so only their number counts.
	ruleFor(func(seen, now *api.Rebalance) string {
		before, after := len(seen.Begun)+len(seen.Planned), len(now.Begun)+len(now.Planned)
		return unless(after <= before, "%d replicas would move, not %d", after, before)
	}),
	ruleFor(func(seen, now *api.Leaderships) string { return newlyBlocked(seen.Blocked, now.Blocked) }),
	ruleFor(func(seen, now *AcceptedLoss) string {
		return added("this note is new: %s", seen.Losses(), now.Losses(), itself)
	}),

	ruleFor(func(seen, now *api.Upgrade) string {
		none := &api.UpgradeHold{}
		same := cmp.Or(seen.Hold, none).Release == cmp.Or(now.Hold, none).Release && seen.CanGoBackTo == now.CanGoBackTo
		return unless(same && seen.Changed == now.Changed, "the hold or the release of a node has changed")
	}),

	ruleFor(func(seen, now *api.MirrorChanged) string {
		return cmp.Or(added("it would change the topic %s, too", seen.Topics, now.Topics, itself),
			NewWarning(seen.Warnings, now.Warnings))
	}),
	ruleFor(func(seen, now *api.MirrorPlan) string {
		replaced := func(t api.PlannedTopic) string { return unless(!t.Replaces, "%s", t.Topic) }
		return cmp.Or(unless(seen.Cluster == now.Cluster, "the source is another cluster"),
			added("it would replace the topic %s, too", seen.Topics, now.Topics, replaced))
	}),

	// The action checks the ticket in the preview.
	ruleFor(func(_, _ *Sent) string { return "" }),
}

// resetChange lets the new offsets differ, because the action sets those of the preview.
func resetChange(seen, now *ResetResult) string {
	if seen.Kind != now.Kind {
		return fmt.Sprintf("group %s is of the kind %s now", now.Group, now.Kind)
	}
	if len(seen.Partitions) != len(now.Partitions) {
		return fmt.Sprintf("the reset concerns %d partitions, not %d", len(now.Partitions), len(seen.Partitions))
	}

	return changeInList(seen.Partitions, now.Partitions, func(seen, now *ResetOffset) string {
		name := api.PartitionName(now.Topic, now.Partition)
		return cmp.Or(
			unless(seen.Topic == now.Topic && seen.Partition == now.Partition, "the reset concerns %s, too", name),
			otherTopic(now.Topic, seen.TopicID, now.TopicID),
			unless(seen.Before == now.Before, "the group's offset in %s has changed", name))
	})
}

// skipChange lets the members differ, because a skip may wait for them to stop.
func skipChange(seen, now *Skipped) string {
	before, after := cmp.Or(seen.Record, &Record{}), cmp.Or(now.Record, &Record{})
	same := before.Offset == after.Offset && before.Time.Equal(after.Time) && bytes.Equal(before.Value, after.Value)
	return cmp.Or(
		unless(seen.Before == now.Before, "the offset of group %s has changed", now.Group),
		unless(same, "offset %d has another record now", now.Offset),
		unless(len(now.PassedOver) <= len(seen.PassedOver), "more records would be passed over"))
}

// deletedTopicChange refuses once if the topic has got records. The new preview then says that it grows. Otherwise
// nobody could delete a topic whose producers still run.
func deletedTopicChange(seen, now *DeletedTopic) string {
	name := now.Topic.Topic
	if change := otherTopic(name, seen.ID, now.ID); change != "" {
		return change
	}

	grown := seen.Totals != nil && now.Totals != nil && now.Written > seen.Written
	now.Growing = grown || seen.Growing
	return cmp.Or(
		unless(!grown || seen.Growing, "%s has got more records", name),
		added("group %s reads "+name+" now", seen.Groups, now.Groups, itself),
		NewWarning(seen.Streams, now.Streams), NewWarning(seen.JobWarnings, now.JobWarnings))
}

// retryChange allows further dead-letter records, because the action handles only those of the preview.
func retryChange(seen, now *Retried) string {
	facts := func(one *RetriedDeadLetter) string {
		return fmt.Sprint(one.Topic, one.Partition, one.Offset, one.Handled, one.Error == "")
	}
	present := map[string]string{}
	for i := range now.Records {
		present[now.Records[i].ID] = facts(&now.Records[i])
	}

	for i := range seen.Records {
		if one := &seen.Records[i]; present[one.ID] != facts(one) {
			return fmt.Sprintf("dead-letter record %s has been handled, or its original has changed", one.ID)
		}
	}
	return ""
}

// cloneChange allows the source to have more records, because copying them harms nothing.
func cloneChange(seen, now *api.Cloned) string {
	none := &api.ReplacedTopic{}
	before, after := cmp.Or(seen.Replaced, none), cmp.Or(now.Replaced, none)
	return cmp.Or(
		otherTopic(now.Source, seen.Cluster+seen.SourceID, now.Cluster+now.SourceID),
		unless(before.ID == after.ID, "it would replace another topic %s", now.Topic),
		unless(now.MissingRecords <= seen.MissingRecords, "%d records would be missing", now.MissingRecords))
}

// releaseChange allows retention to remove more than before, because records go on ageing. It does not allow that for
// a topic that was to lose nothing.
func releaseChange(seen, now *api.Release) string {
	name := func(t api.ReleasedTopic) string { return t.Topic }
	losing := func(t api.ReleasedTopic) string { return unless(t.RemovedRecords == 0, "%s", t.Topic) }
	return cmp.Or(added("the retention of %s would resume, too", seen.Topics, now.Topics, name),
		added("retention would remove records of %s", seen.Topics, now.Topics, losing))
}

func offsetsChange(group string, seen, now []DeletedOffset) string {
	return unless(slices.Equal(seen, now), "the offsets of group %s have changed", group)
}

func settingsChange(seen, now *api.Altered) string {
	change := changeInList(seen.Configs, now.Configs, func(seen, now *api.ConfigChange) string {
		return cmp.Or(unless(seen.Before == now.Before, "%s is %q now", now.Name, now.Before),
			unless(seen.Name == now.Name && seen.After == now.After, "%s would become %q", now.Name, now.After))
	})
	return cmp.Or(change, NewWarning(seen.JobWarnings, now.JobWarnings))
}

func otherTopic(name, seenID, id string) string {
	return unless(seenID == id, "%s is not the topic of the preview, so it may have been created again", name)
}

func newlyBlocked(seen, now []api.Blocked) string {
	return added("%s cannot move", seen, now, func(b api.Blocked) string { return b.RaftGroup })
}

// figure matches a number that is a word of its own, and so no part of a name. It also matches a count in
// parentheses, such as (5 delayed), which a warning has only once it is known.
var figure = regexp.MustCompile(`(^| )\d[\d.,]*\b| \(\d+ \w+\)`)

// NewWarning names a warning that differs from each earlier one in more than its figures, or returns "".
func NewWarning(seen, now []string) string {
	known := map[string]bool{}
	for _, text := range seen {
		known[figure.ReplaceAllString(text, "")] = true
	}
	at := slices.IndexFunc(now, func(text string) bool { return !known[figure.ReplaceAllString(text, "")] })
	if at < 0 {
		return ""
	}
	return "this is new: " + now[at]
}

// added formats the first name that only the new list has. An element with an empty name does not count.
func added[T any](format string, seen, now []T, name func(T) string) string {
	known := map[string]bool{"": true}
	for _, one := range seen {
		known[name(one)] = true
	}
	for _, one := range now {
		if !known[name(one)] {
			return fmt.Sprintf(format, name(one))
		}
	}
	return ""
}

func itself(name string) string { return name }

// unless returns the formatted text, or "" if the condition holds.
func unless(holds bool, format string, args ...any) string {
	if holds {
		return ""
	}
	return fmt.Sprintf(format, args...)
}
