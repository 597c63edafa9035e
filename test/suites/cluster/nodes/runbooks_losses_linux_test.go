//go:build long

package nodes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/manual"
)

// This file has the scenes of TestRunbooks in which data is lost, or may be.

// wantRecords checks that a topic has exactly the records from..to-1 of produceRange.
func (s *scene) wantRecords(topic string, from, to int) {
	s.t.Helper()
	var want strings.Builder
	for n := from; n < to; n++ {
		fmt.Fprintf(&want, "record %d\n", n)
	}
	if got := s.Must("consume", topic, "--from-beginning", "--exit-at-end"); got != want.String() {
		s.t.Errorf("%s should have the records %d to %d:\n%s", topic, from, to-1, got)
	}
}

// recordsAreCorrupt changes the same two records on all disks.
func recordsAreCorrupt(s *scene) {
	s.start(harness.Options{})
	s.Must("group", "reset", "billing", "--topic", "orders", "--create", "--to", "5")
	s.Must("snapshot", "create", "orders") // otherwise a start writes the records again, from the Raft log
	s.KillAll()
	for id := 1; id <= 3; id++ {
		name := s.segments(id)[0]
		data := testkit.Must(os.ReadFile(name))
		for _, value := range []string{"record 5", "record 6"} {
			data[bytes.Index(data, []byte(value))] ^= 1
		}
		noErr(s.t, os.WriteFile(name, data, 0o600))
		s.Restart(id)
	}
	s.Eventually(30*time.Second, "a read finds the corruption", func() error {
		if out, _ := s.CLI("verify", "orders"); !strings.Contains(s.Logs(), "found no sound copy") {
			return errors.New(out)
		}
		return nil
	})

	s.see("chronik health", 1)
	s.do("group reset")
	s.do("chronik consume")
	saved := testkit.Must(os.ReadFile(filepath.Join(s.home, "orders-0.json")))
	if bytes.Count(saved, []byte("\n")) != 5 {
		s.t.Errorf("the file should have five records:\n%s", saved)
	}
	s.do("delete-records")
	s.do("health --wait")
	s.wantRecords("orders", 7, 10)
}

// noReplicaIsComplete replaces two disks, and loses the third while they backfill.
func noReplicaIsComplete(s *scene) {
	s.startLarge(harness.Options{})
	lifts := []func(){s.throttle(2), s.throttle(3)}
	for id := 2; id <= 3; id++ {
		s.replaceDisk(id)
		s.Eventually(30*time.Second, "the node votes, and backfills", func() error {
			out, _ := s.CLI("health") // the cluster is not healthy
			if !strings.Contains(out, fmt.Sprintf("node %d votes in all its partitions", id)) {
				return errors.New(out)
			}
			return nil
		})
	}
	s.Kill(1)
	s.Wipe(1)
	for _, lift := range lifts {
		lift()
	}

	s.see("chronik health", 1)
	s.do("systemctl start")
	advice := regexp.MustCompile(`--before \d+`)
	s.actual = []string{"--before 70", advice.FindString(s.see("chronik health", 1))}
	s.do("delete-records")
	s.do("health --wait")
	produceRange(s.t, s.Client(), "orders", 0, 70, 75)
}

// logEnd returns a function that takes from a stopped node all that its Raft log gets from now on.
func (s *scene) logEnd(id int) (lose func()) {
	old := map[string][]byte{}
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(s.Node(id).Dir, "raftlog", "*.log"))) {
		old[name] = testkit.Must(os.ReadFile(name))
	}
	return func() {
		for name, data := range old {
			noErr(s.t, os.WriteFile(name, data, 0o600))
		}
	}
}

// smallLogs keeps the copies of logEnd small.
var smallLogs = harness.Options{Set: []string{"raftlog.file_bytes=4MiB"}}

func logHasLostItsEnd(s *scene) {
	s.start(smallLogs)
	s.Stop(1)
	lose := s.logEnd(2)
	produceRange(s.t, s.Client(), "orders", 0, 10, 20)
	s.Stop(2) // after a clean stop, its file progress surely knows the end of the log
	s.Kill(3)
	lose()
	s.Restart(1)
	s.Restart(2)

	s.see("status --admin", 0)
	s.do("systemctl start")
	s.wantRecords("orders", 0, 20)
}

func writesMayBeLost(s *scene) {
	s.start(smallLogs)
	loses := []func(){s.logEnd(2), s.logEnd(3)}
	produceRange(s.t, s.Client(), "orders", 0, 10, 20)
	s.awaitRecords("orders", 20)
	for id := 3; id >= 1; id-- {
		s.Stop(id)
	}
	for _, lose := range loses {
		lose()
	}
	for id := 1; id <= 3; id++ {
		s.Restart(id)
	}
	s.Eventually(30*time.Second, "all nodes serve", func() error { return allFull(s.Cluster) })

	s.see("chronik health", 1)
	s.see("chronik verify", 0)
	s.do("accept-loss")
	s.do("health --wait")
}

// majorityOfDisksIsLost leaves node 1 as the only survivor.
func majorityOfDisksIsLost(s *scene) {
	s.start(harness.Options{})
	s.mountSpare(2, 3)
	s.KillAll()
	s.Wipe(2)
	s.Wipe(3)
	for id := 1; id <= 3; id++ {
		s.Restart(id)
	}

	s.see("status -o wide", 0)
	s.do("systemctl stop")
	s.do("--dry-run")
	s.do("cluster recover")
	s.do("mv")
	s.do("systemctl start")
	s.do("resume-retention")
	produceRange(s.t, s.Client(), "orders", 0, 10, 20)
	s.wantRecords("orders", 0, 20)
}

