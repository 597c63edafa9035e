package upgrade

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestFixtureOfTiers writes a data directory and an object store with a tiered topic and its clone, or checks all that
// are kept. The checkpoints name some remote segments, and the raftlog the others and the beginning of the clone.
func TestFixtureOfTiers(t *testing.T) {
	if *write != "" {
		s := site(t.TempDir())
		writeTiers(t, s)
		testkit.NoErr(t, pack(string(s), filepath.Join("testdata", "tiers", *write+".tar.gz")))
	}
	kept, err := filepath.Glob("testdata/tiers/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			s := keptSite(t, name)
			p := start(t, s.data(), s.settings()...)
			p.checkRecords(t, savedTopic, savedRecords, savedValue)
			p.checkRecords(t, "cloned", savedRecords, savedValue)
			p.do(t, "snapshot", "verify", "--all")
			p.kill()
			restored := restore(t, harness.Binary(t), s.url())
			start(t, restored, s.settings()...).checkRecords(t, savedTopic, savedRecords, savedValue)
		})
	}
}

func writeTiers(t *testing.T, s site) {
	t.Helper()
	p := start(t, s.data(), slices.Concat(s.settings(), []string{
		"--set", "object_store.upload_interval=2s", "--set", "snapshot.threshold_entries=1000",
	})...)
	// The records must outlive the years for which the directory is kept.
	p.do(t, "topic", "create", savedTopic, "--partitions", "1", "--config", "retention.ms=-1", "--config",
		"segment.bytes=50000", "--config", "remote.storage.enable=true", "--config", "local.retention.bytes=1")
	p.save(t, savedTopic, 0, savedRecords/2)
	p.awaitRemote(t, savedRecords/4)
	p.upload(t, harness.Binary(t))
	p.save(t, savedTopic, savedRecords/2, savedRecords)
	p.awaitRemote(t, savedRecords*3/4)
	p.do(t, "topic", "clone", savedTopic, "cloned")
	p.checkRecords(t, "cloned", savedRecords, savedValue)
	time.Sleep(5 * time.Second) // for the notes of two moments
	p.kill()
}

// awaitRemote waits until the records below an offset are only in the store.
func (p *process) awaitRemote(t *testing.T, offset int64) {
	t.Helper()
	adm := kadm.NewClient(p.client(t))
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		local, err := adm.ListLocalLogStartOffsets(t.Context(), savedTopic)
		if local[savedTopic][0].Offset >= offset {
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the local records begin at %v: %v", local, err)
		}
	}
}
