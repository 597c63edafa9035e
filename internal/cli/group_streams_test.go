//go:build integration

package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// thread is a member of the Streams group app. Its first subtopology merges orders and stock, and has a store. The
// second one reads a repartition topic.
type thread struct {
	*operator
	cl  *kgo.Client
	req kmsg.StreamsGroupHeartbeatRequest
}

func (o *operator) thread(name string) *thread {
	none := []kmsg.TaskIDs{}
	return &thread{o, o.client(kgo.ClientID("app-" + name)), kmsg.StreamsGroupHeartbeatRequest{
		Group: "app", MemberID: name, RebalanceTimeoutMillis: 300_000, ProcessID: new("process-" + name),
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
				SubtopologyID: "0", SourceTopics: []string{"orders", "stock"},
				RepartitionSinkTopics: []string{"app-by"},
				StateChangelogTopics:  []kmsg.TopicInfo{{Topic: "app-log"}},
			}, {
				SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "app-by"}},
			}},
		},
	}}
}

// beat sends a heartbeat, and takes the tasks of the answer.
func (m *thread) beat() {
	m.t.Helper()
	resp, err := m.req.RequestWith(m.t.Context(), m.cl.Broker(1))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	switch {
	case err == nil:
		m.req.Topology, m.req.MemberEpoch = nil, resp.MemberEpoch
		m.req.ActiveTasks, m.req.StandbyTasks, m.req.WarmupTasks = resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks
	case !kerr.IsRetriable(err):
		m.t.Fatalf("heartbeat of %s: %v", m.req.MemberID, err)
	}
}

// awaitRepartitionLeaders waits until both partitions of app-by answer. The coordinator creates that topic in the
// background, and 'group describe' fails while one of its partitions has no leader.
func (m *thread) awaitRepartitionLeaders() {
	m.t.Helper()
	m.await("the partitions of app-by have leaders", func() bool {
		m.beat()
		out, _ := m.run("group describe app", "")
		return strings.Contains(out, "app-by 0 - 0 ") && strings.Contains(out, "app-by 1 - 0 ")
	})
}

func TestStreamsGroup(t *testing.T) {
	o := newOperator(t)
	o.shows("group alter app --config streams.num.standby.replicas=1 --config streams.assignment.interval.ms=0 " +
		"--config streams.initial.rebalance.delay.ms=0")
	o.refuses("group describe app", "GROUP_ID_NOT_FOUND")
	a, b := o.thread("a"), o.thread("b")
	beatUntil := func(state string, threads ...*thread) {
		o.await(state, func() bool {
			for _, m := range threads {
				m.beat()
			}
			g := o.group("app")
			return g.State == state && g.Members == len(threads)
		})
	}
	beatUntil("NotReady", a)
	o.introduces("app")
	o.shows("group describe app", "orders 0 - 5 5 - ")
	testkit.Golden(t, "the problems in JSON", strings.Join(o.group("app").Problems, "\n"))
	o.shows("group list -o wide", "app NotReady 1 streams streams")

	o.shows("topic create stock --partitions 1")
	a.awaitRepartitionLeaders()
	beatUntil("Stable", a)
	o.introduces("app")
	o.shows("group describe app", "app-by 1 - 0 0 a 0s\n", "orders 0 - 5 5 a ",
		"stock 0 - 0 0 a 0s\n", "\n\nMEMBER CLIENT EPOCH ACTIVE STANDBY\na app-a ", " 0:0-1;1:0-1 -\n")
	// The member may still begin at the end of orders, so the metrics do not count its records yet.
	if m := o.metrics(); !strings.Contains(m, `{group="app",partition="0",topic="stock"} 0`) ||
		strings.Contains(m, `{group="app",partition="0",topic="orders"} 0`) ||
		strings.Contains(m, `{group="app",partition="0",topic="app-log"}`) || o.lags()["app streams"] != 5 {
		t.Errorf("the lag is wrong in the metrics or in the list: %v", o.lags())
	}
	beatUntil("Stable", a, b)
	t.Log(o.shows("group describe app"))
	o.shows("group describe app --members -o wide", " 0:0;1:0 0:1 0:0;1:0 0:1 process-", " 0:1;1:1 0:0 ")
	var g adminapi.GroupDetail
	o.get("/v1/groups/describe?group=app", &g)
	if len(g.Problems) > 0 || g.Members[0].Partitions+g.Members[1].Partitions != 5 {
		t.Errorf("%+v", g)
	}
	o.refuses("group reset app --topic orders --to earliest")
	o.refuses("group delete app", "NON_EMPTY_GROUP")
	o.refuses("consume orders --group app")

	for _, m := range []*thread{a, b} {
		m.req.MemberEpoch = -1
		m.beat()
	}
	o.shows("group reset app --topic orders --to 0 --dry-run", "orders 0 - 0 5")
	o.says("group reset app --topic orders --partition 0 --to 3", "orders 0 - 3 5")
	o.wantGroup("app", "streams", "Empty", 0)
	o.shows("group describe app", "orders 0 3 5 2 - ")

	o.says("topic delete app-log")
	a = o.thread("a")
	o.await("the topic is created again", func() bool {
		a.beat()
		return o.problem("", finding.StreamsTopicIsNew.Name) != nil
	})
	clock := testkit.MaskPattern(`\d\d:\d\d:\d\d`, "<time>")
	o.awaitProblem("", finding.StreamsTopicIsNew.Name, clock)
	o.saysOf("group describe app", "state.dir", clock)
	a.req.MemberEpoch = -1
	a.beat()
	o.says("topic alter orders --partitions 3")
	o.says("group delete app")
	o.refuses("group describe app", "GROUP_ID_NOT_FOUND")
}

// TestRightsOfAStreamsApplication gives the permissions of docs/operate/security.md. Without any of them, no task runs.
func TestRightsOfAStreamsApplication(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create stock")
	o.shows("group alter app --config streams.assignment.interval.ms=0 --config streams.initial.rebalance.delay.ms=0")
	o.shows("group reset other --topic orders --create --to earliest") // it creates the coordinators
	allow := o.withACLs()
	a := o.thread("a")
	refused := func(want error) {
		t.Helper()
		resp := testkit.Must(a.req.RequestWith(t.Context(), a.cl.Broker(1)))
		testkit.WantErr(t, kerr.ErrorForCode(resp.ErrorCode), want)
	}
	refused(kerr.GroupAuthorizationFailed)
	allow("read --group app")
	refused(kerr.TopicAuthorizationFailed)
	allow("read --topic orders --topic stock")
	refused(kerr.TopicAuthorizationFailed)
	allow("read --operation write --operation delete --topic app- --prefix")
	o.await("the group names the missing permission", func() bool {
		a.beat()
		return len(o.group("app").Problems) > 0
	})
	o.saysOf("group describe app", "CREATE")

	allow("create --topic app- --prefix")
	o.await("the tasks run", func() bool {
		a.beat()
		g := o.group("app")
		return g.State == "Stable" && g.Members == 1
	})
}
