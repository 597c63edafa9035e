//go:build integration

package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

// awaitLeaders waits until the nodes lead these numbers of a topic's partitions.
func (c *trio) awaitLeaders(topic string, want [3]int) {
	c.t.Helper()
	c.env.Eventually(time.Minute, fmt.Sprint("the nodes lead ", want), func() error {
		s := c.parts(1)
		var got [4]int
		if t := s.meta.Image().Topic(topic); t != nil {
			for _, p := range t.Partitions {
				got[s.self.Leaders.Get(p.RaftGroup).Node]++
			}
		}
		if [3]int(got[1:]) != want {
			return fmt.Errorf("they lead %v", got[1:])
		}
		return nil
	})
}

// awaitAnswer waits until the answer of node 1 to a GET request has a text.
func (c *trio) awaitAnswer(path, want string) {
	c.t.Helper()
	c.env.Eventually(time.Minute, path+" says "+want, func() error {
		var answer any
		err := c.Get(1, path, &answer)
		if got := fmt.Sprint(answer, err); !strings.Contains(got, want) {
			return fmt.Errorf("it says %s", got)
		}
		return nil
	})
}

func (c *trio) maintain(node int, query string) (led api.Leaderships, err error) {
	err = c.Post(1, fmt.Sprintf("/v1/cluster/nodes/%d/maintenance?%s", node, query), &led)
	return led, err
}

func TestMaintenance(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.submit(&metadata.CreateCoordinators{ReplicationFactor: 3})
		node := int(c.parts(1).self.Leaders.Get(ident.MetaRaftGroup).Node)
		path := fmt.Sprintf("/v1/cluster/nodes/%d/maintenance", node)
		c.place(ident.NodeID(node))
		c.awaitAnswer(path, "blocked:[map[group:t-0 reason:there is no other replica]]")
		if led, err := c.maintain(node, "dry_run=true"); err != nil || led.InMaintenance || led.Leaders < 2 {
			t.Fatalf("dry run: %+v, %v", led, err)
		}
		testkit.Must(c.maintain(node, ""))
		c.awaitAnswer(path, "in_maintenance:true leaders:1 ")
		if n := strings.Count(c.env.Logs(), "POST "+path); n != 1 {
			t.Errorf("%d audit lines", n)
		}
		c.Stop(node)
		c.Start(node)
		c.serving(node)
		time.Sleep(12 * time.Second) // leaderships would have returned
		c.awaitAnswer("/v1/health", "; it still leads t-0 topics:[t]]")

		testkit.Must(c.maintain(node%3+1, ""))
		for name, n := range map[string]int{"the last node": (node+1)%3 + 1, "an unknown node": 4} {
			_, err := c.maintain(n, "dry_run=true")
			testkit.GoldenErr(t, name, err, testkit.MaskPattern(`\b[123]\b`, "<n>"))
		}
	})
}

// TestLeaderRacks also shows that the others share the leaderships of a node that is not fit, which stays preferred.
func TestLeaderRacks(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		for i, rack := range []string{"a", "b", "c"} {
			c.config(i + 1).Node.Rack = rack
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		adm := kadm.NewClient(c.client(1))
		testkit.Must(adm.CreateTopic(t.Context(), 4, 3, map[string]*string{"leader.racks": new("b")}, "t"))
		c.awaitLeaders("t", [3]int{0, 4, 0})
		alter := func(value string) string {
			change := []kadm.AlterConfig{{Name: "leader.racks", Value: &value}}
			return testkit.Must(adm.AlterTopicConfigs(t.Context(), change, "t"))[0].ErrMessage
		}
		for _, value := range []string{"d", "a+", "a+b,a"} {
			testkit.Golden(t, "leader.racks="+value, alter(value))
		}
		testkit.Must(c.maintain(3, ""))
		alter("c")
		c.awaitLeaders("t", [3]int{2, 2, 0})
		for _, p := range c.parts(1).meta.Image().Topic("t").Partitions {
			err := c.parts(1).controller.ElectPreferred(t.Context(), []ident.RaftGroupID{p.RaftGroup})[p.RaftGroup]
			if err == nil {
				t.Fatalf("the first of %v is elected", p.ReplicaNodes())
			}
			testkit.Golden(t, "election", err.Message)
		}
		testkit.Must(c.maintain(3, "cancel=true"))
		c.awaitLeaders("t", [3]int{0, 0, 4})

		c.Stop(3)
		c.config(3).Node.Rack = "d"
		c.Start(3)
		c.awaitAnswer("/v1/health", `leader.racks names the rack "c", but the nodes are in a, b, d: t-0 to 3`)
	})
}

func TestMayStop(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		const path = "/v1/cluster/may-stop?node="
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		all := map[string]*string{"min.insync.replicas": new("3")}
		testkit.Must(kadm.NewClient(c.client(1)).CreateTopic(t.Context(), 1, 3, all, "t"))
		c.awaitAnswer(path+"2&allow_fragile=true", "safe:true")
		c.awaitAnswer(path+"2", "groups:[t-0] kind:"+api.RiskMinInsync)
		var check api.StopCheck
		testkit.NoErr(t, c.Get(1, path+"2", &check))
		for _, risk := range check.Risks {
			if risk.Kind == api.RiskMinInsync {
				testkit.Golden(t, "risk", risk.Text)
			}
		}
		c.awaitAnswer(path+"4", "status 409")
		c.awaitAnswer(path+"x", "status 400")
		c.Crash(3)
		c.awaitAnswer(path+"3&allow_fragile=true", "safe:true")
		var got api.StopCheck
		testkit.NoErr(t, c.Get(1, path+"2&allow_fragile=true", &got))
		if got.Safe || !slices.Contains(got.Risks[0].RaftGroups, "__meta") {
			t.Errorf("while node 3 is down: %+v", got)
		}
		c.Crash(2)
		c.awaitAnswer(path+"1", "status 503")
	})
}

// TestBrokenLinkHasOneVerdict: both ends of a broken link judge like the node that reaches them.
func TestBrokenLinkHasOneVerdict(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.env.Net.Cut(c.Host(2), c.RaftAddr(3))
		c.env.Net.Cut(c.Host(3), c.RaftAddr(2))
		time.Sleep(20 * time.Second)

		for asked := 1; asked <= 3; asked++ {
			var h api.Health
			testkit.NoErr(t, c.Get(asked, "/v1/health", &h))
			if h.Healthy || len(h.BrokenLinks) != 1 || !slices.Equal(h.Survival.CriticalNodes, []int32{1}) {
				t.Errorf("node %d: %+v, %+v", asked, h, h.Survival)
			}
			for node, safe := range map[string]bool{"1": false, "2": true, "3": true} {
				var got api.StopCheck
				testkit.NoErr(t, c.Get(asked, "/v1/cluster/may-stop?node="+node, &got))
				if got.Safe != safe {
					t.Errorf("node %d about node %s: %+v", asked, node, got)
				}
			}
		}
	})
}
