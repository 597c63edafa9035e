package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/acl"
)

// Deleted is the result for a topic or a consumer group that shall be deleted.
type Deleted struct {
	Name string
	Err  error
	// Warning is set if the backup of a deleted topic may be incomplete.
	Warning string
}

// DeleteGroups deletes groups without members, and their offsets. Their settings stay.
func (c *Cluster) DeleteGroups(ctx context.Context, names ...string) ([]Deleted, error) {
	var list []Deleted
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if err := c.checkWhole(ctx, deletion{Groups: []string{name}}); err != nil {
			list = append(list, Deleted{Name: name, Err: err})
			continue
		}

		err := c.atCoordinator(ctx, name, func() error {
			_, err := c.adm.DeleteGroup(ctx, name)
			return err
		})
		if errors.Is(err, kerr.PolicyViolation) && strings.HasSuffix(name, kafkaext.NotesSuffix) {
			err = errNotes(name)
		} else if err != nil {
			err = c.explainKept(ctx, "delete", name, fmt.Errorf("delete group %s: %w", name, explainUnconfirmed(err)))
		}
		list = append(list, Deleted{Name: name, Err: err})
	}
	return list, ctx.Err()
}

// explainUnconfirmed names the cause if a deletion was refused because the cluster waits for the operator.
func explainUnconfirmed(err error) error {
	if !errors.Is(err, kerr.OperationNotAttempted) {
		return err
	}
	return hint.With(api.Errorf(err, "this cluster is a copy, or its disks were put back, so it deletes nothing"),
		"'chronik health' says how to confirm it")
}

// DeleteGroup deletes one group like DeleteGroups. A dry run checks the permission and the members.
func (c *Cluster) DeleteGroup(ctx context.Context, group string, dryRun bool) (*adminapi.DeletedGroup, error) {
	if err := c.checkGroupDelete(ctx, "delete group "+group, group); err != nil {
		return nil, err
	}
	g, kind, err := c.describe(ctx, group)
	if err != nil {
		return nil, err
	}
	if len(g.Members) > 0 {
		return nil, hasMembers("delete group "+group, g)
	}
	at, err := c.offsetsOf(ctx, kind, group)
	err = cmp.Or(err, at.refuseNotes(group))
	if err == nil && dryRun {
		err = c.checkWhole(ctx, deletion{Groups: []string{group}})
	} else if err == nil {
		var done []Deleted
		done, err = c.DeleteGroups(ctx, group)
		for _, d := range done {
			err = cmp.Or(err, d.Err)
		}
	}
	return &adminapi.DeletedGroup{Group: group, Topics: at.topics(), Offsets: at.toDelete(), DryRun: dryRun}, err
}

// checkGroupDelete returns an error if the user lacks Delete on a group, or the cluster deletes nothing. Kafka's
// deletions have no dry run. This request needs the same permission, and changes nothing without topics.
func (c *Cluster) checkGroupDelete(ctx context.Context, action, group string) error {
	trial, err := (&kmsg.OffsetDeleteRequest{Group: group}).RequestWith(ctx, c.client)
	if err == nil {
		err = kerr.ErrorForCode(trial.ErrorCode)
	}
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return kafkaerr.Wrap(action, err, "this needs the operation Delete on the group")
	}
	if errors.Is(err, kerr.OperationNotAttempted) {
		return explainUnconfirmed(err)
	}
	return nil
}