// somePartitionsAreLost takes two disks from five nodes. Of the partition clicks-0, only node 3 keeps a replica.
func somePartitionsAreLost(s *scene) {
	s.Cluster = harness.Start(s.t, harness.Options{Nodes: 5})
	s.mountSpare(3)
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "clicks", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{3, 4, 5}}},
	}}
	noErr(s.t, kerr.ErrorForCode(testkit.Must(req.RequestWith(s.t.Context(), s.Client())).Topics[0].ErrorCode))
	produceRange(s.t, s.Client(), "clicks", 0, 0, 10)
	s.awaitRecords("clicks", 10, 1, 2)
	s.awaitHealthy()
	s.Kill(4)
	s.Kill(5)
	for id := 4; id <= 5; id++ {
		s.Wipe(id)
		s.Restart(id)
	}

	s.see("status -o wide", 0)
	s.refuseEarlierCopy(3)
	s.do("cp -aT")
	s.do("--staging")
	stop := s.startCopy()
	s.do("chronik consume")
	stop()
	s.Eventually(30*time.Second, "node 3 serves", func() error { return s.Ready(3) })
	s.do("topic delete")
	s.do("topic create")
	s.wantRecords("clicks", 0, 10)
}

// refuseEarlierCopy checks that the next block fails, and leaves the node running, if its target exists.
func (s *scene) refuseEarlierCopy(id int) {
	earlier := filepath.Join(s.hostPath(id, "spare"), "copy")
	noErr(s.t, os.Mkdir(earlier, 0o700))
	out, err := s.command(s.t.Context(), s.blocks[0]).CombinedOutput()
	if err == nil || !s.Node(id).Alive() {
		s.t.Fatalf("the block should fail, and leave node %d running: %v\n%s", id, err, out)
	}
	noErr(s.t, os.Remove(earlier)) // this fails if something was copied there
}

// startCopy runs the block that starts a staging cluster in a second terminal. stop is the operator's Ctrl-C.
func (s *scene) startCopy() (stop func()) {
	base := harness.FreeBase(s.t, 1)
	for i, example := range []string{"127.0.0.1:19092", "127.0.0.1:19192", "127.0.0.1:19292"} {
		s.actual = append(s.actual, example, fmt.Sprint("127.0.0.1:", base+100*i))
	}
	b := s.next("chronik start")
	ctx, cancel := context.WithCancel(s.t.Context())
	cmd := s.command(ctx, b)
	log := testkit.Must(os.Create(filepath.Join(s.Dir, "node-copy.log")))
	defer func() { _ = log.Close() }() // the child has its own
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	noErr(s.t, cmd.Start())
	stop = func() {
		cancel()
		_ = cmd.Wait() // it reports the signal
	}
	s.t.Cleanup(stop)

	s.Eventually(30*time.Second, "the copy serves", func() error {
		out := string(testkit.Must(os.ReadFile(log.Name())))
		if line := manual.Missing(b.Output, out); line != "" {
			return fmt.Errorf("it does not print %q:\n%s", line, out)
		}
		s.t.Logf("$ %s%s", b.Text, out)
		return nil
	})
	return stop
}

// backupHasHistories puts an older copy of the only disk back, so that the object store has a later history.
func backupHasHistories(s *scene) {
	store, older := s.t.TempDir(), filepath.Join(s.t.TempDir(), "older")
	s.start(harness.Options{Nodes: 1, Set: []string{"object_store.url=file://" + store}})
	s.Must("backup", "now")
	s.Stop(1)
	harness.CopyDir(s.t, s.Node(1).Dir, older)
	s.Restart(1)
	s.awaitHealthy()
	produceRange(s.t, s.Client(), "orders", 0, 10, 20)
	s.Must("backup", "now")
	s.Stop(1)
	harness.CopyDir(s.t, older, s.Node(1).Dir)
	s.Restart(1)
	s.Eventually(30*time.Second, "the cluster waits for a confirmation", func() error {
		if out, _ := s.CLI("health"); !strings.Contains(out, "confirm restored") {
			return errors.New(out)
		}
		return nil
	})
	s.Must("cluster", "confirm", "restored")
	s.Eventually(30*time.Second, "a backup in the new history", func() error {
		_, err := s.CLI("backup", "now")
		return err
	})

	s.see("chronik health", 0)
	other := regexp.MustCompile(`\S+\.first`).FindString(s.see("backup list", 0))
	s.actual = []string{"Y3WDi-i6wKumcbLpvu18Eg.first", other}
	s.do("backup restore")
	s.wantRecords("orders-other", 0, 20)

	// The operator waits 15 minutes.
	noErr(s.t, filepath.WalkDir(filepath.Join(store, strings.TrimSuffix(other, ".first")),
		func(name string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Chtimes(name, time.Time{}, time.Now().Add(-time.Hour)))
		}))
	s.Eventually(30*time.Second, "nothing needs the other history", func() error {
		_, err := s.CLI("backup", "forget", "--cluster="+other, "--dry-run")
		return err
	})
	s.do("backup forget")
	s.wantRecords("orders", 0, 10)
	s.Must("backup", "verify", "orders")
}
