package kafka

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// CreateTopics: versions 0 to 7.
//
//	v1  ValidateOnly, error messages
//	v4  -1 partitions and -1 replicas: the cluster's defaults (older versions get them too)
//	v5  flexible; partitions, replicas and settings of the new topic
//	v7  topic id
//
// The response waits until every partition has a leader, within the client's timeout. So the
// client can produce at once.

func createTopics(h *topicRequests, ctx context.Context, r *wire.Request, req *kmsg.CreateTopicsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	ctx, cancel := bounded(ctx, req.TimeoutMillis)
	defer cancel()
	cmd := &metadata.CreateTopics{Avoid: h.dead(h.cluster.Image())}
	var slots []*kmsg.CreateTopicsResponseTopic // of cmd.Topics
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, len(req.Topics))
	times, left := countNames(req.Topics), maxNewPartitions
	for i := range req.Topics {
		rt, wt := &req.Topics[i], &resp.Topics[i]
		wt.Topic, wt.NumPartitions, wt.ReplicationFactor = rt.Topic, -1, -1
		var nt metadata.NewTopic
		var err error
		if times[rt.Topic] > 1 {
			err = failf(kerr.InvalidRequest, "the topic is named more than once")
		} else {
			err = h.mayCreate(r, rt.Topic)
		}
		refused := err != nil
		if !refused {
			nt, err = h.newTopic(rt)
		}
		if err == nil {
			n := max(int(nt.Partitions), len(nt.Assignments))
			if err = claimPartitions(&left, n, n); err == nil && !req.ValidateOnly &&
				h.cluster.Image().Topic(rt.Topic) == nil {
				err = h.mutates(r, n)
			}
		}
		if err != nil && !refused && h.cluster.Image().Topic(rt.Topic) != nil {
			// "Create if absent" must succeed, also with other errors in the request.
			err = failf(kerr.TopicAlreadyExists, "topic %s already exists", rt.Topic)
		}
		if err != nil {
			h.createFailed(r.Key, wt, err)
			continue
		}
		cmd.Topics = append(cmd.Topics, nt)
		slots = append(slots, wt)
	}
	if len(cmd.Topics) > 0 {
		h.submitTopics(ctx, r, cmd, req.ValidateOnly, slots)
	}
	return resp
}

func countNames(topics []kmsg.CreateTopicsRequestTopic) map[string]int {
	times := make(map[string]int, len(topics))
	for i := range topics {
		times[topics[i].Topic]++
	}
	return times
}

// createFailed fills in an error. The settings are an empty list, because null would mean
// that the client has no permission to see them.
func (h *topicRequests) createFailed(key int16, wt *kmsg.CreateTopicsResponseTopic, err error) {
	wt.ErrorCode = h.code(key, err)
	wt.ErrorMessage = message(err)
	wt.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
}

// newTopic checks one topic of the request and fills in the defaults.
func (h *topicRequests) newTopic(rt *kmsg.CreateTopicsRequestTopic) (metadata.NewTopic, error) {
	nt := metadata.NewTopic{Name: rt.Topic, ID: metadata.NewTopicID()}
	if err := checkNewTopicName(rt.Topic); err != nil {
		return nt, err
	}
	var err error
	if nt.Configs, err = newConfigs(h.cluster.Image(), rt.Configs); err != nil {
		return nt, err
	}
	if err := checkRacks(h.cluster.Image(), nt.Configs[topicconfig.LeaderRacks]); err != nil {
		return nt, err
	}
	if err := h.checkNewTiers(&nt); err != nil {
		return nt, err
	}
	if len(rt.ReplicaAssignment) > 0 {
		return nt, h.assigned(rt, &nt)
	}
	h.withDefaults(rt, &nt)
	h.cluster.Image().MinReplication().Raise(h.cluster.Image(), &nt)
	return nt, nil
}

func newConfigs(img *metadata.Image, configs []kmsg.CreateTopicsRequestTopicConfig) (map[string]string, error) {
	if len(configs) == 0 {
		return nil, nil
	}
	set := make(map[string]string, len(configs))
	for i := range configs {
		c := &configs[i]
		if _, twice := set[c.Name]; twice {
			return nil, failf(kerr.InvalidConfig, "%s is set more than once", c.Name)
		}
		if c.Value == nil {
			return nil, failf(kerr.InvalidConfig, "%s has no value", c.Name)
		}
		s := topicconfig.Find(c.Name)
		if s == nil {
			return nil, unknownSetting(c.Name)
		}
		value, err := normalized(s, *c.Value)
		if err != nil {
			return nil, err
		}
		set[c.Name] = value
	}
	maps.DeleteFunc(set, func(name, value string) bool {
		return !topicconfig.Find(name).Stores(&value, nil, img.StoresAllSettings())
	})
	return set, nil
}