// DeleteTopics deletes the topics of TopicsToDelete with their records, and no topic that has got one of their names
// since. The cluster first uploads their last state to its object store.
func (c *Cluster) DeleteTopics(ctx context.Context, topics ...TopicToDelete) ([]Deleted, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = timeoutMillis(ctx)
	for _, t := range topics {
		asked := kmsg.DeleteTopicsRequestTopic{TopicID: t.id}
		if t.id == (kadm.TopicID{}) {
			asked.Topic = &t.Row.Topic
		}
		req.Topics = append(req.Topics, asked)
		req.TopicNames = append(req.TopicNames, t.Row.Topic)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	var list []Deleted
	for _, answer := range resp.Topics {
		d, message := Deleted{Name: valueOf(answer.Topic)}, valueOf(answer.ErrorMessage)
		at := slices.IndexFunc(topics, func(t TopicToDelete) bool { return t.id == answer.TopicID })
		if d.Name == "" && at >= 0 {
			d.Name = topics[at].Row.Topic
		}
		switch err := kerr.ErrorForCode(answer.ErrorCode); {
		case err == nil:
			d.Warning = message
		case errors.Is(err, kerr.UnknownTopicID):
			d.Err = api.Errorf(kerr.UnknownTopicOrPartition,
				"topic %s was deleted meanwhile; a new one with its name stays", d.Name)
		case errors.Is(err, kerr.RequestTimedOut) && strings.Contains(message, "so nothing is deleted"):
			// The last upload is late. Kafka's clients need this code to try again, but the outcome is known.
			d.Err = api.Errorf(api.ErrConflict, "delete topic %s: %s", d.Name, message)
		default:
			d.Err = topicError("delete", d.Name, acl.Delete, err, message)
		}
		list = append(list, d)
	}
	return list, nil
}

// timeoutMillis returns the time that a node gets for a request. Its answer arrives before the deadline.
func timeoutMillis(ctx context.Context) int32 {
	left := time.Minute
	if end, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(end))
	}
	return int32(left.Milliseconds() * 9 / 10)
}

// TopicToDelete is a topic that may be deleted.
type TopicToDelete struct {
	Row adminapi.Topic
	// UnderReplicated: the ISR of a partition is not full. Its size may then be that of an incomplete replica.
	UnderReplicated bool
	// Leaders has the leader of each partition.
	Leaders map[int32]int32
	id      kadm.TopicID
}

// mirrorSetting is the setting that a topic has while a mirror copies it.
const mirrorSetting = "mirror.source"

// CheckDelete returns the error that DeleteTopics would have for a topic that exists. Kafka's request has no dry run.
func (c *Cluster) CheckDelete(ctx context.Context, topic string) error {
	if err := c.checkRemoval(ctx, "delete", topic, true); err != nil {
		return err
	}
	return c.CheckProtected(ctx, topic)
}

// CheckProtected returns an error if the schema registry would refuse the deletion of one of the topics.
func (c *Cluster) CheckProtected(ctx context.Context, topics ...string) error {
	const topic = schemasTopic
	if !slices.Contains(topics, topic) {
		return nil
	}
	// The registry refuses more partitions for the same reason, and that request has a dry run.
	answers, _ := c.adm.ValidateCreatePartitions(ctx, 1, topic) // the user may lack the permission
	if a := answers[topic]; errors.Is(a.Err, kerr.PolicyViolation) {
		return topicError("delete", topic, acl.Delete, a.Err, a.ErrMessage)
	}
	return nil
}

// checkRemoval returns an error if the user may not remove the records of a topic, or if it is a mirror. With
// byCluster, the permissions on the cluster are enough.
func (c *Cluster) checkRemoval(ctx context.Context, action, topic string, byCluster bool) error {
	all, err := c.adm.ListTopics(kadm.WithAuthorizedOps(ctx), topic)
	if err != nil {
		return err
	}
	if !slices.Contains(all[topic].AuthorizedOperations, kadm.OpDelete) && (!byCluster || !c.mayAlterCluster(ctx)) {
		return topicError(action, topic, acl.Delete, kerr.TopicAuthorizationFailed, "")
	}

	// The node refuses to delete a mirror, but it may forward a deletion of records to the source.
	describes := slices.Contains(all[topic].AuthorizedOperations, kadm.OpDescribeConfigs)
	if !describes && byCluster {
		return nil
	}
	if !describes {
		return hint.With(api.Errorf(kerr.TopicAuthorizationFailed, "nothing was removed: without the permission "+
			"DescribeConfigs, it is not known whether %s is a mirror whose source would lose the records", topic),
			"an administrator grants it: chronik acl create --user NAME --operation DescribeConfigs --topic "+topic)
	}
	configs, err := c.topicConfigs(ctx, topic)
	if slices.ContainsFunc(configs, func(one adminapi.Config) bool { return one.Name == mirrorSetting }) {
		return api.Errorf(api.ErrConflict, "%s is a mirror; 'chronik mirror failover' ends the mirroring", topic)
	}
	return err
}

