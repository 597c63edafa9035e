//go:build integration

package broker

import "github.com/twmb/franz-go/pkg/kmsg"

// scriptedRequest is a request as JSON. Its variables are those of pipelinedClient.vars.
type scriptedRequest struct {
	key     kmsg.Key
	version int16
	json    string
}

// Parts of requests. Each client has a topic of its own name, with one partition.
const (
	topicWithNumbers = `"Topics": [{"Topic": "$me", "Partitions": [0]}]`
	topicWithStructs = `"Topics": [{"Topic": "$me", "Partitions": [{}]}]`
	topicResource    = `"Resources": [{"ResourceType": "TOPIC", "ResourceName": "$fresh"`
	classicMember    = `"Group": "$me-classic", "MemberID": "$member", "Generation": $generation`
	producerSession  = `"TransactionalID": "$me", "ProducerID": $producer, "ProducerEpoch": $epoch`
	shareSession     = `"GroupID": "$me-share", "MemberID": "m", "ShareSessionEpoch": $shareEpoch`
	freshACL         = `"ResourceType": "TOPIC", "ResourceName": "$fresh", "ResourcePatternType": "LITERAL",
		"Principal": "User:app", "Host": "*", "Operation": "READ", "PermissionType": "ALLOW"`
	joinProtocol = `"SessionTimeoutMillis": 300000, "RebalanceTimeoutMillis": 300000, "ProtocolType": "test",
		"Protocols": [{"Name": "p"}]`
)

// sessionStart begins the sessions that later requests continue.
var sessionStart = []scriptedRequest{
	{kmsg.JoinGroup, 3, `{"Group": "$me-classic", "MemberID": "$member", ` + joinProtocol + `}`},
	{kmsg.InitProducerID, 4, `{"TransactionalID": "$me", "TransactionTimeoutMillis": 60000}`},
}

