//go:build integration

package mirror_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

func TestSourceWithSlowTiersIsCopiedAndCompared(t *testing.T) {
	pairOptions{before: func(x *pair) {
		x.p.Append("a=1", "b=1", "c=1")
		x.p.Tier(3, 3*time.Second)
	}}.run(t, func(x *pair) { x.checkVerified("orders", 3, "") })
}

func TestMirrorWithoutProgressIsNamed(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		for _, stall := range []func(on bool){
			x.p.Withhold,
			func(on bool) { x.old.Throttle(map[bool]time.Duration{true: 5 * time.Second}[on]) },
		} {
			stall(true)
			x.p.Append("d=1")
			began := time.Now()
			x.bothExplain(finding.MirrorWaits.Name)
			if took := time.Since(began); took > time.Minute {
				x.t.Errorf("it was named after %v", took)
			}
			stall(false)
			x.equal()
			x.awaitHealth()
		}
	})
}

// Rule M7.
func TestVerifyTakesNoEmptyAnswerForTheEnd(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		old := r.Kafka("old", kafkamodel.Options{})
		p := old.CreateTopic("t", 1).Partition(0)
		p.Append("a=1", "b=2", "c=3")
		s := copied(r, old)
		p.Withhold(true)
		time.AfterFunc(3*time.Second, func() { p.Withhold(false) })
		s.checkVerified("t", 3, "")
		p.Withhold(true)
		got := s.verified("t")
		if got.Difference != "" {
			r.T.Errorf("a source that never delivers: %+v", got)
		}
		golden(r.T, "error", got.Error)
	})
}

func TestSourcesWithOtherVersions(t *testing.T) {
	redpanda := kafkamodel.Options{MaxVersions: map[kmsg.Key]int16{
		kmsg.Fetch: 11, kmsg.ListOffsets: 4, kmsg.Metadata: 7, kmsg.Produce: 7,
	}}
	pairOptions{source: redpanda}.run(t, func(x *pair) {
		x.do("delete")
		hubs := x.r.Kafka("hubs", kafkamodel.Options{MaxVersions: map[kmsg.Key]int16{kmsg.Fetch: 6, kmsg.Metadata: 5}})
		plan := x.plan(hubs.Addrs())
		if !plan.Nodes[0].Unusable {
			x.t.Errorf("the source counts as usable: %+v", plan)
		}
		goldenPlan(x.t, "plan", plan)
	})
}

func TestPlanIsThatOfTheRealRun(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		x := &takeover{t: r.T, site: newSite(r, 3, nil), old: r.Kafka("old", kafkamodel.Options{})}
		x.createOwn("a_b.c")
		for _, name := range []string{"a.b_c", "x.y", "x_y"} {
			x.old.CreateTopic(name, 1)
		}
		p := x.old.CreateTopic("tiered", 1, "remote.storage.enable=true", "max.decompressed.message.bytes=1000",
			"vendor.option=on").Partition(0)
		for range 10 {
			p.Append(strings.Repeat("x", 930)) // 1,000 bytes with its headers
		}
		p.Tier(9, 0)
		for _, dry := range []string{"dry_run=true", "dry_run=false"} {
			plan := x.answer("", "from="+x.old.Addr(1), dry)
			for _, text := range []string{
				`"topics":[{"topic":"tiered","partitions":1,"bytes":10000,"tiered":true},` +
					`{"topic":"x.y","partitions":1}]`,
				`{"name":"remote.storage.enable","source":"true","here":"false","topics":["tiered"]}`,
				`{"name":"max.decompressed.message.bytes","source":"1000","here":"67108864","topics":["tiered"]}`,
				`{"name":"vendor.option","source":"on","topics":["tiered"]}`,
				`{"name":"min.insync.replicas","source":"1","here":"2","topics":["tiered","x.y"]}`,
				`{"name":"replication factor","source":"1","here":"3","topics":["tiered","x.y"]}`,
			} {
				mentions(x.t, plan, text)
			}

			var parsed api.MirrorPlan
			must(x.t, json.Unmarshal([]byte(plan), &parsed))
			goldenPlan(x.t, dry, parsed)
		}
	})
}

// The first other voter reaches the source, but its disk is full. So the second one must lead.
func TestLeadershipGoesToAFitNode(t *testing.T) {
	pairOptions{nodes: 3}.run(t, func(x *pair) {
		time.Sleep(20 * time.Second)
		first, epoch := x.leaderNode(), x.describe("orders", false).Partitions[0].LeaderEpoch
		others := slices.DeleteFunc(x.describe("orders", false).Partitions[0].Replicas, func(id int32) bool {
			return int(id) == first
		})
		x.Disk(int(others[0])).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 3 << 19})
		x.r.Net.Cut(x.Host(first), x.old.Addrs()...)
		time.Sleep(40 * time.Second)
		got := x.describe("orders", false).Partitions[0]
		if got.Leader != others[1] || got.LeaderEpoch != epoch+1 {
			x.t.Fatalf("the partition is %+v, want the leader %d after one hand-over", got, others[1])
		}
	})
}
