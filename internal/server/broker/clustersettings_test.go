//go:build integration

package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/test/lib/harness/inproc"
)

const (
	ninetyDays = 90 * 24 * time.Hour
	noLine     = ""
)

// settingsSite has nodes whose files differ only in topic.retention.
type settingsSite struct {
	*trio
	bare map[int]config.Config
}

// withRetentions starts a node for each value of topic.retention.
func withRetentions(t *testing.T, values []string, test func(*settingsSite)) {
	t.Helper()
	inVirtualTime(t, len(values), func(_ *testing.T, c *trio) {
		s := &settingsSite{c, map[int]config.Config{}}
		for i, value := range values {
			s.bare[i+1] = *c.config(i + 1)
			s.startWith(i+1, value)
		}
		s.serving(s.Running()...)
		test(s)
	})
}

func (s *settingsSite) startWith(node int, retention string) {
	s.Node(node).Config = new(s.bare[node])
	if retention != noLine {
		inproc.SetClusterValue(s.config(node), "topic.retention", retention)
	}
	s.Start(node)
}

func (s *settingsSite) restartWith(node int, retention string) {
	s.Stop(node)
	s.startWith(node, retention)
	s.serving(node)
}

// wantInForce checks what each running node tells Kafka's clients, after enough time for any change.
func (s *settingsSite) wantInForce(when string, want time.Duration) {
	s.t.Helper()
	time.Sleep(2 * time.Second)
	for _, node := range s.Running() {
		described := testkit.Must(kadm.NewClient(s.client(node)).DescribeBrokerConfigs(s.t.Context(), int32(node)))
		at := slices.IndexFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "log.retention.ms" })
		if got := described[0].Configs[at].MaybeValue(); got != fmt.Sprint(want.Milliseconds()) {
			s.t.Errorf("%s, node %d has log.retention.ms=%s, want %v", when, node, got, want)
		}
	}
}

func (s *settingsSite) describe() (all api.ClusterSettings) {
	testkit.NoErr(s.t, s.Get(1, "/v1/cluster/settings", &all))
	return all
}

// writeOldRecords gives each node a partition with a record that the default retention would remove.
func (s *settingsSite) writeOldRecords() {
	cl := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.Must(kadm.NewClient(cl).CreateTopic(s.t.Context(), int32(len(s.bare)), 1, nil, "old"))
	for p := range int32(len(s.bare)) {
		r := &kgo.Record{Topic: "old", Partition: p, Timestamp: time.Now().Add(-10 * 24 * time.Hour)}
		testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), r).FirstErr())
	}
}

func (s *settingsSite) wantRemoved(when string, want int) {
	s.t.Helper()
	time.Sleep(70 * time.Second) // two passes of retention
	starts, removed := testkit.Must(kadm.NewClient(s.Client()).ListStartOffsets(s.t.Context(), "old")), 0
	testkit.NoErr(s.t, starts.Error())
	starts.Each(func(o kadm.ListedOffset) { removed += int(o.Offset) })
	if removed != want {
		s.t.Errorf("%s, %d records are removed, want %d", when, removed, want)
	}
}

func TestSettingChangesWithTheLastFile(t *testing.T) {
	withRetentions(t, []string{"90d", "90d", "90d"}, func(s *settingsSite) {
		s.writeOldRecords()
		s.restartWith(3, noLine)
		s.restartWith(2, "1d")
		s.restartWith(1, "1d")
		s.wantRemoved("with a missing line", 0)
		s.wantInForce("with a missing line", ninetyDays)

		var h api.Health
		testkit.NoErr(s.t, s.Get(1, "/v1/health", &h))
		at := slices.IndexFunc(h.Problems, func(p api.Problem) bool { return p.Kind == finding.DifferentSettings.Name })
		if !h.Healthy || at < 0 || len(s.describe().Differences) != 3 {
			s.t.Fatalf("%+v, %+v", h, s.describe().Differences)
		}
		testkit.Golden(s.t, "note", h.Problems[at].Text)
		if n := strings.Count(s.env.Logs(), "setting=topic.retention in_force=2160h"); n != 3 {
			s.t.Errorf("%d starts have named the difference", n)
		}

		s.restartWith(3, "24h")
		s.wantInForce("after the last restart", 24*time.Hour)
		s.wantRemoved("after the last restart", 3)
	})
}

func TestSettingWaitsForEachNode(t *testing.T) {
	withRetentions(t, []string{noLine, "90d", "1h", "1h"}, func(s *settingsSite) {
		s.wantInForce("after the founding", ninetyDays)

		s.Stop(4)
		s.Node(4).Disk = vfs.NewCrashableMem()
		s.startWith(4, "1h")
		s.serving(4)
		s.wantInForce("with a wiped node", ninetyDays)

		s.restartWith(1, "1h")
		s.env.Eventually(time.Minute, "node 4 has its vote", func() error {
			if meta := s.parts(1).meta.Image().Meta; slices.ContainsFunc(meta.Replicas, isJoining) {
				return fmt.Errorf("%+v", meta)
			}
			return nil
		})
		s.Stop(4)
		s.restartWith(2, "1h")
		s.wantInForce("while a node is down", ninetyDays)
		if unknown := s.describe().Unknown; len(unknown) != 1 || unknown[0].Node != 4 {
			s.t.Errorf("%+v", unknown)
		}

		s.submit(&metadata.RetireBroker{Node: 4, Forever: true})
		s.wantInForce("after its removal", time.Hour)
	})
}

func isJoining(r metadata.Replica) bool { return r.Joining }

func TestSettingOfASingleNode(t *testing.T) {
	withRetentions(t, []string{"1h"}, func(s *settingsSite) {
		s.restartWith(1, "90d")
		if got := s.parts(1).meta.Image().ClusterSettings().Retention; got != ninetyDays {
			s.t.Errorf("the node serves with %v", got)
		}
		s.restartWith(1, noLine)
		s.wantInForce("without the line", ninetyDays)
	})
}

func TestSettingsAtALowerClusterVersion(t *testing.T) {
	withRetentions(t, []string{"90d", "90d", noLine}, func(s *settingsSite) {
		s.writeOldRecords()
		for _, query := range []string{"", "&dry_run=true"} {
			testkit.GoldenErr(s.t, "hold"+query, s.Post(1, "/v1/cluster/upgrade/hold?release=0.10"+query, nil))
		}

		s.holdAt(feature.V010)
		s.restartWith(3, noLine)
		s.wantRemoved("during a hold", 0)
		s.wantInForce("during a hold", ninetyDays)
		if s.describe().Stored {
			s.t.Error("values are stored that release 0.10 cannot read")
		}

		testkit.NoErr(s.t, s.Post(1, "/v1/cluster/upgrade/finalize", nil))
		s.restartWith(1, noLine)
		s.restartWith(2, noLine)
		s.wantInForce("after the upgrade", ninetyDays)
	})
}
