package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/cluster/groupconfig"
)

// This file finds who still needs a topic or a group that is to be deleted. Cluster.Force overrides its refusals.
//
// A user often may not describe the groups of others. So a node runs this code for the user, with all permissions.

type deletion = kafkaext.CheckDeletionRequest

// checkDeletion returns the refusals for the groups of a deletion that must stay. After an error, all must stay.
func (c *Cluster) checkDeletion(ctx context.Context, d deletion) (kept map[string]error, _ error) {
	if c.Force {
		return nil, nil
	}

	d.TimeoutMillis = timeoutMillis(ctx)
	answer, err := c.client.Request(ctx, &d)
	if errors.Is(kafkaerr.Typed(err), kafkaerr.ErrTooOld) { // Apache Kafka, or a node of 0.10
		return CheckDeletion(ctx, c.client, &d, nil)
	}
	if err != nil {
		return nil, errUnchecked("other users", err)
	}

	resp := answer.(*kafkaext.CheckDeletionResponse)
	kept = map[string]error{}
	for _, g := range resp.Kept {
		kept[g.Group] = g.Failure.Err(g.ErrorCode)
	}
	return kept, resp.Failure.Err(resp.ErrorCode)
}

// checkWhole is checkDeletion for a deletion that is made or refused as a whole.
func (c *Cluster) checkWhole(ctx context.Context, d deletion) error {
	kept, err := c.checkDeletion(ctx, d)
	for _, group := range d.Groups {
		err = cmp.Or(err, kept[group])
	}
	return err
}

// CheckDeletion makes the check of a CheckDeletionRequest with the permissions of a client. Its errors name no group
// for which hides is true. hides is nil for a user who may describe all groups.
func CheckDeletion(
	ctx context.Context, client *kgo.Client, d *kafkaext.CheckDeletionRequest, hides func(group string) bool,
) (kept map[string]error, _ error) {
	c := useCheck{New(client, nil), hides}
	if len(d.Groups) > 0 {
		return c.withPending(ctx, d.Groups, func(one *DeadLetter) bool {
			return len(d.Topics) == 0 || slices.Contains(d.Topics, one.Topic)
		})
	}

	starts := map[int32]int64{}
	for _, s := range d.Starts {
		starts[s.Partition] = s.Offset
	}
	deletesTopics := len(starts) == 0
	removes := func(partition int32, offset int64) bool { return deletesTopics || offset < starts[partition] }
	if err := c.checkRedrives(ctx, d.Topics, removes); err != nil {
		return nil, err
	}
	if deletesTopics {
		if err := c.checkUnused(ctx, d.Topics); err != nil {
			return nil, err
		}
	}
	return nil, c.checkHiddenBehind(ctx, d.Topics, removes)
}

// useCheck looks for the groups that a deletion would harm.
type useCheck struct {
	*Cluster
	hides func(group string) bool // nil: none
}

// about returns a refusal that concerns a group. If the user may not describe that group, it says only what the group
// does, or that this is not known.
func (c useCheck) about(group, does string, refusal error) error {
	switch {
	case refusal == nil || c.hides == nil || !c.hides(group):
		return refusal
	case errors.Is(refusal, api.ErrConflict):
		return errHiddenGroup(does)
	}
	return errHiddenGroup("could not be checked")
}

func errHiddenGroup(what string) error {
	return hint.With(api.Errorf(api.ErrConflict, "nothing was deleted: a group that you may not describe %s", what),
		"an administrator gets its name from the same command with --dry-run; --force goes on anyway")
}

// checkUnused refuses the deletion of topics that running consumers or Streams applications use.
func (c useCheck) checkUnused(ctx context.Context, topics []string) error {
	if err := c.checkNoConsumers(ctx, topics); err != nil {
		return err
	}

	described, err := c.allStreamsGroups(ctx)
	if err != nil {
		return errUnchecked("running Streams applications", err)
	}
	for _, name := range slices.Sorted(maps.Keys(described)) {
		if err := described[name].err; hidesGroup(err) {
			return c.about(name, "", errUnchecked("running Streams applications", groupError(name, err)))
		}
		g := described[name].value
		at := slices.IndexFunc(topics, func(topic string) bool { return slices.Contains(g.internal, topic) })
		if at >= 0 && len(g.detail.Members) > 0 {
			return c.about(name, "runs, and uses "+topics[at], api.Errorf(api.ErrConflict, "nothing was deleted: the "+
				"Streams application %s runs, and has its state in %s; stop it first", name, topics[at]))
		}
	}
	return nil
}

