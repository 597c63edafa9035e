//go:build long

package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/power"
)

// TestUnreadableSectors gives each file of all three nodes a sector that fails with EIO: 'make chaos WHAT=sectors'. All
// must heal without an operator, and with few failing reads. CHRONIK_TEST_PROGRAM names another build.
func TestUnreadableSectors(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_SECTORS") == "" {
		t.Skip("CHRONIK_TEST_SECTORS is not set: run 'make chaos WHAT=sectors'")
	}
	exe := os.Getenv("CHRONIK_TEST_PROGRAM")
	if exe == "" {
		exe = harness.Binary(t)
	}
	if !power.Isolated() {
		_, s := seedValue(t)
		cmd := power.Command(t, t.Name(), "CHRONIK_TEST_PROGRAM="+exe, fmt.Sprint("CHRONIK_SEED=", s))
		cmd.Stdout = t.Output()
		cmd.Stderr = cmd.Stdout
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v; repeat with: CHRONIK_SEED=%d make chaos WHAT=sectors", err, s)
		}
		return
	}

	s := startSectors(t, exe)
	for _, round := range []sectorRound{{atStart: true}, {atStart: true, copies: true}, {}, {copies: true}} {
		s.run(round)
	}
}

// sectorRound says when the sectors become unreadable, and which ones. A file and its copy never fail together.
type sectorRound struct {
	// atStart: during a power cut. Otherwise the nodes run, and their scrubbers must find the sectors.
	atStart bool
	// copies: in the copies instead of their originals, and in the header of a log file instead of its frames.
	copies bool
}

// mostFailedReads bounds those of one sector. The kernel makes two of one read through the page cache.
const mostFailedReads = 16

// sectorTopics have the size of their records, and how many a round adds. The large ones are written only to segments.
var sectorTopics = map[string]struct{ size, records int }{"small": {2000, 130}, "large": {300_000, 8}}

// sectors is the run of one cluster, whose node i has drive i-1.
type sectors struct {
	*env
	rack   *power.Rack
	rounds int
}

func startSectors(t *testing.T, exe string) *sectors {
	s := &sectors{env: &env{t: t, rng: seed(t)}}
	kinds := []power.FileSystem{power.Ext4, power.XFS}
	s.rack = power.NewRack(t, s.rng.Uint64(), append(kinds, kinds[s.rng.IntN(2)])...)

	s.c = harness.Start(t, harness.Options{
		Exe: exe, Threshold: 100,
		Set:    append([]string{"node.scrub_interval=2s", "group.partitions=1", "raft.election_timeout=2s"}, smallRaftlog...),
		DirFor: func(id int) string { return filepath.Join(s.rack.Dir(id-1), "node") },
		SetFor: func(id int) []string {
			dir := filepath.Join(s.rack.Dir(id-1), "log")
			testkit.NoErr(t, os.MkdirAll(dir, 0o700))
			return []string{"raftlog.dir=" + dir}
		},
	})
	s.c.CreateTopic("small", 1, "segment.bytes=200000")
	s.c.CreateTopic("large", 1)
	return s
}

func sectorValue(topic string, n int) string {
	return string(testkit.Noise(uint64(n+1), sectorTopics[topic].size))
}

// write adds records, and enough commits of an offset for a checkpoint of their coordinator.
func (s *sectors) write() {
	cl := s.c.Client(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for topic, of := range sectorTopics {
		for i := range of.records {
			record := &kgo.Record{Topic: topic, Value: []byte(sectorValue(topic, s.rounds*of.records+i))}
			testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), record).FirstErr())
		}
	}
	s.rounds++
	for i := range int64(110) {
		offsets := kadm.Offsets{}
		offsets.AddOffset("small", 0, i+int64(s.rounds), -1)
		testkit.NoErr(s.t, kadm.NewClient(cl).CommitAllOffsets(s.t.Context(), "readers", offsets))
	}
}

