package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/acl"
)

// The requests of this file are for many topics or groups at once. With dryRun, the cluster only checks a change.

// CatchUp returns once each node that can be reached knows all changes of the metadata so far. Otherwise a node answers
// from its own copy, which may be old, and any node may get the next request.
func (c *Cluster) CatchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if _, err := c.Nodes(ctx); err != nil {
		return err
	}
	nodes := append(c.client.DiscoveredBrokers(), c.client.SeedBrokers()...)
	return task.Each(len(nodes), len(nodes), func(i int) error {
		for {
			err := catchUp(ctx, nodes[i])
			if err == nil {
				return nil
			}
			if !task.Sleep(ctx, 100*time.Millisecond) {
				return hint.With(fmt.Errorf("a node cannot confirm that its view of the cluster is up to date, so the "+
					"cluster may have no majority: %w", err), "'chronik status' shows the nodes")
			}
		}
	})
}

// catchUpTimeout is longer than an election.
const catchUpTimeout = 10 * time.Second

// catchUp asks for the users. A node reads the newest metadata for that before it checks the client's permissions, so a
// refusal is a success, too.
func catchUp(ctx context.Context, node *kgo.Broker) error {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, node)
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return nil // this node gives no old answer either
	}
	if err != nil || len(resp.Results) == 0 {
		return err
	}
	first := resp.Results[0]
	if first.ErrorCode == kerr.SecurityDisabled.Code || first.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
		return nil
	}
	return kafkaerr.FromCode("read the metadata", first.ErrorCode, first.ErrorMessage)
}

// Refusals are the errors of single topics or groups, by name. Another error means that the request has no answer.
type Refusals map[string]error

// SettingLayers are the values of the settings of a topic, a group, a node or the whole cluster, as they were set.
type SettingLayers struct {
	// Own has the values of a topic or a group. Cluster and Node have those that hold without them, by their names for
	// brokers.
	Own, Cluster, Node map[string]string
	Err                error
}

// SettingLayers returns the settings of resources by their names. The whole cluster is the broker without a name.
func (c *Cluster) SettingLayers(
	ctx context.Context, typ kmsg.ConfigResourceType, names ...string,
) (map[string]*SettingLayers, error) {
	all := map[string]*SettingLayers{}
	for some := range slices.Chunk(names, 500) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.IncludeSynonyms = true // the value itself is the one in effect, which may be lower than the one that is set
		for _, name := range some {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: typ, ResourceName: name})
			all[name] = &SettingLayers{Err: errors.New("the response lacks the settings")}
		}
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return nil, err
		}
		for i := range resp.Resources {
			all[resp.Resources[i].ResourceName] = layersOf(&resp.Resources[i])
		}
	}
	return all, nil
}

func layersOf(r *kmsg.DescribeConfigsResponseResource) *SettingLayers {
	l := &SettingLayers{Own: map[string]string{}, Cluster: map[string]string{}, Node: map[string]string{}}
	l.Err = settingsError(r.ResourceType, r.ResourceName, acl.DescribeConfigs, r.ErrorCode, r.ErrorMessage)
	layers := map[string]map[string]string{"topic": l.Own, "group": l.Own, "cluster": l.Cluster, "node": l.Node}
	for _, one := range r.Configs {
		for _, v := range one.ConfigSynonyms {
			if layer := layers[ConfigSources[v.Source]]; layer != nil {
				layer[v.Name] = valueOf(v.Value)
			}
		}
	}
	return l
}

// settingsError describes the error of a request about settings, which needs a permission.
func settingsError(typ kmsg.ConfigResourceType, name string, needs acl.Operation, code int16, message *string) error {
	owner := cmp.Or(map[kmsg.ConfigResourceType]string{
		kmsg.ConfigResourceTypeTopic: "topic " + name, kmsg.ConfigResourceTypeGroupConfig: "group " + name,
	}[typ], "the cluster")
	switch code {
	case kerr.TopicAuthorizationFailed.Code, kerr.GroupAuthorizationFailed.Code, kerr.ClusterAuthorizationFailed.Code:
		// For a group, the node's message names the dead-letter topic.
		if typ != kmsg.ConfigResourceTypeGroupConfig || code != kerr.TopicAuthorizationFailed.Code {
			message = new(fmt.Sprintf("this needs the operation %v", needs))
		}
	}
	return kafkaerr.FromCode("settings of "+owner, code, message)
}

// Alteration changes settings of a topic, a group or the whole cluster. A nil value removes its setting.
type Alteration struct {
	Name   string
	Values map[string]*string
}

