//go:build integration

package mirror_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// checkUnchanged fails the test if the cluster has a mirror or a topic.
func (s *site) checkUnchanged() {
	s.r.T.Helper()
	var cluster api.Cluster
	must(s.r.T, s.Get(1, "/v1/cluster", &cluster))
	if _, err := s.status(); httpStatus(err) != http.StatusNotFound || len(cluster.Topics) > 0 {
		s.r.T.Fatalf("the cluster has the topics %+v, and the mirror's status has the error %v", cluster.Topics, err)
	}
}

func httpStatus(err error) int {
	if e, ok := errors.AsType[*inproc.StatusError](err); ok {
		return e.Status
	}
	return 0
}

// mentions fails the test unless the printed value has these data. Sentences belong in golden files.
func mentions(t *testing.T, value any, text string) {
	t.Helper()
	if got := fmt.Sprintf("%+v", value); !strings.Contains(got, text) {
		t.Errorf("want %q in %s", text, got)
	}
}

func TestCreateNamesAnUnusableSource(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s := r.T, newSite(r, 3, nil)
		old, other := r.Kafka("old", kafkamodel.Options{Brokers: 2}), r.Kafka("other", kafkamodel.Options{})
		other.SetID("another")
		old.CreateTopic("orders", 2)
		ancient := r.Kafka("ancient", kafkamodel.Options{ // Kafka 2.1
			Flavour: kafkamodel.Kafka22, MaxVersions: map[kmsg.Key]int16{kmsg.ListOffsets: 4},
		})
		secured := r.Kafka("secured", kafkamodel.Options{Users: map[string]string{"mirror": "secret"}})
		for name, from := range map[string][]string{
			"no source":    {"nowhere:9092"},
			"itself":       s.Addrs(),
			"too old":      ancient.Addrs(),
			"no login":     secured.Addrs(),
			"two clusters": {old.Addr(1), other.Addr(1)},
		} {
			goldenPlan(t, name, s.plan(from))
			s.checkUnchanged()
		}
		r.Net.Cut(s.Host(3), old.Addr(2))
		plan := s.plan(old.Addrs()[:1])
		if plan.Nodes[0].Error != "" || !strings.Contains(plan.Nodes[2].Error, old.Addr(2)) {
			t.Errorf("node 3 does not reach a broker: %+v", plan)
		}
		s.checkUnchanged()
		r.Net.Heal(inproc.Everyone, old.Addr(2))
		s.create([]string{"nowhere:9092", old.Addr(1)})
		if err := s.post("", nil, "from="+old.Addr(1)); httpStatus(err) != http.StatusConflict {
			t.Errorf("the same name again: %v", err)
		}
	})
}

func TestCreateRefusesBadParameters(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newSite(r, 1, nil)
		for _, path := range []string{
			"old",
			"old?from=kafka1",
			"old?from=a:99999",
			"..%2Fetc?from=a:1",
			"old?from=a:1&topics=orders.%2B",
			"old?from=a:1&resolve=kafka1",
			"old?from=a:1&resolve=a=b:9092",
			"old?from=a:1&max_rate=-1",
			"old/promote",
			"old/promote?all=true&topic=orders",
		} {
			err := s.Post(1, "/v1/mirrors/"+path, nil)
			if httpStatus(err) != http.StatusBadRequest {
				r.T.Errorf("%s: got %v", path, err)
			}
			testkit.GoldenErr(r.T, path, err)
		}
		s.checkUnchanged()
	})
}