func (s *sectors) run(round sectorRound) {
	s.write()
	s.c.Eventually(20*time.Second, "all replicas have the records", s.hasAll)
	s.rack.Sync() // the copy of a checkpoint is not synced
	if round.atStart {
		s.rack.Cut(s.c.Node(1).PID, s.c.Node(2).PID, s.c.Node(3).PID)
		for id := 1; id <= 3; id++ {
			s.gone(id)
		}
		s.rack.PowerOn()
	}

	var bad []power.BadSector
	for id := 1; id <= 3; id++ {
		bad = append(bad, s.spoil(id, round)...)
	}
	for id := 1; id <= 3 && round.atStart; id++ {
		s.c.Restart(id)
	}

	took := s.c.Eventually(20*time.Second, fmt.Sprintf("the sectors of the round %+v heal", round), func() error {
		s.checkNodes()
		var left error
		for _, b := range bad {
			if kindOf(b.File) != ".idx" && !s.rack.Inspect(b).Cured { // an index is rebuilt when a reader needs it
				left = errors.Join(left, fmt.Errorf("%s is still unreadable at byte %d", b.File, b.At))
			}
		}
		if left != nil {
			return left
		}
		return s.hasAll()
	})
	s.checkRecords()
	s.t.Logf("%+v: %d sectors have healed after %v; most failed reads: %v", round, len(bad), took, s.failedReads(bad))
	s.rack.Mend()
}

// spoil makes a sector in each file of a node unreadable. In segments, each node loses other batches.
func (s *sectors) spoil(id int, round sectorRound) (all []power.BadSector) {
	kinds := map[string]bool{}
	for _, name := range s.files(id) {
		_, err := os.Stat(name + ".copy")
		if hasCopy := err == nil; (round.copies && hasCopy) || (!round.copies && kindOf(name) == ".copy") {
			continue
		}
		content, _ := os.ReadFile(name) // it may be gone
		size := int64(len(bytes.TrimRight(content, "\x00")))
		at := size * int64(id) / 4
		switch kind := kindOf(name); {
		case size == 0 || kind == ".free": // the first write cures the latter, and nothing reads it before
			continue
		case kind == ".seg" && size < 64<<10: // two nodes would lose the same block
			continue
		case kind == ".log" && round.copies:
			at = int64(id%2) * 4096
		case strings.HasPrefix(filepath.Base(name), "progress"):
			at = 0
		}

		bad, err := s.rack.Spoil(name, at)
		if !errors.Is(err, fs.ErrNotExist) {
			testkit.NoErr(s.t, err)
			all, kinds[kindOf(name)] = append(all, bad), true
		}
	}

	want := []string{".log", ".seg", ".idx", "progress", ".id", "owner", "checkpoint"}
	if round.copies {
		want = append(want[:3], ".copy")
	}
	for _, kind := range want {
		if !kinds[kind] {
			s.t.Fatalf("node %d has no %s among %v", id, kind, slices.Sorted(maps.Keys(kinds)))
		}
	}
	return all
}

func kindOf(name string) string {
	if ext := filepath.Ext(name); ext != "" {
		return ext
	}
	return filepath.Base(name)
}

// files returns those of a node that it ever reads.
func (s *sectors) files(id int) (names []string) {
	_ = filepath.WalkDir(s.rack.Dir(id-1), func(name string, e fs.DirEntry, err error) error { // it returns no error
		if err == nil && e.Type().IsRegular() && !strings.HasPrefix(e.Name(), "ballast") && kindOf(name) != ".tmp" {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// checkNodes ends the test if a node has ended, or has lost its identity or a replica.
func (s *sectors) checkNodes() {
	for _, n := range s.c.Nodes() {
		log := s.c.NodeLog(n.ID)
		if !n.Alive() || strings.Contains(log, "new identity") || strings.Contains(log, "quarantined") {
			s.t.Fatalf("node %d has not survived its bad sectors", n.ID)
		}
	}
}

func (s *sectors) hasAll() error {
	err := whole(s.c)
	for topic, of := range sectorTopics {
		if err == nil {
			err = s.c.DigestsEqual(topic, 0, int64(s.rounds*of.records))
		}
	}
	return err
}

func (s *sectors) checkRecords() {
	for topic, of := range sectorTopics {
		value := func(n int) string { return sectorValue(topic, n) }
		testkit.NoErr(s.t, s.c.CheckRecords(topic, 0, s.rounds*of.records, value))
	}
	offsets := testkit.Must(kadm.NewClient(s.c.Client()).FetchOffsets(s.t.Context(), "readers"))
	if got, _ := offsets.Lookup("small", 0); got.At != int64(109+s.rounds) {
		s.t.Errorf("the group has the offset %+v", got)
	}
	s.c.Must("health", "--wait", "30s")
}

// failedReads returns the highest number for each kind of file.
func (s *sectors) failedReads(bad []power.BadSector) map[string]int {
	most := map[string]int{}
	for _, b := range bad {
		n := s.rack.Inspect(b).FailedReads
		most[kindOf(b.File)] = max(most[kindOf(b.File)], n)
		if n > mostFailedReads {
			s.t.Errorf("%d reads of byte %d of %s have failed", n, b.At, b.File)
		}
	}
	return most
}