// mayAlterCluster is true for a user with all operations on the cluster, which cover the deletion of any topic.
func (c *Cluster) mayAlterCluster(ctx context.Context) bool {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, c.client)
	return err == nil && resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationAlter) != 0
}

// measureTimeout limits the wait for sizes. A topic without a leader can be deleted, too.
const measureTimeout = 5 * time.Second

// TopicsToDelete returns topics that may be deleted, with their sizes: -1 is an unknown one. Without a function for the
// sizes, that is the size of all remote records. It returns an error if a topic does not exist, is internal, or
// is still needed.
func (c *Cluster) TopicsToDelete(ctx context.Context, names ...string) ([]TopicToDelete, error) {
	if slices.Contains(names, "") {
		return nil, api.Errorf(api.ErrInput, "nothing was deleted: the name of a topic is empty")
	}
	details, err := c.adm.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}
	var wrong []error
	for _, name := range names {
		switch t := details[name]; {
		case errors.Is(t.Err, kerr.UnknownTopicOrPartition):
			wrong = append(wrong, api.Errorf(t.Err, "no topic %s", name))
		case t.Err != nil && !kerr.IsRetriable(t.Err):
			wrong = append(wrong, fmt.Errorf("topic %s: %w", name, t.Err))
		case t.IsInternal:
			wrong = append(wrong, api.Errorf(api.ErrConflict, "topic %s is internal", name))
		}
	}
	if len(wrong) > 0 {
		return nil, hint.With(fmt.Errorf("nothing was deleted: %w", kafkaerr.Join(wrong)),
			"'chronik topic list' shows the topics")
	}
	if err := c.checkWhole(ctx, deletion{Topics: names}); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	sizes, _ := c.Records.Sizes(ctx, names...) // without those of silent leaders
	bytes := c.replicaBytes(ctx)
	var local kadm.ListedOffsets
	if c.sizes == nil {
		local, _ = c.adm.ListLocalLogStartOffsets(ctx, names...) // without those of silent leaders
	}
	var list []TopicToDelete
	for _, name := range names {
		row := rowOf(details[name])
		row.Totals = totalsOf(sizes, details[name])
		if row.Silent > 0 {
			row.Records = -1
		}
		row.SizeBytes = 0
		for p := range details[name].Partitions {
			n, ok := bytes[api.PartitionName(name, p)]
			if !ok {
				row.SizeBytes = -1
				break
			}
			row.SizeBytes += n
		}
		if c.sizes == nil && hasRemote(sizes, local[name]) {
			row.RemoteBytes = -1
		}

		t := TopicToDelete{Row: row, Leaders: map[int32]int32{}, id: details[name].ID}
		for n, p := range details[name].Partitions {
			t.Leaders[n] = p.Leader
			t.UnderReplicated = t.UnderReplicated || len(p.ISR) < len(p.Replicas)
		}
		list = append(list, t)
	}
	return list, nil
}

// PreviewDeletion says who is harmed by the deletion of each topic. The first one has the warnings for all.
func (c *Cluster) PreviewDeletion(ctx context.Context, topics ...TopicToDelete) []adminapi.DeletedTopic {
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Row.Topic
	}
	readers, unchecked := c.readers(ctx, names...)

	all := make([]adminapi.DeletedTopic, len(topics))
	for i := range topics {
		all[i] = adminapi.DeletedTopic{Topic: topics[i].Row, DryRun: true, Groups: readers[names[i]]}
	}
	all[0].Streams = c.StreamsWarnings(ctx, true, names...)
	all[0].JobWarnings = append(c.DeadLetterTopicWarnings(ctx, names...), unchecked...)
	return all
}

// hasRemote reports whether a partition of a topic has records before its first one on the disks.
func hasRemote(sizes api.PartitionSizes, local map[int32]kadm.ListedOffset) bool {
	for _, o := range local {
		if size, ok := sizes.Of(o.Topic, o.Partition); ok && o.Err == nil && o.Offset > size.Start {
			return true
		}
	}
	return false
}