func TestCreateListsTopicsThatItCannotCopy(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s, old := r.T, newSite(r, 1, nil), r.Kafka("old", kafkamodel.Options{Flavour: kafkamodel.Kafka22})
		for _, name := range []string{"orders", "taken", "tmp-1", "__internal"} {
			old.CreateTopic(name, 1).Partition(0).Append("a=source")
		}
		old.CreateTopic("ancient", 1).Partition(0).AppendRaw(kafkamodel.OldMessage(kafkamodel.Parse("a=1")[0]), 1)
		own := s.Client(kgo.AllowAutoTopicCreation())
		must(t, own.ProduceSync(t.Context(), &kgo.Record{Topic: "taken", Value: []byte("own")}).FirstErr())
		plan := s.plan(old.Addrs(), "exclude=tmp-*", "topics=*", "topics=typo")
		if !plan.Done || len(plan.Topics) != 1 || len(plan.Skipped) != 2 {
			t.Fatalf("%+v", plan)
		}
		goldenPlan(t, "plan", plan)
		time.Sleep(2 * time.Minute)
		status, err := s.status()
		if err != nil || len(status.Topics) != 1 || len(status.Skipped) != 2 {
			t.Errorf("later: %+v, %v", status, err)
		}
		if log, err := s.Read("taken", 0); err != nil || string(log.Records[0].Value) != "own" {
			t.Errorf("the topic of this cluster has %+v, %v", log, err)
		}
		s.do("delete")
		mentions(t, s.plan(old.Addrs(), "topics=taken", "replace=true"), "Replaces:true")
		r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "taken", 0) })
	})
}

func TestCreatePrintsMissingPermissions(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s, old := newSite(r, 1, nil), r.Kafka("old", kafkamodel.Options{})
		old.CreateTopic("salaries", 1)
		old.Hook(func(c kafkamodel.Call) kafkamodel.Action {
			return kafkamodel.Action{Edit: func(resp kmsg.Response) {
				if fetch, ok := resp.(*kmsg.FetchResponse); ok {
					fetch.Topics[0].Partitions[0].ErrorCode = 29 // the user may describe the topic, but not read it
				}
			}}
		})
		mentions(r.T, s.plan(old.Addrs()).Grants,
			"'User:ANONYMOUS' --operation Read --operation DescribeConfigs --topic salaries")
		s.checkUnchanged()
	})
}

func TestCreateWarnsOfALongFirstCopy(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s, old := newSite(r, 1, nil), r.Kafka("old", kafkamodel.Options{})
		p := old.CreateTopic("prices", 1, "cleanup.policy=compact", "delete.retention.ms=60000").Partition(0)
		p.Append("a=" + strings.Repeat("x", 100_000))
		old.SetMembers("modern", kafkamodel.Consumer, kafkamodel.Member{ID: "m"}) // it needs no warning
		slow, fast := s.plan(old.Addrs(), "max_rate=1000", "dry_run=true"), s.plan(old.Addrs(), "dry_run=true")
		mentions(r.T, slow.Warnings, "--topic prices --add-config delete.retention.ms=400000")
		if len(fast.Warnings) != 0 {
			r.T.Errorf("at full speed: %q", fast.Warnings)
		}
		s.checkUnchanged()
	})
}

// Rule M18.
func TestSecuredSourceNeedsACLsHere(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "old.properties"), []byte("\ufeffsecurity.protocol = SASL_PLAINTEXT\r\n"+
		"sasl.mechanism=PLAIN\r\nsasl.username=mirror\r\nsasl.password=secret\r\n"), 0o600))
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s := r.T, newSite(r, 1, map[string]string{"mirror.clients": dir})
		old := r.Kafka("old", kafkamodel.Options{Users: map[string]string{"mirror": "secret"}})
		old.CreateTopic("salaries", 1).Partition(0).Append("a=1")
		golden(t, "errors", s.plan(old.Addrs()).Errors...)
		s.checkUnchanged()
		s.create(old.Addrs(), "open=true")
		r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "salaries", 0) })
		status, err := s.status()
		if text := fmt.Sprint(status, err, r.Logs()); strings.Contains(text, "secret") {
			t.Errorf("the password is in %s", text)
		}
	})
}

// Rule M19.
func TestPermissionsOfTheSourceAreOnlyShown(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s := r.T, newSite(r, 1, nil)
		old := r.Kafka("old", kafkamodel.Options{
			ACLs: []kmsg.DescribeACLsResponseResource{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "*",
				ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{{
					Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationRead,
					PermissionType: kmsg.ACLPermissionTypeAllow,
				}},
			}},
			Quotas: []kmsg.DescribeClientQuotasResponseEntry{{
				Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user", Name: new("billing")}},
				Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: "producer_byte_rate", Value: 1000}},
			}},
		})
		old.CreateTopic("orders", 1)
		plan := s.plan(old.Addrs(), "dry_run=true")
		mentions(t, plan.ACLs, "Allow Principal:User:* Operation:Read Resource:Topic Name:*")
		mentions(t, plan.Quotas, "User:billing")
		s.create(old.Addrs())
		time.Sleep(10 * time.Minute)
		quotas, err := kadm.NewClient(s.Client()).DescribeClientQuotas(t.Context(), false, nil)
		if err != nil || len(quotas) > 0 {
			t.Errorf("the cluster has the quotas %v, %v", quotas, err)
		}
	})
}

