//go:build integration

package broker

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/finding"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
)

const smallCoordinators = 200 << 10

func withSmallCoordinators(t *testing.T, test func(*testing.T, *trio, *kgo.Client)) {
	t.Helper()
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		for id := 1; id <= 3; id++ {
			c.config(id).Group.MaxMemory = smallCoordinators
			c.config(id).Txn.MaxMemory = smallCoordinators
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		cl := c.client(1, kgo.ClientID("app"), kgo.MaxVersions(kafkaext.Versions()))
		testkit.Must(kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, nil, "input"))
		time.Sleep(time.Minute) // the leaders of the coordinators settle
		test(t, c, cl)
	})
}

// floodUntilRefused creates job-0, job-1 and so on, until all shards refuse them.
func floodUntilRefused(t *testing.T, create func(name string) error) {
	t.Helper()
	for i, consecutive := 0, 0; consecutive < 40; i++ {
		if i == 2000 {
			t.Fatal("the flood is not refused")
		}
		consecutive++
		if !errors.Is(create(fmt.Sprint("job-", i)), kerr.PolicyViolation) {
			consecutive = 0
		}
	}
}

func (c *trio) explainsFlood() {
	c.t.Helper()
	c.explains(finding.ClientFlood.Name, 20*time.Second, testkit.MaskPattern(`\d[\d,.]*`, "<n>"))
}

func TestFloodOfGroupsIsRefusedAndDeleted(t *testing.T) {
	withSmallCoordinators(t, func(t *testing.T, c *trio, cl *kgo.Client) {
		ctx := t.Context()
		commit := func(group string) error {
			offsets := kadm.OffsetsList{{Topic: "input", At: 1}}.Offsets()
			answers, err := kadm.NewClient(cl).CommitOffsets(ctx, group, offsets)
			return cmp.Or(err, answers.Error())
		}
		c.env.Eventually(time.Minute, "the first commit", func() error { return commit("job-0") })
		floodUntilRefused(t, commit)
		c.explainsFlood()
		testkit.NoErr(t, commit("job-0"))
		testkit.NoErr(t, commit("myjob-x"))

		const id = "job-9999"
		join := &kmsg.JoinGroupRequest{Group: id}
		share := &kmsg.ShareGroupHeartbeatRequest{GroupID: id, MemberID: "m", SubscribedTopicNames: []string{"input"}}
		start := &kmsg.AlterShareGroupOffsetsRequest{GroupID: id}
		pending := &kmsg.TxnOffsetCommitRequest{Group: id, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: "input", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)},
		}}
		for way, code := range []int16{
			testkit.Must(join.RequestWith(ctx, cl)).ErrorCode,
			testkit.Must(share.RequestWith(ctx, cl)).ErrorCode,
			testkit.Must(start.RequestWith(ctx, cl)).ErrorCode,
			testkit.Must(pending.RequestWith(ctx, cl)).Topics[0].Partitions[0].ErrorCode,
		} {
			if code != kerr.PolicyViolation.Code {
				t.Errorf("way %d to a new group: %v", way, kerr.ErrorForCode(code))
			}
		}

		operator := operate.New(cl, nil)
		junk, _, err := operator.EmptyGroups(ctx, "j?b-*")
		testkit.NoErr(t, err)
		names := []string{"gone-already"}
		for _, g := range junk {
			names = append(names, g.Group)
		}
		for _, d := range testkit.Must(operator.DeleteManyGroups(ctx, names, func(int) {})) {
			testkit.NoErr(t, d.Err)
		}
		if left := testkit.Must(operator.Groups(ctx, false)); len(left) != 1 || left[0].Group != "myjob-x" {
			t.Errorf("left: %+v", left)
		}
		time.Sleep(time.Minute)
		testkit.NoErr(t, commit(id))
		if p := c.parts(1).usage.Problems(); len(p) > 0 {
			t.Errorf("after the clean-up: %+v", p)
		}
	})
}

func TestFloodOfTransactionalIDsIsRefused(t *testing.T) {
	withSmallCoordinators(t, func(t *testing.T, c *trio, cl *kgo.Client) {
		begin := func(id string) error {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = &id, 10_000
			resp, err := req.RequestWith(t.Context(), cl)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		c.env.Eventually(time.Minute, "the first id", func() error { return begin("job-0") })
		floodUntilRefused(t, begin)
		c.explainsFlood()
		testkit.NoErr(t, begin("job-0"))
		testkit.NoErr(t, begin("billing"))
		c.Stop(2)
		c.Start(2)
		c.serving(2)
		c.env.Eventually(time.Minute, "a restarted node knows the use", func() error {
			if n := bytesOfShards(&c.parts(2).served.txnCoordinators); n < smallCoordinators/2 {
				return fmt.Errorf("%d bytes", n)
			}
			return nil
		})
	})
}

func TestWrongLoginsGiveOneLineAndANote(t *testing.T) {
	withSmallCoordinators(t, func(t *testing.T, c *trio, _ *kgo.Client) {
		for range 100 {
			testkit.Must(c.Request(1, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}))
			time.Sleep(500 * time.Millisecond)
		}
		c.explainsFlood()
		if n := strings.Count(c.env.Logs(), "wants to authenticate"); n != 1 {
			t.Errorf("%d lines", n)
		}
	})
}
