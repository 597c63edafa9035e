//go:build integration

package broker

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
)

// withSmallNode runs a test in which node 2 takes 10 replicas, and the others thousands.
func withSmallNode(t *testing.T, test func(*testing.T, *trio, *kadm.Client)) {
	t.Helper()
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.config(2).Node.MaxReplicas = 10
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		test(t, c, kadm.NewClient(c.client(1)))
	})
}

func TestLimitRefusesEachWayToMoreReplicas(t *testing.T) {
	withSmallNode(t, func(t *testing.T, c *trio, adm *kadm.Client) {
		ctx := t.Context()
		refused := func(way string, err error, text string, wanted int) {
			t.Helper()
			if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(text, fmt.Sprintf(" %d ", wanted)) {
				t.Errorf("%s: %v: %s", way, err, text)
			}
			testkit.Golden(t, way, text)
		}
		dry := testkit.Must(adm.ValidateCreateTopics(ctx, 10, 3, nil, "a", "b"))
		made := testkit.Must(adm.CreateTopics(ctx, 10, 3, nil, "a", "b"))
		testkit.NoErr(t, errors.Join(dry["a"].Err, made["a"].Err))
		refused("validate a topic", dry["b"].Err, dry["b"].ErrMessage, 20)
		refused("create a topic", made["b"].Err, made["b"].ErrMessage, 20)
		if _, err := adm.CreateTopic(ctx, 20, 3, nil, "a"); !errors.Is(err, kerr.TopicAlreadyExists) {
			t.Errorf("a topic that exists: %v", err)
		}
		more := testkit.Must(adm.ValidateUpdatePartitions(ctx, 12, "a"))["a"]
		refused("validate partitions", more.Err, more.ErrMessage, 12)
		more = testkit.Must(adm.UpdatePartitions(ctx, 12, "a"))["a"]
		refused("create partitions", more.Err, more.ErrMessage, 12)

		beside := testkit.Must(adm.ValidateCreateTopics(ctx, 1, 2, nil, "beside"))["beside"]
		refused("a witness", beside.Err, beside.ErrMessage, 11)
		c.holdAt(feature.V09) // so that two replicas need no third node
		c.submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{
			{Name: "beside", ID: metadata.NewTopicID(), Assignments: [][]ident.NodeID{{1, 3}, {1, 3}}},
		}})
		moved := testkit.Must(adm.AlterPartitionAssignments(ctx,
			kadm.AlterPartitionAssignmentsReq{"beside": {0: {1, 2}, 1: {3, 1}}}))["beside"]
		refused("reassign", moved[0].Err, moved[0].ErrMessage, 11)
		testkit.NoErr(t, moved[1].Err)
		for _, dryRun := range []bool{true, false} {
			_, err := c.parts(1).controller.SetReplication(ctx, "beside", 3, dryRun)
			if !strings.Contains(fmt.Sprint(err), "node.max_replicas") {
				t.Errorf("a higher replication factor: %v", err)
			}
		}
		if err := c.parts(1).kafka.CreateOnDemand(ctx, "letters", nil); !errors.Is(err, metadata.ErrReplicaLimit) {
			t.Errorf("a dead-letter topic: %v", err)
		}
		for _, name := range []string{"auto", "auto", registry.Topic} {
			req := &kmsg.MetadataRequest{Version: 3, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
			code := testkit.Must(c.Request(1, req)).(*kmsg.MetadataResponse).Topics[0].ErrorCode
			if (code == kerr.PolicyViolation.Code) != (name == "auto") {
				t.Errorf("%s on demand: code %d", name, code)
			}
		}
		if n := c.logged("topic not created on demand"); n != 1 {
			t.Errorf("the refusal on demand is logged %d times", n)
		}
		c.explains(finding.TooManyReplicas.Name, 0)
		testkit.Must(adm.DeleteTopic(ctx, "a"))
		testkit.Must(adm.CreateTopic(ctx, 10, 3, nil, "b"))
	})
}

func TestConcurrentRequestsFillTheLimitExactly(t *testing.T) {
	withSmallNode(t, func(t *testing.T, c *trio, _ *kadm.Client) {
		testkit.NoErr(t, task.Each(12, 12, func(i int) error {
			topic := metadata.NewTopic{
				Name: fmt.Sprint(i), ID: metadata.NewTopicID(), Partitions: 2, ReplicationFactor: 3,
			}
			cmd := &metadata.CreateTopics{Topics: []metadata.NewTopic{topic}}
			_, err := c.parts(1+i%3).controller.Submit(t.Context(), cmd)
			return err
		}))
		time.Sleep(time.Second)
		if n := c.parts(1).meta.Image().TopicCount(); n != 5 {
			t.Errorf("%d topics were created", n)
		}
	})
}

func TestNodeAboveItsLimitReturns(t *testing.T) {
	withSmallNode(t, func(t *testing.T, c *trio, adm *kadm.Client) {
		testkit.Must(adm.CreateTopic(t.Context(), 10, 3, nil, "a"))
		c.Stop(2)
		c.config(2).Node.MaxReplicas = 3
		c.Node(2).Disk = vfs.NewCrashableMem()
		c.Start(2)
		c.serving(2)
		time.Sleep(time.Minute)
		h := c.parts(1).observe.Health(t.Context())
		c.explains(finding.TooManyReplicas.Name, 0)
		if !h.Healthy {
			t.Errorf("%s: %+v", h.Summary, h.Problems)
		}
	})
}
