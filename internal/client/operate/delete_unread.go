package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// A consumer whose next record is deleted continues as its auto.offset.reset says. By default that is the end, so it
// also skips all records that stay. This file moves stopped groups to the first of these, and finds the running ones.
// A group that the user may not move prevents the removal.

// groupBehind is a group that has not consumed some of the records that a removal deletes.
type groupBehind struct {
	name    string
	kind    *kind
	unread  int64
	running bool
	// starts has the new log start offset of each partition in which the group has committed a lower one.
	starts kadm.Offsets
}

// groupsBehind returns the groups that have not consumed the records of a plan. The error says that some may be missing.
func (c *Cluster) groupsBehind(ctx context.Context, plan *adminapi.Emptied) (all []groupBehind, _ error) {
	if plan.Records == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	groups, missing := c.Groups(ctx, false)
	positions, err := c.detailsOf(ctx, groups, plan.Topic)

	removed := map[int32]adminapi.EmptiedPartition{}
	for _, p := range plan.Partitions {
		removed[p.Partition] = p
	}
	for _, listed := range groups {
		detail := positions[listed.Group]
		g := groupBehind{name: listed.Group, kind: kindNamed(listed.Kind), running: len(detail.Members) > 0}
		for _, at := range detail.Partitions {
			p := removed[at.Partition]
			if at.State != api.LagUnassigned {
				g.unread += max(0, p.After-max(p.Before, at.Committed))
			}
			if 0 <= at.Committed && at.Committed < p.After && !at.RedriveState && g.kind != shareKind {
				g.starts.AddOffset(plan.Topic, at.Partition, p.After, -1)
			}
		}
		if g.unread > 0 {
			all = append(all, g)
		}
	}
	return all, cmp.Or(missing, err)
}

// checkHiddenBehind refuses to remove records that a group has not consumed, if the user may not describe it. No
// preview could show that harm, or warn that it is unknown.
func (c useCheck) checkHiddenBehind(ctx context.Context, topics []string, removes func(int32, int64) bool) error {
	if c.hides == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*measureTimeout)
	defer cancel()
	groups, missing := c.Groups(ctx, false)
	groups = slices.DeleteFunc(groups, func(g adminapi.Group) bool { return !c.hides(g.Group) })
	if missing == nil && len(groups) == 0 {
		return nil
	}

	details, err := c.detailsOf(ctx, groups, onlyTopic(topics))
	sizes, _ := c.Records.Sizes(ctx, topics...)
	if cmp.Or(missing, err, ctx.Err()) != nil {
		return errHiddenGroup("could not be checked")
	}
	for _, g := range groups {
		for _, at := range details[g.Group].Partitions {
			size, known := sizes.Of(at.Topic, at.Partition)
			next := max(size.Start, at.Committed)
			waits := next < size.End && at.Lag != 0 && at.State != api.LagUnassigned && !at.RedriveState
			if known && waits && slices.Contains(topics, at.Topic) && removes(at.Partition, next) {
				return errHiddenGroup("has not consumed these records of " + at.Topic)
			}
		}
	}
	return nil
}

// onlyTopic returns the topic for detailsOf: the only one, or "" for all.
func onlyTopic(topics []string) string {
	if len(topics) == 1 {
		return topics[0]
	}
	return ""
}

func kindNamed(name string) *kind {
	for _, k := range kinds {
		if k.name == name {
			return k
		}
	}
	return classicKind
}

// previewUnread returns the warnings about the groups that a plan harms. It refuses if running consumers would skip
// records that stay in one of the partitions in keeping. A failure causes only a warning, because the removal may be
// the remedy for it.
func (c *Cluster) previewUnread(
	ctx context.Context, plan *adminapi.Emptied, keeping map[int32]bool,
) (warnings []string, _ error) {
	behind, failed := c.groupsBehind(ctx, plan)
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()

	for _, g := range behind {
		if g.kind == shareKind { // it may have finished records beyond its start offset
			warnings = append(warnings, fmt.Sprintf("share group %q has not finished up to %d of these records", g.name,
				g.unread))
			continue
		}
		for partition := range g.starts[plan.Topic] {
			if g.running && keeping[partition] && !c.Force {
				err := api.Errorf(api.ErrConflict, "nothing was deleted: the consumers of group %s have not read %d of "+
					"these records, and could then skip those that stay, too; stop them first", g.name, g.unread)
				return nil, hint.With(err, "a stopped group is moved to the first record that stays; --force goes on anyway")
			}
		}

		var trial kadm.Offsets
		trial.AddOffset(plan.Topic, -1, 0, -1) // it changes nothing, as in a reset
		next := "it continues as its auto.offset.reset says, and may skip later records, too"
		if !g.running && len(g.starts) > 0 {
			switch err := c.setOffsets(ctx, g.name, g.kind, trial); {
			case err == nil:
				next = "it is moved to the first record that stays"
			case !c.Force && (errors.Is(err, kerr.GroupAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed)):
				err := api.Errorf(api.ErrConflict, "nothing was deleted: group %s has not consumed %d of these records, "+
					"and could then skip later ones, too", g.name, g.unread)
				return nil, hint.With(err, "with Read on the group and the topic, you move it past the deleted "+
					"records; --force goes on anyway")
			}
		}
		warnings = append(warnings, fmt.Sprintf("consumer group %q has not consumed %d of these records; %s", g.name,
			g.unread, next))
	}

	warnings = limitWarnings(warnings)
	if failed != nil {
		warnings = append(warnings, "not all groups could be checked for unconsumed records: "+kafkaerr.Text(failed))
	}
	return warnings, nil
}

// moveBehind moves the stopped groups to the new log start offsets. It returns warnings about those that stay behind.
func (c *Cluster) moveBehind(ctx context.Context, done *adminapi.Emptied) (warnings []string) {
	behind, _ := c.groupsBehind(ctx, done) // the preview has named such a failure
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()

	for _, g := range behind {
		if g.running || len(g.starts) == 0 {
			continue
		}
		if err := c.setOffsets(ctx, g.name, g.kind, g.starts); err != nil {
			warnings = append(warnings, fmt.Sprintf("consumer group %q was not moved, so it may skip later records: %s",
				g.name, kafkaerr.Text(err)))
		}
	}
	return limitWarnings(warnings)
}