func TestAlterKeepsTheSourceAndTheTopics(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, old, other := r.T, r.Kafka("old", kafkamodel.Options{Brokers: 2}), r.Kafka("other", kafkamodel.Options{})
		other.SetID("another")
		p := old.CreateTopic("orders", 1).Partition(0)
		old.CreateTopic("carts", 1)
		s := mirrorOf(r, 1, old.Addrs()[:1], "topics=orders")
		var wrong, moved api.MirrorPlan
		must(t, s.post("alter", &wrong, "from="+other.Addr(1)))
		goldenPlan(t, "another cluster", wrong)
		must(t, s.post("alter", &moved, "from="+old.Addr(2), "topics=carts"))
		golden(t, "other topics", moved.Warnings...)
		s.await("carts", api.MirrorStateMirroring)
		p.Append("a=1")
		r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "orders", 0) })
		if status, err := s.status(); err != nil || wrong.Done || !slices.Equal(status.From, old.Addrs()[1:]) {
			t.Errorf("%+v, %v", status, err)
		}
	})
}

func TestPlanNamesGroupsAndLaterPermissions(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s, old := r.T, newSite(r, 1, nil), r.Kafka("old", kafkamodel.Options{})
		old.CreateTopic("orders", 1).Partition(0).Append("a", "b", "c")
		for _, group := range []string{"billing", "night"} {
			old.SetOffset(group, "orders", 0, kafkamodel.Offset{At: 1})
		}
		old.Forbid(true, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "night"),
			kafkamodel.OnGroup(kmsg.ACLOperationRead, "billing"), kafkamodel.OnTopic(kmsg.ACLOperationWrite, "*"),
			kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "*"))
		mentions(t, s.answer("", "from="+old.Addr(1), "dry_run=true"),
			`{"group":"billing","members":0,"topics":["orders"],"offsets":1,"lag":2}`)
		goldenPlan(t, "some groups are forbidden", s.plan(old.Addrs()[:1], "dry_run=true"))
		old.Forbid(true, kafkamodel.DescribeCluster, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "*"))
		goldenPlan(t, "all groups are hidden", s.plan(old.Addrs()[:1]))
		s.bothExplain(api.MirrorSource)
		s.answer("alter", "groups=")
		s.awaitHealth()
	})
}

func TestGroupThatTheMirrorMayNotDescribeIsNamed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.old.Forbid(true, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "billing"))
		x.commitThere(1)
		x.bothExplain(api.MirrorGroups)
	})
}

func TestForwardingNeedsThePermissionToWrite(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		write := kafkamodel.OnTopic(kmsg.ACLOperationWrite, "orders")
		x.old.Forbid(true, write)
		var plan api.MirrorPlan
		must(x.t, x.post("alter", &plan, "forward=true"))
		if status, err := x.status(); plan.Done || status.Forward {
			x.t.Errorf("forwarding is on: %+v, %v", plan, err)
		}
		mentions(x.t, plan.Grants, "--operation Write --topic orders")
		x.old.Forbid(false, write)
		x.answer("alter", "forward=true")
		x.old.Forbid(true, write)
		x.expectError(x.send(sent{value: "c"}), kerr.PolicyViolation)
		x.bothExplain(api.MirrorForwards)
		got := x.check()
		expectStep(x.t, got, api.StepForward, api.CheckNotReady)
		expectStep(x.t, got, api.StepCopy, api.CheckReady)
		x.old.Forbid(false, write)
		x.expectStored(x.send(sent{value: "c"}), 2)
		x.awaitHealth()
	})
}
