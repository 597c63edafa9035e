package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

// configureNode puts these cluster settings in force.
func (s *scene) configureNode(values config.ClusterValues) {
	s.cluster.cache.SetInterimSettings(values)
}

// keepingOffsets returns Options.Settings with this group.offsets_retention.
func keepingOffsets(retention string) func() *metadata.ClusterSettings {
	settings := metadata.NewClusterSettings(config.ClusterValues{"group.offsets_retention": retention})
	return func() *metadata.ClusterSettings { return settings }
}

func TestFullGroupTakesNoNewMember(t *testing.T) {
	runScene(t, func(s *scene) {
		s.configureNode(map[string]string{"group.consumer.max.size": "2"})
		_, b := s.pair()
		got := s.consumer("c").send().get()
		if got.Err != kerr.GroupMaxSizeReached {
			t.Fatalf("a third member: %+v", got)
		}
		testkit.Golden(s.t, "reason", got.Reason)

		s.consumer("a").expectError(nil) // a member begins again
		b.leave()
		s.consumer("c").expectError(nil)
	})
}

func TestStreamsHeartbeatsFitIntoShortSessions(t *testing.T) {
	runScene(t, func(s *scene) {
		s.configureNode(map[string]string{
			"group.streams.min.session.timeout.ms": "150", "group.streams.session.timeout.ms": "150",
			"group.streams.min.heartbeat.interval.ms": "50", "group.streams.heartbeat.interval.ms": "50",
		})
		if a := s.thread("a").sendHeartbeat(); a.interval != 50*time.Millisecond {
			t.Errorf("a member that waits for its tasks has a heartbeat interval of %v", a.interval)
		}
	})
}

func TestShortSessions(t *testing.T) {
	runScene(t, func(s *scene) {
		s.configureNode(map[string]string{
			"group.consumer.min.session.timeout.ms": "3000", "group.consumer.session.timeout.ms": "3000",
			"group.consumer.min.heartbeat.interval.ms": "100", "group.consumer.heartbeat.interval.ms": "100",
		})
		a, _ := s.pair()
		work(3*time.Second+2*tickEvery+aRebalance, a)
		a.expectOwned("t0 t1")
		if a.interval != 100*time.Millisecond {
			t.Errorf("the heartbeat interval is %v", a.interval)
		}
		s.failOver()
		time.Sleep(confirmedFor)
		s.expect("consumer Stable") // rule C5: the old coordinator may have answered the member until now
		time.Sleep(confirmAfter + 2*tickEvery)
		s.expect("consumer Empty")
	})
}
