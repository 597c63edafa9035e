//go:build integration

package pairs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
)

// The names of the groups. All get the same settings.
const (
	shareGroup    = "workers"
	consumerGroup = "readers"
	streamsGroup  = "application"
)

// replicas places the partitions, so that dead-letter records come from a node whose clock is behind and from one whose
// clock is ahead. The first replica leads, unless leader.racks is set.
var replicas = map[scope][][]int32{jobsTopic: {{1, 2, 3}, {3, 1, 2}}, dlqTopic: {{2, 3, 1}}}

const (
	jobPartitions = 2
	// skew is the difference between the clocks of neighbouring nodes. Node 2 has the test's time. Virtual time stands
	// still during a request, so without it no timestamp would ever be old or early on arrival.
	skew = 20 * time.Millisecond
)

func clockOf(node int) time.Time { return time.Now().Add(time.Duration(node-2) * skew) }

// event is something that the workload must reach in at least one row.
type event string

const (
	batchRefused     event = "a batch is refused"
	recordExpired    event = "retention removes a record"
	recordCompacted  event = "compaction removes a record"
	segmentOffloaded event = "a segment moves to the object store"
	memberExpired    event = "a member's session expires"
	lockExpired      event = "a job is delivered again after its lock has expired"
	jobExhausted     event = "a job reaches the delivery limit"
	jobRemoved       event = "an unfinished job is removed"
	dlqBlocked       event = "dead-letter records are blocked"
	dlqWritten       event = "a dead-letter record is written"
	dlqWithoutCopy   event = "a dead-letter record lacks the copy of its job"
)

var allEvents = []event{
	batchRefused, recordExpired, recordCompacted, segmentOffloaded, memberExpired, lockExpired, jobExhausted,
	jobRemoved, dlqBlocked, dlqWritten, dlqWithoutCopy,
}

// cluster sends raw requests, one at a time. A client library would hide error codes behind its retries.
type cluster struct {
	*inproc.Cluster
	settings // as they are now
	env      *inproc.Env
	t        *testing.T
	events   map[event]bool
	jobsID   [16]byte
	conns    map[int]*inproc.Conn
	leaders  map[scope][]int
}

func startCluster(env *inproc.Env, s settings) *cluster {
	nodeSettings := map[string]string{
		// Leaders stay where they are, so that the oracle need not allow for lost locks.
		"cluster.balance_leaders": "false", "cluster.demote_sick_nodes": "false",
		// Most of the CPU time goes into idle nodes.
		"raft.heartbeat_interval": "1s", "raft.election_timeout": "5s",
		// Compaction and snapshots come soon.
		"log.cleaner.backoff.ms": "5000", "log.cleaner.dedupe.buffer.size": "1MiB",
		"snapshot.threshold_entries": "10", "snapshot.keep_entries": "0",
		"object_store.url": "file:///store",
	}
	maps.Copy(nodeSettings, widestBounds())
	c := &cluster{
		Cluster: env.NewCluster("site", 3, nodeSettings), settings: s, env: env, t: env.T,
		events: map[event]bool{}, conns: map[int]*inproc.Conn{},
	}
	c.Store = buckettest.NewMem()
	for id := 1; id <= 3; id++ {
		c.Node(id).Config.Node.Rack = fmt.Sprint("rack", id)
		c.Node(id).Wall = func() time.Time { return clockOf(id) }
	}

	c.Start(1, 2, 3)
	c.AwaitReady()
	return c
}

// applySettings creates the topics, and fails if the broker refuses a setting.
func (c *cluster) applySettings() {
	for _, of := range []scope{groupScope, nodeScope, clusterScope} {
		testkit.NoErr(c.t, c.alterConfigs(of, c.settings[of]))
	}
	c.jobsID = c.createTopic(jobsTopic)
	c.createTopic(dlqTopic)
	c.findLeaders()
}

func (c *cluster) createTopic(name scope) [16]byte {
	topic := kmsg.CreateTopicsRequestTopic{Topic: string(name), NumPartitions: -1, ReplicationFactor: -1}
	for p, nodes := range replicas[name] {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: nodes})
	}
	for key, value := range c.settings[name] {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}

	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}
	created := c.request(1, req).(*kmsg.CreateTopicsResponse).Topics[0]
	testkit.NoErr(c.t, errorOf(created.ErrorCode, created.ErrorMessage))
	return created.TopicID
}

