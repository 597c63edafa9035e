//go:build integration

package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/jobs"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
)

// holdAt puts the cluster into the state of one that was held in time, before its upgrade from an earlier release.
func (c *trio) holdAt(v feature.Version) {
	c.submit(&metadata.SetClusterVersion{ClusterVersion: metadata.HeldAt(&feature.Hold{Version: v, Since: time.Now()})})
}

func TestUpgradeHold(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.holdAt(feature.V061)
		for id := 2; id <= 3; id++ {
			testkit.Must(c.parts(id).meta.WaitFor(t.Context(), c.parts(1).meta.Image().Index))
		}
		c.awaitAnswer("/v1/cluster/upgrade", "can_go_back_to:0.10")
		c.awaitAnswer("/v1/health", "upgrade_held")
		c.checkHoldIsNoQuota()
		change := []kadm.AlterConfig{{Name: "client.scheduling.enable", Value: new("false")}}
		tried := testkit.Must(kadm.NewClient(c.Client()).ValidateAlterBrokerConfigs(t.Context(), change))[0]
		testkit.Golden(t, "dry run", tried.ErrMessage)
		if tried.Err == nil {
			t.Error("a dry run ignores the hold")
		}
		var status api.Upgrade
		testkit.NoErr(t, c.Post(1, "/v1/cluster/upgrade/hold?release=0.10", &status))
		testkit.Golden(t, "a hold of an earlier release", status.Text)
		if c.parts(1).jobResources[jobs.Majority].Lacking() {
			t.Error("the hold hides failing jobs")
		}
		post := func(path, want string) {
			t.Helper()
			c.env.Eventually(time.Minute, path+" says "+want, func() error {
				var answer any
				err := c.Post(1, "/v1/cluster/"+path, &answer)
				if got := fmt.Sprint(answer, err); !strings.Contains(got, want) {
					return fmt.Errorf("it says %s", got)
				}
				return nil
			})
		}
		refused := func(path string) {
			t.Helper()
			post(path, "status 4")
			testkit.GoldenErr(t, path, c.Post(1, "/v1/cluster/"+path, nil), testkit.MaskPattern(`\(.*\)`, "(<cause>)"))
		}
		c.Stop(3)
		refused("upgrade/finalize")
		c.Start(3)
		c.serving(3)
		post("upgrade/hold", "can_go_back_to:0.10 changed:false")
		post("upgrade/finalize?dry_run=true", "changed:true")

		post("upgrade/finalize", "cluster_version:18")
		for id := 1; id <= 3; id++ {
			if got := c.parts(id).features.Version(); got != feature.Latest {
				t.Errorf("after the response, node %d has the cluster version %d", id, got)
			}
		}
		post("upgrade/hold", "can_go_back_to:0.11")
		if quotas := c.parts(1).meta.Image().Security().Quotas; len(quotas) > 0 {
			t.Errorf("a hold at a stored version is a quota: %v", quotas)
		}

		refused("upgrade/hold?release=0.9")
		testkit.NoErr(t, c.Post(1, "/v1/cluster/upgrade/hold?release=0.10", &status))
		testkit.Golden(t, "a late hold", status.Text)
	})
}

// TestTheVersionWaitsForEachNode: a node that is away may come back with an older release.
func TestTheVersionWaitsForEachNode(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		wantAfterAMinute := func(want feature.Version, when string) {
			t.Helper()
			time.Sleep(time.Minute)
			if got := c.parts(1).features.Version(); got != want {
				t.Fatalf("%s, the cluster version is %d, want %d", when, got, want)
			}
		}
		if got := c.parts(1).features.Version(); got != feature.Latest {
			t.Errorf("a new cluster begins with the version %d", got)
		}

		c.holdAt(feature.V07)
		wantAfterAMinute(feature.V07, "during a hold")
		c.Stop(3)
		c.submit(metadata.HoldAsQuota(nil)) // as a node of 0.7 ends a hold
		wantAfterAMinute(feature.V07, "while a node is away")
		c.Start(3)
		wantAfterAMinute(feature.Latest, "with all nodes")
	})
}

func (c *trio) checkHoldIsNoQuota() {
	cl := c.Client()
	listed := testkit.Must(kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(c.t.Context(), cl))
	if len(listed.Entries) > 0 || c.parts(1).meta.Image().Security().LimitsClients() {
		c.t.Errorf("the hold counts as a quota: %+v", listed)
	}
	q := &api.Quota{ClientID: feature.HoldClientID}
	err := operate.New(cl, nil).AlterQuota(c.t.Context(), q, []string{"consumer_byte_rate"}, false)
	testkit.GoldenErr(c.t, "a client changes the hold", err)
}
