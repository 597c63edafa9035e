//go:build integration

package broker

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/identity"
	"chronik/test/lib/harness/inproc"
)

// awaitingInit runs a test with three nodes that are down, and have no value for node.require_format.
func awaitingInit(t *testing.T, test func(*testing.T, *trio)) {
	t.Helper()
	inproc.Run(t, startNode, func(env *inproc.Env) {
		test(env.T, &trio{env.NewCluster("node", 3, map[string]string{"node.require_format": ""}), env.T, env})
	})
}

func (c *trio) initAt(id int) (result adminapi.InitResult, err error) {
	err = c.Post(id, "/v1/cluster/init?wait_seconds=20", &result)
	return result, err
}

// restartEmpty starts nodes without their volumes.
func (c *trio) restartEmpty(ids ...int) {
	c.Stop(ids...)
	for _, id := range ids {
		c.Node(id).Disk = vfs.NewCrashableMem()
	}
	c.Start(ids...)
}

// staysEmpty fails unless the running nodes are without a cluster after a minute.
func (c *trio) staysEmpty(when string) {
	c.t.Helper()
	time.Sleep(time.Minute)
	for _, id := range c.Running() {
		if cluster := c.parts(id).dataDir.ClusterID(); cluster != "" {
			c.t.Fatalf("%s, node %d is in cluster %s", when, id, cluster)
		}
	}
}

func isConflict(err error, text string) bool {
	refusal, ok := errors.AsType[*inproc.StatusError](err)
	return ok && refusal.Status == http.StatusConflict && strings.Contains(err.Error(), text)
}

// TestOnlyInitFounds holds correctness rule 20, through the life of a cluster.
func TestOnlyInitFounds(t *testing.T) {
	awaitingInit(t, func(t *testing.T, c *trio) {
		c.Start(1, 2)
		if _, err := c.initAt(2); !isConflict(err, "waiting for nodes [3]") {
			t.Errorf("without node 3: %v", err)
		}
		time.Sleep(3 * time.Second)
		c.Start(3)
		c.staysEmpty("after a request that has failed")

		var health string
		_ = c.Get(1, "/v1/health", &health) // its text is checked
		for place, text := range map[string]string{
			"the log": c.env.Logs(), "/readyz": c.Get(3, "/readyz", nil).Error(), "health": health,
		} {
			if !strings.Contains(text, "chronik cluster init --local /data") {
				t.Errorf("%s does not say what to run: %s", place, text)
			}
		}

		first := testkit.Must(c.initAt(3))
		if !first.Founded || c.Get(3, "/readyz", nil) != nil {
			t.Fatalf("the request has ended before the cluster serves: %+v", first)
		}
		unchanged := adminapi.InitResult{ClusterID: first.ClusterID}
		if got := testkit.Must(c.initAt(1)); got != unchanged {
			t.Errorf("a second request: %+v", got)
		}

		c.restartEmpty(1)
		if got := testkit.Must(c.initAt(1)); got != unchanged {
			t.Errorf("a request to a wiped node: %+v", got)
		}
		c.AwaitReady()
		time.Sleep(time.Minute)
		c.restartEmpty(2)
		c.AwaitReady()

		c.restartEmpty(1, 2, 3)
		c.staysEmpty("after a start without volumes")
	})
}

// TestEachFounderNeedsPermission: one node still has node.require_format=false.
func TestEachFounderNeedsPermission(t *testing.T) {
	awaitingInit(t, func(t *testing.T, c *trio) {
		c.config(1).Node.EmptyDir = config.FoundCluster
		c.Start(1, 2, 3)
		c.staysEmpty("with the permission of node 1")
		if !testkit.Must(c.initAt(2)).Founded {
			t.Error("the request has founded no cluster")
		}
	})
}

func TestFormatPermitsOneFounding(t *testing.T) {
	for _, rule := range []config.EmptyDir{config.AwaitInit, config.RequireFormat} {
		awaitingInit(t, func(t *testing.T, c *trio) {
			for id := 1; id <= 3; id++ {
				c.config(id).Node.EmptyDir = rule
				testkit.Must(identity.Format(c.Disk(id), inproc.DataDir, "", ident.NodeID(id), true))
			}
			c.Start(1, 2, 3)
			c.AwaitReady()
			if c.parts(1).dataDir.FormattedForNewCluster() {
				t.Error("a member still has the permission")
			}
		})
	}
}

// grow founds a cluster on node 1, which is the only one in cluster.peers, and lets the others join it.
func (c *trio) grow() {
	c.t.Helper()
	c.Configure(func(cfg *config.Config) { cfg.Cluster.Peers = slices.Clone(cfg.Cluster.Peers[:1]) })
	c.Start(1, 2, 3)
	if _, err := c.initAt(2); !isConflict(err, "may only join") {
		c.t.Errorf("a request to a node that is not in cluster.peers: %v", err)
	}
	testkit.Must(c.initAt(1))
	c.AwaitReady()
	time.Sleep(time.Minute) // the new nodes become voters
}

// TestInitBesideLaterMembers: the only founder is wiped, and gets the request before the others have dialed it.
func TestInitBesideLaterMembers(t *testing.T) {
	awaitingInit(t, func(t *testing.T, c *trio) {
		c.grow()
		c.Stop(1)
		time.Sleep(time.Minute)
		for _, id := range []int{2, 3} {
			c.env.Net.Hang(c.Host(id), c.RaftAddr(1))
			time.AfterFunc(1500*time.Millisecond, func() { c.env.Net.Heal(c.Host(id), c.RaftAddr(1)) })
		}
		c.restartEmpty(1)
		if got := testkit.Must(c.initAt(1)); got.Founded || got.ClusterID != c.parts(2).dataDir.ClusterID() {
			t.Errorf("%+v", got)
		}
	})
}

// TestMajorityWithoutTheFounder: the two nodes know each other only from the stored metadata.
func TestMajorityWithoutTheFounder(t *testing.T) {
	awaitingInit(t, func(t *testing.T, c *trio) {
		c.grow()
		c.Crash(1, 2, 3)
		c.Start(2, 3)
		c.AwaitReady()

		// At another address, node 3 may be a copy. Node 2 dials only its former one.
		c.Crash(2, 3)
		c.config(3).Raft.Listen = c.Host(3) + ":9193"
		c.Start(2, 3)
		time.Sleep(time.Minute)
		if c.parts(2).tr.Connected(3) {
			t.Error("a node that has moved has dialed a stored address")
		}
	})
}
