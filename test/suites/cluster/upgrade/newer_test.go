//go:build long

package upgrade

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// lastFixture returns the kept data directory of the last release. In a sorted listing, 0.10 would come before 0.9.
func lastFixture() string { return filepath.Join("testdata", lastRelease().version+".tar.gz") }

// TestNewerIsRefused starts a node on a data directory of a newer release. The process ends with one line
// that names the solution, and does not change the directory.
func TestNewerIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		file string
		bump func(b []byte)
	}{
		"store": {"store.id", func(b []byte) { b[len("chronik-store ")] = '3' }},
		"log": {"raftlog/*.log", func(b []byte) { // docs/internals/formats/raftlog.md: file header
			b[11] = 5
			binary.BigEndian.PutUint32(b[72:], crc32.Checksum(b[:72], crc32.MakeTable(crc32.Castagnoli)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			if err := unpack(lastFixture(), dir); err != nil {
				t.Fatal(err)
			}
			files, err := filepath.Glob(filepath.Join(dir, filepath.FromSlash(c.file)))
			if err != nil || len(files) == 0 {
				t.Fatalf("no %s: %v", c.file, err)
			}
			file := files[len(files)-1]
			b, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			c.bump(b)
			if err := os.WriteFile(file, b, 0o644); err != nil {
				t.Fatal(err)
			}
			argv := nodeOf(t, harness.Binary(t), dir).Argv
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // a node that accepts the file never ends
			defer cancel()
			cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != 1 {
				t.Fatalf("exit: %v\n%s", err, out)
			}
			var said []string
			for line := range strings.SplitSeq(string(out), "\n") {
				if strings.HasPrefix(line, "chronik: ") {
					said = append(said, line)
				}
			}
			testkit.Golden(t, "", strings.Join(said, "\n"), testkit.MaskValue(filepath.Base(file), "<file>"))
			if strings.Contains(string(out), "remove the data directory") || strings.Contains(string(out), "corrupt") {
				t.Errorf("takes it for corruption:\n%s", out)
			}
			if after, err := os.ReadFile(file); err != nil || !bytes.Equal(after, b) {
				t.Errorf("%s was changed: %v", file, err)
			}
		})
	}
}

// TestNewerCheckpointIsKept checks that a replica with a checkpoint of a newer release takes no part, and names the
// solution. Its files stay, so that the newer release can use them again.
func TestNewerCheckpointIsKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack(lastFixture(), dir); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(dir, "replicas", "*-?.*", "g1", "checkpoint"))
	if err != nil || len(files) != 2 { // one for each of the topic's partitions
		t.Fatalf("checkpoints: %v, %v", files, err)
	}
	reversion(t, files, +1)
	p := start(t, dir)
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		log := p.Log()
		if n := strings.Count(log, "quarantined replica"); n == len(files) &&
			strings.Count(log, "version 2, this release knows 1: a newer release wrote it; run that release") >= n {
			break
		}
		if time.Since(began) > commandPatience {
			t.Fatal("the node does not say that a newer release wrote its checkpoints")
		}
	}
	time.Sleep(time.Second) // a replacement would be requested now, and never get the data
	p.Kill()
	reversion(t, files, -1)
	checkKept(t, dir)
}

// TestBackAndForward has nodes go back a release that cannot read their copies of a partition, and forward again:
// first one of three, then two. No copy is replaced, and each takes part again with all records.
func TestBackAndForward(t *testing.T) {
	c := harness.Start(t, harness.Options{Threshold: 20})
	c.CreateTopic(topic, 1)
	cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	total := 0
	produce := func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for range 30 {
			if err := cl.ProduceSync(ctx, kgo.StringRecord(value(total))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			total++
		}
	}
	produce()
	for _, back := range [][]int{{3}, {2, 3}} {
		before, files := map[int]uint64{}, map[int][]string{}
		for _, id := range back {
			r, err := c.Replica(id, topic+"-0")
			if err != nil {
				t.Fatal(err)
			}
			c.Stop(id)
			before[id] = r.ReplicaID
			files[id], err = filepath.Glob(filepath.Join(c.Node(id).Dir, "replicas", fmt.Sprintf("*.%d", r.ReplicaID),
				"g*", "checkpoint"))
			if err != nil || len(files[id]) != 1 {
				t.Fatalf("checkpoints of node %d: %v, %v", id, files[id], err)
			}
			reversion(t, files[id], +1)
			c.Restart(id)
			c.Eventually(30*time.Second, "the older release serves without the replica", func() error {
				r, err := c.Replica(id, topic+"-0")
				if err == nil && r.State != "quarantined" {
					err = fmt.Errorf("the replica is %s", r.State)
				}
				return errors.Join(err, c.Ready(id))
			})
		}
		if len(back) == 1 {
			produce()
		}
		time.Sleep(time.Second) // a replacement would be requested now
		for _, id := range back {
			c.Stop(id)
			reversion(t, files[id], -1)
			c.Restart(id)
		}
		c.Eventually(30*time.Second, "all copies are equal", func() error {
			return c.DigestsEqual(topic, 0, int64(total))
		})
		for id, was := range before {
			if r, err := c.Replica(id, topic+"-0"); err != nil || r.ReplicaID != was {
				t.Errorf("node %d had replica %d, and has %d: %v", id, was, r.ReplicaID, err)
			}
		}
		produce()
	}
}

// reversion raises the version of checkpoints, and corrects their checksums (docs/internals/formats/checkpoint.md).
func reversion(t *testing.T, files []string, by int) {
	t.Helper()
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil || len(b) < 48 {
			t.Fatalf("%s has %d bytes: %v", file, len(b), err)
		}
		header := int(binary.BigEndian.Uint32(b[12:])) - 4
		if header < 44 || header > len(b)-36 {
			t.Fatalf("%s: header of %d bytes", file, header)
		}
		b[8] = byte(int(b[8]) + by)
		binary.BigEndian.PutUint32(b[header:], crc32.Checksum(b[:header], castagnoli))
		sum := crc32.Update(crc32.Checksum(b[header:header+4], castagnoli), castagnoli, b[len(b)-32:len(b)-4])
		binary.BigEndian.PutUint32(b[len(b)-4:], sum)
		if err := os.WriteFile(file, b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
