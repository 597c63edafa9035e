//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
)

// The stored data of the two clusters that are compared. The smaller one exceeds the size of the Raft log.
const (
	smallData = 10 << 20
	largeData = 10 * smallData
)

// With ten times the data, an operation may cost so much more. The lists of segments and chunks grow, and the order of
// goroutines varies. The bytes are about 1 % of the further data of one replica.
const (
	slackBytes = 1 << 20
	slackSyncs = 30
	// Each upload of a new leader compares up to so many old bytes with the store, until it has compared all.
	slackOfUploads = 8 << 20
	// A start of all three nodes reads what the saved index of each active segment lacks. That is up to 1 MiB, by the
	// moments of the last checkpoints.
	slackOfStarts = 3 << 20
)

// costTopic is a form of the stored data.
type costTopic struct {
	name string
	// segmentBytes is 0 for the default, with which all data is in the active segment.
	segmentBytes                     int
	compacted, transactional, tiered bool
}

var costTopics = []costTopic{
	{name: "one segment"},
	{name: "many segments", segmentBytes: 256 << 10},
	{name: "compacted", segmentBytes: 1 << 20, compacted: true},
	{name: "transactional", transactional: true},
	{name: "tiered", segmentBytes: 512 << 10, tiered: true},
}

// TestLongCostsDoNotGrow runs the same operations on two clusters, of which one has ten times the data. Only an
// operation that copies all data may read, write or sync more there.
func TestLongCostsDoNotGrow(t *testing.T) {
	testkit.Long(t)
	for _, topic := range costTopics {
		t.Run(topic.name, func(t *testing.T) {
			small, large := topic.costs(t, smallData), topic.costs(t, largeData)
			for i := range small {
				t.Run(small[i].operation, func(t *testing.T) { compareCosts(t, small[i], large[i]) })
			}
		})
	}
}

func compareCosts(t *testing.T, small, large measured) {
	t.Logf("KiB read %d → %d, KiB written %d → %d, syncs %d → %d",
		small.read>>10, large.read>>10, small.written>>10, large.written>>10, small.syncs, large.syncs)
	more := large.minus(small.cost)

	// This shows that the counts see the data.
	if small.operation == firstBackup {
		if least := int64(largeData-smallData) / 4; more.read < least || more.written < least {
			t.Errorf("a copy of all data costs only %+v more", more)
		}
		return
	}

	mayRead := int64(slackBytes)
	if large.uploads {
		mayRead += slackOfUploads
	}
	if strings.HasPrefix(small.operation, "start ") {
		mayRead += slackOfStarts
	}
	if more.read > mayRead || more.written > slackBytes || more.syncs > slackSyncs {
		t.Errorf("ten times the data costs %+v more\nsmall: %v\nlarge: %v", more, small.parts, large.parts)
	}
}

const firstBackup = "first backup"

// costs stores so many bytes in a new cluster, and measures each operation.
func (topic costTopic) costs(t *testing.T, stored int) (all []measured) {
	m := &costMeter{nodes: map[int]*meteredNode{}, parts: costParts{}}
	inproc.Run(t, m.start, func(r *inproc.Env) {
		s := newCostSite(r, m, topic, stored)
		s.measureUpkeep()
		s.measureRestarts()
		s.measureCatchUps()
		s.measureBackups()
		s.checkReplicas()
		all = s.results
	})
	return all
}

func (s *costSite) measureUpkeep() {
	s.measure("rest", func() {})
	s.measure("health", s.askHealth)

	s.produceSinceCheckpoint()
	s.measure("checkpoint", s.checkpoint)
	s.measure("retention", s.removeOldest)

	s.measure("leader change", func() { s.lead(2) })
	s.lead(1)
}

// measureRestarts restarts nodes that miss nothing.
func (s *costSite) measureRestarts() {
	s.produceSinceCheckpoint()
	s.measureAlone("stop", func() {
		s.Stop(1)
		time.Sleep(afterwards)
	})
	s.Stop(2, 3)
	s.measure("start after a stop", func() { s.start(1, 2, 3) })

	s.produceSinceCheckpoint()
	s.kill(1, 2, 3)
	s.measure("start after a kill", func() { s.start(1, 2, 3) })

	s.lead(1)
	s.produceSinceCheckpoint()
	s.kill(1)
	s.measure("leader change after a kill", s.awaitLeader)
	s.start(1)
}

func (s *costSite) measureCatchUps() {
	stop := func() { s.Stop(absent) }
	kill := func() { s.kill(absent) }
	start := func() { s.Start(absent) }

	s.catchUp("catch-up after a stop", stop, start)
	s.catchUp("catch-up after a kill", kill, start)
	s.catchUp("catch-up after a pause", func() { s.links(s.r.Net.Hang) }, func() { s.links(s.r.Net.Heal) })
	s.catchUp("catch-up of a killed leader", func() { s.lead(absent); kill(); s.awaitLeader() }, start)
	s.catchUp("catch-up after retention", func() { stop(); s.removeOldest() }, start)

	s.measure("leader change after a snapshot", func() { s.lead(absent) })
}

func (s *costSite) measureBackups() {
	// A tiered topic has had its backups from the start.
	if s.Store == nil {
		s.Stop(1, 2, 3)
		s.addStore()
		s.measure(firstBackup, func() { s.start(1, 2, 3); s.backUp() })
	}

	s.produceSinceCheckpoint()
	s.measure("backup", s.backUp)

	s.produceSinceCheckpoint()
	s.measure("backup after a leader change", func() { s.lead(s.leader()%3 + 1); s.backUp() })

	s.produceSinceCheckpoint()
	s.Stop(1, 2, 3)
	s.measure("backup after a restart", func() { s.start(1, 2, 3); s.backUp() })

	s.produceSinceCheckpoint()
	s.measure("backup after retention", func() { s.removeOldest(); s.backUp() })

	s.catchUp("catch-up beside a backup", func() { s.Stop(absent) }, func() { s.Start(absent) })
}
