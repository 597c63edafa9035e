package kafkamodel

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// allMetadata returns the running brokers and all topics. Each broker is a replica of each partition.
func (c *Cluster) allMetadata() *kmsg.MetadataResponse {
	all := &kmsg.MetadataResponse{ClusterID: new(c.id)}
	var replicas, inSync, offline []int32
	for _, b := range c.brokers {
		replicas = append(replicas, b.id)
		if b.stop == nil {
			offline = append(offline, b.id)
			continue
		}
		inSync, all.ControllerID = append(inSync, b.id), b.id
		all.Brokers = append(all.Brokers, kmsg.MetadataResponseBroker{NodeID: b.id, Host: b.host, Port: port})
	}
	for _, name := range sortedKeys(c.topics) {
		t := kmsg.NewMetadataResponseTopic()
		t.Topic, t.TopicID = &name, c.topics[name].ID
		t.AuthorizedOperations = c.operations(kmsg.ACLResourceTypeTopic, name)
		t.IsInternal = name == "__consumer_offsets" || name == "__transaction_state"
		for _, p := range c.topics[name].partitions {
			a := kmsg.MetadataResponseTopicPartition{
				Partition: p.index, Leader: p.leader, LeaderEpoch: p.epoch,
				Replicas: replicas, ISR: inSync, OfflineReplicas: offline,
			}
			if p.lagging {
				a.ISR = []int32{p.leader}
			}
			if slices.Contains(offline, p.leader) {
				a.ErrorCode, a.Leader = kerr.LeaderNotAvailable.Code, -1
			}
			t.Partitions = append(t.Partitions, a)
		}
		all.Topics = append(all.Topics, t)
	}
	return all
}

func (c *conn) metadata(req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	all := c.broker.stale
	if all == nil {
		all = c.allMetadata()
	}
	resp.ClusterID, resp.ControllerID, resp.Brokers = all.ClusterID, all.ControllerID, all.Brokers
	for _, t := range all.Topics {
		if req.Topics == nil && !c.denied[*t.Topic] {
			resp.Topics = append(resp.Topics, t)
		}
	}
	for _, asked := range req.Topics {
		i := slices.IndexFunc(all.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.TopicID == asked.TopicID || (asked.Topic != nil && *t.Topic == *asked.Topic)
		})
		create := asked.Topic != nil && (req.AllowAutoTopicCreation || req.Version < 4)
		if create && !slices.Contains(c.autoAsked, *asked.Topic) {
			c.autoAsked = append(c.autoAsked, *asked.Topic)
		}
		t := kmsg.NewMetadataResponseTopic()
		t.Topic, t.TopicID = asked.Topic, asked.TopicID
		switch {
		case i >= 0 && !c.denied[*all.Topics[i].Topic]:
			t = all.Topics[i]
		case i >= 0, asked.Topic != nil && c.denied[*asked.Topic]:
			t.ErrorCode = kerr.TopicAuthorizationFailed.Code
		case asked.Topic == nil:
			t.ErrorCode = kerr.UnknownTopicID.Code
		case create && c.opt.AutoCreate && c.topics[*asked.Topic] == nil:
			c.createTopic(*asked.Topic, 1)
			t.ErrorCode = kerr.LeaderNotAvailable.Code
		default:
			t.ErrorCode = kerr.UnknownTopicOrPartition.Code
		}
		resp.Topics = append(resp.Topics, t)
	}
}

func (c *conn) describeLogDirs(req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	if !c.allows(DescribeCluster) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return
	}
	dir := kmsg.DescribeLogDirsResponseDir{Dir: "/var/lib/kafka", TotalBytes: 1 << 40, UsableBytes: 1 << 39}
	for _, name := range sortedKeys(c.topics) {
		topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: name}
		for _, p := range c.topics[name].partitions {
			named := slices.ContainsFunc(req.Topics, func(t kmsg.DescribeLogDirsRequestTopic) bool {
				return t.Topic == name && slices.Contains(t.Partitions, p.index)
			})
			a := kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: p.index}
			for _, b := range p.from(p.localStart) {
				a.Size += int64(len(b.bytes))
			}
			if named || req.Topics == nil {
				topic.Partitions = append(topic.Partitions, a)
			}
		}
		if topic.Partitions != nil {
			dir.Topics = append(dir.Topics, topic)
		}
	}
	resp.Dirs = append(resp.Dirs, dir)
}

// describeACLs ignores the filter.
func (c *conn) describeACLs(_ *kmsg.DescribeACLsRequest, resp *kmsg.DescribeACLsResponse) {
	if !c.allows(DescribeCluster) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return
	}
	resp.Resources = c.opt.ACLs
	if resp.Resources == nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, new("No Authorizer is configured on the broker")
	}
}

// describeClientQuotas ignores the filter.
func (c *conn) describeClientQuotas(_ *kmsg.DescribeClientQuotasRequest, resp *kmsg.DescribeClientQuotasResponse) {
	resp.Entries = append([]kmsg.DescribeClientQuotasResponseEntry{}, c.opt.Quotas...)
}