// pipelinedScripts are the requests of one round. Those of a script keep their order.
var pipelinedScripts = map[string][]scriptedRequest{
	"reauthentication": {
		{kmsg.SASLHandshake, 1, `{"Mechanism": "PLAIN"}`},
		{kmsg.SASLAuthenticate, 2, `{"SASLAuthBytes": "$token"}`},
	},
	"records": {
		{kmsg.InitProducerID, 4, `{}`},
		{kmsg.Produce, 9, `{"Acks": -1, "TimeoutMillis": 30000,
			"Topics": [{"Topic": "$me", "Partitions": [{"Records": "$batch"}]}]}`},
		{kmsg.Fetch, 12, `{"ReplicaID": -1, "MaxWaitMillis": 1, "MinBytes": 1, "SessionID": $fetchSession,
			"SessionEpoch": $fetchEpoch, "Topics": [{"Topic": "$me",
			"Partitions": [{"CurrentLeaderEpoch": -1, "LastFetchedEpoch": -1, "PartitionMaxBytes": 10000}]}]}`},
		{kmsg.ListOffsets, 7, `{"Topics": [{"Topic": "$me", "Partitions": [{"CurrentLeaderEpoch": -1, "Timestamp": -1}]}]}`},
		{kmsg.OffsetForLeaderEpoch, 4, `{"Topics": [{"Topic": "$me", "Partitions": [{"CurrentLeaderEpoch": -1}]}]}`},
		{kmsg.DescribeProducers, 0, `{` + topicWithNumbers + `}`},
		{kmsg.DeleteRecords, 2, `{` + topicWithStructs + `}`},
	},
	"transaction": {
		{kmsg.AddPartitionsToTxn, 3, `{` + producerSession + `, ` + topicWithNumbers + `}`},
		{kmsg.AddOffsetsToTxn, 3, `{` + producerSession + `, "Group": "$me-txn"}`},
		{kmsg.Produce, 9, `{"TransactionID": "$me", "Acks": -1, "TimeoutMillis": 30000,
			"Topics": [{"Topic": "$me", "Partitions": [{"Records": "$txnBatch"}]}]}`},
		{kmsg.TxnOffsetCommit, 3, `{` + producerSession + `, "Group": "$me-txn", ` + topicWithStructs + `}`},
		{kmsg.DescribeTransactions, 0, `{"TransactionalIDs": ["$me"]}`},
		{kmsg.ListTransactions, 0, `{}`},
		{kmsg.WriteTxnMarkers, 1, `{"Markers": [{"ProducerID": 999999, ` + topicWithNumbers + `}]}`},
		{kmsg.EndTxn, 3, `{` + producerSession + `, "Commit": true}`},
	},
	"classic group": {
		{kmsg.FindCoordinator, 4, `{"CoordinatorKeys": ["$me-classic"]}`},
		{kmsg.SyncGroup, 3, `{` + classicMember + `, "GroupAssignment": [{"MemberID": "$member"}]}`},
		{kmsg.Heartbeat, 4, `{` + classicMember + `}`},
		{kmsg.OffsetCommit, 8, `{` + classicMember + `, ` + topicWithStructs + `}`},
		{kmsg.OffsetFetch, 7, `{"Group": "$me-classic", ` + topicWithNumbers + `}`},
		{kmsg.DescribeGroups, 5, `{"Groups": ["$me-classic"]}`},
		{kmsg.ListGroups, 5, `{}`},
	},
	"short-lived groups": {
		{kmsg.JoinGroup, 5, `{"Group": "$fresh-static", "InstanceID": "i", ` + joinProtocol + `}`},
		{kmsg.LeaveGroup, 4, `{"Group": "$fresh-static", "Members": [{"InstanceID": "i"}]}`},
		{kmsg.OffsetCommit, 8, `{"Group": "$fresh", ` + topicWithStructs + `}`},
		{kmsg.OffsetDelete, 0, `{"Group": "$fresh", ` + topicWithStructs + `}`},
		{kmsg.DeleteGroups, 2, `{"Groups": ["$fresh-static"]}`},
	},
	"consumer group": {
		{kmsg.ConsumerGroupHeartbeat, 1, `{"Group": "$me-consumer", "MemberID": "m", "RebalanceTimeoutMillis": 60000,
			"SubscribedTopicRegex": "$me", "Topics": []}`},
		{kmsg.ConsumerGroupDescribe, 1, `{"Groups": ["$me-consumer"]}`},
	},
	"streams group": {
		// The first heartbeat creates the changelog topic in the background.
		{kmsg.StreamsGroupHeartbeat, 0, `{"Group": "$me-streams", "MemberID": "m", "RebalanceTimeoutMillis": 60000,
			"ActiveTasks": [], "StandbyTasks": [], "WarmupTasks": [], "Topology": {"Subtopologies": [
			{"SourceTopics": ["$me"], "StateChangelogTopics": [{"Topic": "$me-changelog"}]}]}}`},
		{kmsg.StreamsGroupDescribe, 0, `{"Groups": ["$me-streams"]}`},
		{kmsg.StreamsGroupTopologyDescriptionUpdate, 0, `{"Group": "$me-streams", "MemberID": "m"}`},
	},
	"share group": {
		{kmsg.ShareGroupHeartbeat, 1, `{"GroupID": "$me-share", "MemberID": "m", "MemberEpoch": $shareMemberEpoch,
			"SubscribedTopicNames": ["$me"]}`},
		{kmsg.ShareFetch, 1, `{` + shareSession + `, "MaxWaitMillis": 20, "MaxBytes": 100000, "MaxRecords": 100,
			"Topics": [{"TopicID": $topicID, "Partitions": [{}]}]}`},
		{kmsg.ShareAcknowledge, 1, `{` + shareSession + `,
			"Topics": [{"TopicID": $topicID, "Partitions": [{"AcknowledgementBatches": [$acknowledgements]}]}]}`},
		{kmsg.ShareGroupDescribe, 1, `{"GroupIDs": ["$me-share"]}`},
		{kmsg.DescribeShareGroupOffsets, 1, `{"Groups": [{"GroupID": "$me-share"}]}`},
	},
	"share offsets": {
		{kmsg.AlterShareGroupOffsets, 0, `{"GroupID": "$me-idle", ` + topicWithStructs + `}`},
		{kmsg.DeleteShareGroupOffsets, 0, `{"GroupID": "$me-idle", "Topics": [{"Topic": "$me"}]}`},
	},
	"topics": {
		{kmsg.CreateTopics, 7, `{"Topics": [{"Topic": "$fresh", "NumPartitions": 1, "ReplicationFactor": 1}]}`},
		{kmsg.CreatePartitions, 3, `{"Topics": [{"Topic": "$fresh", "Count": 2}]}`},
		{kmsg.AlterConfigs, 2, `{` + topicResource + `, "Configs": [{"Name": "retention.ms", "Value": "1"}]}]}`},
		{kmsg.IncrementalAlterConfigs, 1, `{` + topicResource + `, "Configs": [{"Name": "segment.ms", "Value": "1"}]}]}`},
		{kmsg.DescribeConfigs, 4, `{` + topicResource + `}]}`},
		{kmsg.DeleteTopics, 5, `{"TopicNames": ["$fresh"]}`},
	},
	"metadata": {
		{kmsg.ApiVersions, 3, `{"ClientSoftwareName": "test", "ClientSoftwareVersion": "1"}`},
		{kmsg.Metadata, 12, `{"IncludeTopicAuthorizedOperations": true}`},
		{kmsg.DescribeTopicPartitions, 0, `{"Topics": [{"Topic": "$me"}]}`},
		{kmsg.ListConfigResources, 1, `{}`},
		{kmsg.DescribeCluster, 1, `{}`},
		{kmsg.DescribeQuorum, 1, `{"Topics": [{"Topic": "__cluster_metadata", "Partitions": [{}]}]}`},
		{kmsg.DescribeLogDirs, 4, `{}`},
	},
	"replicas": {
		{kmsg.AlterReplicaLogDirs, 2, `{"Dirs": [{"Dir": "/data", ` + topicWithNumbers + `}]}`},
		{kmsg.ElectLeaders, 2, `{` + topicWithNumbers + `}`},
		{kmsg.AlterPartitionAssignments, 0, `{"Topics": [{"Topic": "$me", "Partitions": [{"Replicas": [1]}]}]}`},
		{kmsg.ListPartitionReassignments, 0, `{}`},
		{kmsg.UnregisterBroker, 0, `{"BrokerID": 9}`},
	},
	// Each change here empties the ACL caches of all connections. The quota makes the node meter each request.
	"security": {
		{kmsg.CreateACLs, 3, `{"Creations": [{` + freshACL + `}]}`},
		{kmsg.DescribeACLs, 3, `{` + freshACL + `}`},
		{kmsg.DeleteACLs, 3, `{"Filters": [{` + freshACL + `}]}`},
		{kmsg.AlterClientQuotas, 1, `{"Entries": [{"Entity": [{"Type": "user", "Name": "app"}],
			"Ops": [{"Key": "consumer_byte_rate", "Value": 1e9}]}]}`},
		{kmsg.DescribeClientQuotas, 1, `{}`},
		{kmsg.AlterUserSCRAMCredentials, 0, `{"Upsertions": [{"Name": "$me", "Mechanism": 1, "Iterations": 4096,
			"Salt": "$bytes32", "SaltedPassword": "$bytes32"}]}`},
		{kmsg.DescribeUserSCRAMCredentials, 0, `{}`},
	},
}