func (c *cluster) alterConfigs(of scope, values map[string]string) (err error) {
	typ, names := kmsg.ConfigResourceTypeTopic, []string{string(of)}
	switch of {
	case groupScope:
		typ, names = kmsg.ConfigResourceTypeGroupConfig, []string{shareGroup, consumerGroup, streamsGroup}
	case nodeScope:
		typ, names = kmsg.ConfigResourceTypeBroker, []string{"1", "2", "3"}
	case clusterScope:
		typ, names = kmsg.ConfigResourceTypeBroker, []string{""}
	case jobsTopic, dlqTopic:
	}

	req := &kmsg.IncrementalAlterConfigsRequest{}
	for _, name := range names {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: typ, ResourceName: name}
		for key, value := range values {
			resource.Configs = append(resource.Configs,
				kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
		}
		req.Resources = append(req.Resources, resource)
	}
	for _, r := range c.request(1, req).(*kmsg.IncrementalAlterConfigsResponse).Resources {
		err = cmp.Or(err, errorOf(r.ErrorCode, r.ErrorMessage))
	}
	return err
}

// change replaces a value that stops the workload.
func (c *cluster) change(of scope, name, value string) {
	c.t.Helper()
	c.t.Logf("changed %s: %s=%s", of, name, value)
	testkit.NoErr(c.t, c.alterConfigs(of, map[string]string{name: value}))
	c.set(of, name, value)
	time.Sleep(100 * time.Millisecond) // the other nodes apply it
}

// findLeaders waits until the preferred replicas lead.
func (c *cluster) findLeaders() {
	c.env.Eventually(time.Minute, "the preferred replicas lead", func() error {
		c.request(1, &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: 10_000})
		time.Sleep(100 * time.Millisecond)

		c.leaders = map[scope][]int{}
		for _, t := range c.request(1, &kmsg.MetadataRequest{Version: 7}).(*kmsg.MetadataResponse).Topics {
			for _, p := range t.Partitions {
				if p.Leader != p.Replicas[0] || len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("topic %s has %+v", *t.Topic, p)
				}
				c.leaders[scope(*t.Topic)] = append(c.leaders[scope(*t.Topic)], int(p.Leader))
			}
		}
		return nil
	})
}

// cutPower restarts two nodes with only the data that they have synced. The third one has lost its disk, so it gets
// snapshots, and then leads again.
func (c *cluster) cutPower() {
	c.Crash(1, 2, 3)
	clear(c.conns)
	c.Node(3).Disk = vfs.NewCrashableMem()
	c.Start(1, 2, 3)
	c.AwaitReady()
	c.findLeaders()
}

// request fails the test without a response. So it notices a handler that panics and thereby ends its connection.
func (c *cluster) request(node int, req kmsg.Request) kmsg.Response {
	c.t.Helper()
	if c.conns[node] == nil {
		c.conns[node] = testkit.Must(c.env.Connect(c.Addr(node)))
	}
	resp, err := c.conns[node].Request(req)
	if err != nil {
		c.t.Fatalf("node %d does not answer: %v", node, err)
	}
	return resp
}

// errorOf returns nil for the code 0.
func errorOf(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}

func isOneOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// The types of coordinators in FindCoordinator.
const (
	groupCoordinator int8 = iota
	txnCoordinator
)

// atCoordinator calls send with the coordinator of a key, and returns its error. It retries only while the coordinator
// starts, or completes the last transaction.
func (c *cluster) atCoordinator(typ int8, key string, send func(node int) error) (err error) {
	c.t.Helper()
	c.env.Eventually(time.Minute, "the coordinator of "+key+" answers", func() error {
		req := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: key, CoordinatorType: typ}
		found := c.request(1, req).(*kmsg.FindCoordinatorResponse)
		if err = errorOf(found.ErrorCode, found.ErrorMessage); err == nil {
			err = send(int(found.NodeID))
		}
		if isOneOf(err, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotCoordinator,
			kerr.ConcurrentTransactions) {
			return err
		}
		return nil
	})
	return err
}

func (c *cluster) problems() []api.Problem {
	var health api.Health
	testkit.NoErr(c.t, c.Get(1, "/v1/health", &health))
	return health.Problems
}

// checkAdminAPI asks for the reports that compute with the settings. The cluster must be healthy at the end.
func (c *cluster) checkAdminAPI() {
	for _, path := range []string{
		"/metrics", "/v1/status", "/v1/topics/jobs", "/v1/topics/jobs/storage", "/v1/topics/dlq.jobs/storage",
		"/v1/groups/describe?group=" + consumerGroup, "/v1/groups/describe?group=" + streamsGroup,
	} {
		if err := c.Get(1, path, nil); err != nil {
			c.t.Errorf("%s: %v", path, err)
		}
	}
	for _, p := range c.problems() {
		if p.Level != api.LevelNote {
			c.t.Errorf("the cluster is not healthy: %+v", p)
		}
	}
}

func (c *cluster) checkNodeLogs() {
	for line := range strings.Lines(c.env.Logs()) {
		if strings.Contains(line, "accept tcp: "+net.ErrClosed.Error()) {
			continue // the power cut takes the listeners away first
		}
		if strings.Contains(line, "level=ERROR") || strings.Contains(line, "panic") {
			c.t.Errorf("a node has logged: %s", line)
		}
	}
}