// withDefaults sets the numbers of partitions and replicas; -1 means the cluster's default.
func (h *topicRequests) withDefaults(rt *kmsg.CreateTopicsRequestTopic, nt *metadata.NewTopic) {
	img := h.cluster.Image()
	nt.Partitions, nt.ReplicationFactor = rt.NumPartitions, rt.ReplicationFactor
	if nt.Partitions == -1 {
		nt.Partitions = int32(img.ClusterSettings().DefaultPartitions)
	}
	if nt.ReplicationFactor == -1 {
		nt.ReplicationFactor = img.DefaultFactor()
		nt.ClampReplication = true
	}
}

// assigned sets the replicas that the client chose for each partition.
func (h *topicRequests) assigned(rt *kmsg.CreateTopicsRequestTopic, nt *metadata.NewTopic) error {
	if rt.NumPartitions != -1 || rt.ReplicationFactor != -1 {
		return failf(kerr.InvalidRequest, "with replicas assigned, partitions and replication factor must both be -1")
	}
	n := len(rt.ReplicaAssignment)
	nt.Assignments = make([][]ident.NodeID, n)
	for i := range rt.ReplicaAssignment {
		a := &rt.ReplicaAssignment[i]
		if a.Partition < 0 || int(a.Partition) >= n || nt.Assignments[a.Partition] != nil {
			return failf(kerr.InvalidReplicaAssignment, "partitions must be numbered from 0 to %d, each once", n-1)
		}
		if len(a.Replicas) == 0 {
			return failf(kerr.InvalidReplicaAssignment, "partition %d has no replicas", a.Partition)
		}
		nt.Assignments[a.Partition] = toNodes(a.Replicas)
	}
	for _, nodes := range nt.Assignments {
		if len(nodes) != len(nt.Assignments[0]) {
			return failf(kerr.InvalidReplicaAssignment, "partitions have different numbers of replicas")
		}
	}
	img := h.cluster.Image()
	if why := img.MinReplication().Refusal(img, nt.Name, nil, len(nt.Assignments[0])); why != "" {
		return failf(kerr.PolicyViolation, "%s", why)
	}
	return nil
}

// submitTopics creates the topics and waits for their leaders.
func (h *topicRequests) submitTopics(
	ctx context.Context, r *wire.Request, cmd *metadata.CreateTopics, dry bool, slots []*kmsg.CreateTopicsResponseTopic,
) {
	created, err := submitOrTry[metadata.CreateTopicsResult](ctx, h.commands, r.Client(), cmd, dry)
	if err == nil && len(created.Topics) != len(cmd.Topics) {
		err = errWrongResult(cmd, created)
	}
	if err != nil {
		for _, wt := range slots {
			h.createFailed(r.Key, wt, err)
		}
		return
	}
	var names []string
	for _, c := range created.Topics {
		if c.Err == nil {
			names = append(names, c.Name)
		}
	}
	if !dry {
		h.awaitLeaders(ctx, names) // before the response takes memory that others may wait for
	}

	for i := range created.Topics {
		c, wt := &created.Topics[i], slots[i]
		if c.Err != nil {
			h.createFailed(r.Key, wt, c.Err)
			continue
		}
		wt.TopicID = c.ID
		wt.ConfigErrorCode = h.code(r.Key, r.Fits(slots[:i]))
		if !h.sees(r.Client(), acl.DescribeConfigs, acl.Topic, c.Name) {
			wt.ConfigErrorCode = kerr.TopicAuthorizationFailed.Code
		}
		if wt.ConfigErrorCode == 0 {
			h.described(wt, &cmd.Topics[i], c.Partitions, c.ReplicationFactor)
		}
	}
}

// described fills in the partitions, replicas and settings of a new topic.
func (h *topicRequests) described(
	wt *kmsg.CreateTopicsResponseTopic, nt *metadata.NewTopic, partitions int32, replicas int16,
) {
	wt.NumPartitions, wt.ReplicationFactor = partitions, replicas
	wt.Configs = make([]kmsg.CreateTopicsResponseTopicConfig, 0, len(topicconfig.Table))
	defaults := h.cluster.Image().TopicDefaults()
	for _, s := range shownSettings(nt.Configs) {
		v := h.valuesOf(s, defaults, nt.Configs)[0]
		value := shownValue(s, v, int(replicas))
		c := kmsg.CreateTopicsResponseTopicConfig{Name: s.Name, Value: &value, Source: int8(v.source)}
		wt.Configs = append(wt.Configs, c)
	}
}