// hidesGroup reports whether an error leaves open what a group needs. It is false if the group is gone, or if the user
// may not describe it.
func hidesGroup(err error) bool {
	return err != nil && !errors.Is(err, kerr.GroupIDNotFound) && !errors.Is(err, kerr.GroupAuthorizationFailed)
}

// checkNoConsumers refuses while a consumer group reads one of the topics. Java and librdkafka keep their positions in
// memory, so they would skip the first records of a new topic of that name. Share groups have no such position.
func (c useCheck) checkNoConsumers(ctx context.Context, topics []string) error {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	groups, failed := c.Groups(ctx, false)
	if failed != nil {
		failed = errUnchecked("running consumers", failed)
	}

	for _, k := range []*kind{classicKind, consumerKind, streamsKind} {
		var running []string
		for _, g := range groups {
			if g.Kind == k.name && g.State != "Empty" {
				running = append(running, g.Group)
			}
		}
		if len(running) == 0 {
			continue
		}

		described := askAboutAll(ctx, c.Cluster, running, k.describe)
		for _, name := range running {
			if a := described[name]; hidesGroup(a.err) {
				failed = cmp.Or(failed, c.about(name, "", errUnchecked("running consumers", groupError(name, a.err))))
			} else if topic := firstRead(a.value, topics); topic != "" {
				err := api.Errorf(api.ErrConflict, "nothing was deleted: consumers of group %s read %s, and would miss "+
					"the first records of a new topic of this name; stop them first", name, topic)
				advice := "'chronik group describe " + name + " --members' shows them; --force goes on anyway"
				return c.about(name, "runs, and reads "+topic, hint.With(err, advice))
			}
		}
	}
	return failed
}

// firstRead returns the first of the topics that a member reads, or "". The group is nil if it is not known.
func firstRead(g *adminapi.GroupDetail, topics []string) string {
	for _, topic := range topics {
		reads := func(m adminapi.Member) bool { return len(m.Assignment[topic]) > 0 || slices.Contains(m.Topics, topic) }
		if g != nil && slices.ContainsFunc(g.Members, reads) {
			return topic
		}
	}
	return ""
}

// readers returns the groups that have offsets or members in each of the topics. It returns a warning if it may lack
// some, because the deletion may be the remedy for the failure.
func (c *Cluster) readers(ctx context.Context, topics ...string) (readers map[string][]string, warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	groups, missing := c.Groups(ctx, false)
	details, err := c.detailsOf(ctx, groups, onlyTopic(topics))

	readers = map[string][]string{}
	for _, g := range groups {
		for _, p := range details[g.Group].Partitions {
			if !slices.Contains(readers[p.Topic], g.Group) {
				readers[p.Topic] = append(readers[p.Topic], g.Group)
			}
		}
	}

	if failed := cmp.Or(missing, err); failed != nil {
		warnings = append(warnings, "not all groups could be checked for offsets: "+kafkaerr.Text(failed))
	}
	return readers, warnings
}

// checkRedrives refuses to remove records of topics if they are pending dead-letter records, or the originals of such.
func (c useCheck) checkRedrives(ctx context.Context, topics []string, removes func(int32, int64) bool) error {
	groups, err := c.groupsWithSettings(ctx)
	if err != nil {
		return errUnchecked(pendingRecords, err)
	}
	users, err := c.deadLetterTopicsOf(ctx, groups...)
	if err != nil {
		return err
	}

	for _, group := range slices.Sorted(maps.Keys(users)) {
		holdsThem := slices.Contains(topics, users[group])
		if !holdsThem && !c.mayRead(ctx, group, topics) {
			continue
		}
		does := "has pending dead-letter records"
		err := c.checkPending(ctx, group, func(one *DeadLetter) bool {
			switch {
			case holdsThem && removes(one.IDs[0].Partition, one.IDs[0].Offset):
				does = "has pending dead-letter records in " + users[group]
			case slices.Contains(topics, one.Topic) && removes(one.Partition, one.Offset):
				does = "has pending dead-letter records of " + one.Topic
			default:
				return false
			}
			return true
		})
		if err != nil {
			return c.about(group, does, err)
		}
	}
	return nil
}

