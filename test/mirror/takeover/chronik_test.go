package takeover

import (
	"testing"

	"chronik/internal/base/api"
	"chronik/test/harness"
)

func startChronikSource(t *testing.T) *chronik {
	return startChronik(t, harness.Options{Set: []string{"log.cleaner.backoff.ms=200"}})
}

// TestLongTakeover takes over another Chronik under load, while nodes die on both sides.
func TestLongTakeover(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	old := startChronikSource(t)
	old.create("trimmed", 1)
	old.create("renewed", 1)
	s := newScene(t, old.site)
	s.addPartition()
	s.renew()
	s.moveFirst()
	s.trim()
	old.Kill(1)
	s.killCopier()
	old.revive(1)
	s.cutConnections()
	s.moveBackAndAgain()
	s.repair("renewed", 50)
	s.takeOver()
}

// TestLongWayBack loses the first site and fails over. When the site is back, it copies the second one and takes over.
func TestLongWayBack(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	first := startChronikSource(t)
	s := newScene(t, first.site)
	ends := s.failOver(func() {
		for id := 1; id <= 3; id++ {
			first.Kill(id)
		}
	})
	first.revive(1, 2, 3)
	first.awaitCoordinators("scouts", "settlers") // only one that serves deletes the offsets of replaced topics
	sameRecords(first.site, s.site, ends, "orders", "payments")
	s.run("delete")

	back := &mirror{first, "second"}
	back.run("create", "--from", s.bootstrap(), "--replace")
	back.await(api.MirrorStateMirroring, loaded...)
	s.scouts.move(first.site)
	back.promote(func() { move(first.site, s.writers()...) })
	s.progress()
	s.settlers.move(first.site)
	s.judge(first.site)
	back.run("verify")
}
