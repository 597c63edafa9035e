//go:build integration

package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/security/certs/certstest"
	"chronik/test/lib/harness/inproc"
)

// caughtUp asks as the probe of Kubernetes does.
func (c *trio) caughtUp(id int) error { return c.Get(id, "/readyz?replicas=caught-up", nil) }

func (c *trio) awaitCaughtUp(ids ...int) {
	c.t.Helper()
	for _, id := range ids {
		c.env.Eventually(time.Minute, fmt.Sprint("node ", id, " is ready"), func() error { return c.caughtUp(id) })
	}
}

// restartWith gives a node a further listener that advertises an address.
func (c *trio) restartWith(id int, advertised string) {
	c.Stop(id)
	c.config(id).Kafka.Listeners = []config.Listener{
		{Name: "outside", Accepts: "sasl_plaintext", Listen: c.outside(id), Advertised: advertised},
	}
	c.Start(id)
}

func (c *trio) outside(id int) string { return c.Host(id) + ":9094" }

func TestWrongAddressStopsARollout(t *testing.T) {
	inproc.Run(t, startNode, func(env *inproc.Env) {
		t, c := env.T, &trio{env.NewCluster("node", 3, nil), env.T, env}
		for id := 1; id <= 3; id++ {
			c.restartWith(id, c.outside(id))
		}
		c.awaitCaughtUp(1, 2, 3)

		for name, wrong := range map[string]string{
			"nothing": c.Host(3) + ":9095", "another node": c.outside(1), "another server": c.AdminAddr(3),
		} {
			c.restartWith(3, wrong)
			time.Sleep(time.Minute)
			if err := c.caughtUp(3); err == nil || !strings.Contains(err.Error(), "advertises "+wrong) {
				t.Fatalf("with the address of %s: %v", name, err)
			}
			testkit.NoErr(t, c.Get(3, "/readyz", nil))
		}

		// The route and the hooks let only that node stop.
		for node, want := range map[int]bool{2: true, 3: false} {
			var check api.StopCheck
			testkit.NoErr(t, c.Get(1, fmt.Sprint("/v1/cluster/may-stop?node=", node), &check))
			if slices.ContainsFunc(check.Risks, func(r api.StopRisk) bool { return r.Kind == api.KafkaAddress }) != want {
				t.Errorf("before a stop of node %d: %+v", node, check)
			}
		}

		// A load balancer begins to work. It never leads the node to itself, and fails again later.
		balancer := c.Host(3) + ":9095"
		c.restartWith(3, balancer)
		time.Sleep(time.Minute)
		if c.caughtUp(3) == nil {
			t.Fatal("the node is ready before its load balancer")
		}
		env.Net.Redirect(c.Host(1), balancer, c.outside(3))
		c.awaitCaughtUp(3)
		env.Net.Redirect(c.Host(1), balancer, "")
		time.Sleep(time.Minute)
		testkit.NoErr(t, c.caughtUp(3))
	})
}

// TestAddressesThatNoNodeReaches: the clients are in another network, or the load balancers do not exist yet.
func TestAddressesThatNoNodeReaches(t *testing.T) {
	inproc.Run(t, startNode, func(env *inproc.Env) {
		c := &trio{env.NewCluster("node", 3, nil), env.T, env}
		for id := 1; id <= 3; id++ {
			c.restartWith(id, c.Host(id)+":9095")
		}
		c.awaitCaughtUp(1, 2, 3)
		c.restartWith(3, c.Host(3)+":9095")
		c.awaitCaughtUp(3)
	})
}

// TestAddressCheckWithTLS: the listeners accept only clients with a certificate, and only one trusts those of nodes.
func TestAddressCheckWithTLS(t *testing.T) {
	t.Parallel()
	ca, clients := certstest.New(t), certstest.New(t)
	cert, key := ca.Node(1)
	env := inproc.Real(t, startNode)
	c := &trio{env.NewCluster("node", 3, map[string]string{
		"kafka.security": "ssl", "kafka.client_cert": "required", "tls.cert": cert, "tls.key": key, "tls.ca": ca.File,
		"admin.security": "open", "raft.tls": "off",
	}), t, env}
	c.config(2).TLS.ClientCA = clients.File
	c.config(3).Kafka.Advertised = c.Addr(1)
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)

	c.awaitCaughtUp(1, 2)
	env.Eventually(time.Minute, "node 3 names its address", func() error {
		err := c.caughtUp(3)
		if err == nil {
			t.Fatal("node 3 is ready")
		}
		if strings.Contains(err.Error(), "another node or server answers") {
			return nil
		}
		return err
	})
}