// groupsWithSettings returns at least the share groups that have settings. The first request needs no coordinator, but
// a permission on the cluster.
func (c *Cluster) groupsWithSettings(ctx context.Context) ([]string, error) {
	if names, err := c.ConfiguredGroups(ctx); err == nil {
		return names, nil
	}

	groups, missing, failed := c.listGroups(ctx)
	maps.DeleteFunc(groups, func(_ string, g adminapi.Group) bool { return g.Kind != adminapi.KindShare })
	return slices.Collect(maps.Keys(groups)), errors.Join(missing, failed)
}

// deadLetterTopicsOf returns the dead-letter topic of each of the groups that has one.
func (c useCheck) deadLetterTopicsOf(ctx context.Context, groups ...string) (map[string]string, error) {
	layers, err := c.SettingLayers(ctx, kmsg.ConfigResourceTypeGroupConfig, groups...)
	if err != nil {
		return nil, errUnchecked(pendingRecords, err)
	}
	return c.deadLetterTopicsIn(layers)
}

func (c useCheck) deadLetterTopicsIn(layers map[string]*SettingLayers) (map[string]string, error) {
	topics := map[string]string{}
	for group, l := range layers {
		if hidesGroup(l.Err) {
			return nil, c.about(group, "", errUnchecked(pendingRecords, l.Err))
		}
		if topic := l.Own[groupconfig.DeadLetterTopic]; topic != "" {
			topics[group] = topic
		}
	}
	return topics, nil
}

// mayRead is false if a share group is known to have no offsets in any of the topics.
func (c *Cluster) mayRead(ctx context.Context, group string, topics []string) bool {
	at, err := c.offsetsOf(ctx, shareKind, group)
	return hidesGroup(err) || slices.ContainsFunc(at.topics(), func(t string) bool { return slices.Contains(topics, t) })
}

// withPending returns the refusals for those of the groups that would lose pending dead-letter records.
func (c useCheck) withPending(
	ctx context.Context, groups []string, loses func(*DeadLetter) bool,
) (kept map[string]error, _ error) {
	topics, err := c.deadLetterTopicsOf(ctx, groups...)
	kept = map[string]error{}
	for group := range topics {
		if refusal := c.checkPending(ctx, group, loses); refusal != nil {
			kept[group] = refusal // who may delete a group may describe it
		}
	}
	return kept, err
}

// checkPending refuses if an action loses pending dead-letter records of a group.
func (c *Cluster) checkPending(ctx context.Context, group string, loses func(*DeadLetter) bool) error {
	scan, err := c.ScanDeadLetters(ctx, DeadLetterQuery{Group: group}, DeadLetterSearch{})
	switch {
	case errors.Is(err, kerr.GroupIDNotFound), errors.Is(err, errNoShareGroup): // settings outlast their group
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition): // the dead-letter topic is gone already
		return nil
	case err != nil:
		return errUnchecked(pendingRecords, err)
	}

	pending := int64(0)
	for i := range scan.Found {
		if loses(&scan.Found[i]) {
			pending++
		}
	}
	switch {
	case scan.Unwritten > 0:
		err := api.Errorf(api.ErrConflict, "nothing was deleted: share group %s has %s", group,
			amountOf(scan.Unwritten, "unwritten dead-letter record"))
		return hint.With(err, strings.Join(scan.Warnings, " "))
	case pending > 0:
		err := api.Errorf(api.ErrConflict, "nothing was deleted: share group %s has %s, which could not be redriven "+
			"afterwards; redrive or dismiss them first", group, amountOf(pending, "pending dead-letter record"))
		return hint.With(err, "'chronik group dead-letters "+group+"' lists them; --force gives them up")
	case scan.More:
		return errUnchecked(pendingRecords, fmt.Errorf("share group %s has too many", group))
	}
	return nil
}

const pendingRecords = "pending dead-letter records"

func errUnchecked(what string, cause error) error {
	err := api.Errorf(cause, "nothing was deleted, because %s could not be ruled out: %s", what, kafkaerr.Text(cause))
	return hint.With(err, "--force goes on without this check")
}