// AlterSettings changes the settings of resources of one type.
func (c *Cluster) AlterSettings(
	ctx context.Context, typ kmsg.ConfigResourceType, all []Alteration, dryRun bool,
) (Refusals, error) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	for _, a := range all {
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: typ, ResourceName: a.Name}
		for _, name := range slices.Sorted(maps.Keys(a.Values)) {
			one := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: a.Values[name]}
			if one.Value == nil {
				one.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			r.Configs = append(r.Configs, one)
		}
		req.Resources = append(req.Resources, r)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	refused := Refusals{}
	for _, r := range resp.Resources {
		refused[r.ResourceName] = settingsError(typ, r.ResourceName, acl.AlterConfigs, r.ErrorCode, r.ErrorMessage)
	}
	return refused, nil
}

// NewTopic is a topic that shall be created. 0 partitions or replicas mean the cluster's default.
type NewTopic struct {
	Name       string
	Partitions int
	Replicas   int
	Settings   map[string]string
}

// CreateTopics creates topics.
func (c *Cluster) CreateTopics(ctx context.Context, topics []NewTopic, dryRun bool) (Refusals, error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly, req.TimeoutMillis = dryRun, int32(2*listTimeout.Milliseconds())
	for _, t := range topics {
		one := kmsg.CreateTopicsRequestTopic{
			Topic: t.Name, NumPartitions: int32(cmp.Or(t.Partitions, -1)),
			ReplicationFactor: int16(cmp.Or(t.Replicas, -1)),
		}
		for name, value := range t.Settings {
			one.Configs = append(one.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		req.Topics = append(req.Topics, one)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	refused := Refusals{}
	for _, t := range resp.Topics {
		refused[t.Topic] = topicError("create", t.Topic, acl.Create, kerr.ErrorForCode(t.ErrorCode),
			valueOf(t.ErrorMessage))
	}
	return refused, nil
}

// AddPartitions increases the partitions of topics to their numbers.
func (c *Cluster) AddPartitions(ctx context.Context, topics []NewTopic, dryRun bool) (Refusals, error) {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.ValidateOnly, req.TimeoutMillis = dryRun, int32(2*listTimeout.Milliseconds())
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: int32(t.Partitions)})
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	refused := Refusals{}
	for _, t := range resp.Topics {
		refused[t.Topic] = topicError("alter", t.Topic, acl.Alter, kerr.ErrorForCode(t.ErrorCode),
			valueOf(t.ErrorMessage))
	}
	return refused, nil
}

// ConfiguredGroups returns the groups that have settings of their own, as far as the user may see them.
func (c *Cluster) ConfiguredGroups(ctx context.Context) (names []string, err error) {
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	slices.Sort(names)
	return names, settingsError(kmsg.ConfigResourceTypeBroker, "", acl.DescribeConfigs, resp.ErrorCode, nil)
}

// CountNodes returns the number of nodes, with those that are down.
func (c *Cluster) CountNodes(ctx context.Context) (int, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return 0, err
	}
	return len(resp.Brokers), kafkaerr.FromCode("list the nodes", resp.ErrorCode, resp.ErrorMessage)
}

// CheckACLChanges returns an error if the user may not change ACLs. Their requests have no dry run, but that for the
// ACL mode has one, and it needs the same permission.
func (c *Cluster) CheckACLChanges(ctx context.Context) error {
	answers, err := c.adm.ValidateAlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: ACLMode, Value: new("audit")}})
	if err = cmp.Or(err, alterError("change ACLs", answers)); errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return kafkaerr.Wrap("change ACLs", err, "this needs the operation Alter on the cluster")
	}
	return err
}

// MayDescribe reports whether the user may describe topics with all of these names, which need not exist.
func (c *Cluster) MayDescribe(ctx context.Context, names ...string) (bool, error) {
	all, err := c.adm.ListTopicsWithInternal(ctx, names...)
	for _, t := range all {
		err = cmp.Or(err, hidden(t.Err))
	}
	if hidden(err) != nil {
		return false, nil
	}
	return err == nil, err
}

// hidden returns err if it refuses the access to a topic, and otherwise nil.
func hidden(err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	return nil
}

// WasWritten reports whether a topic has records, or has ever had any.
func (c *Cluster) WasWritten(ctx context.Context, topic string) (written bool, err error) {
	ends, err := c.adm.ListEndOffsets(ctx, topic)
	ends.Each(func(end kadm.ListedOffset) { written = written || end.Offset > 0 })
	return written, cmp.Or(err, ends.Error())
}
