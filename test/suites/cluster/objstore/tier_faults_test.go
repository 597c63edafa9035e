//go:build long

package objstore

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/tiering"
	"chronik/test/lib/harness"
)

// TestFailingStore makes the store slow, read-only and down. Producers and readers of new records go on, and
// readers of old ones lose nothing. Then a node loses its disk.
func TestFailingStore(t *testing.T) {
	s := newScene(t, harness.Options{Threshold: 20})
	tail := s.read(0)
	s.store.Slow(20 * time.Millisecond)
	s.write(1000)
	s.awaitOffloaded(topic)
	tail.await(s.end)
	s.read(0).await(s.end)
	s.store.Mend()

	s.store.ReadOnly(true)
	s.write(500)
	tail.await(s.end)
	s.read(0).await(s.end)
	s.store.Mend()
	s.awaitOffloaded(topic)

	s.store.Down(true)
	remote := s.localStart(topic)
	s.restartAll() // the nodes forget the pieces that they have fetched
	old := s.read(0)
	s.write(500)
	tail.await(s.end)
	if n, _ := s.fetch(0); n > 0 || old.next.Load() > 0 {
		t.Errorf("the leader answers with %d bytes of a store that is down", n)
	}
	if _, r, err := s.Leader(group); err == nil && r.SizeBytes < 500*recordBytes {
		t.Errorf("the leader has only %d bytes, and the store has the records below %d", r.SizeBytes, remote)
	}
	s.store.Mend()
	old.await(s.end)
	s.awaitOffloaded(topic)

	s.wipe(3)
	s.checkAll()
	s.Must("backup", "verify", topic)
}

// TestFlippedBitInARemoteSegment: large fetches get the batches before the corruption, and then an error.
func TestFlippedBitInARemoteSegment(t *testing.T) {
	t.Parallel()
	s := newScene(t, harness.Options{})
	s.write(500)
	s.awaitOffloaded(topic)
	s.store.Flip(s.store.Matching("/segments/")[0], segmentBytes/2)
	s.Eventually(time.Minute, "the fetch is refused", func() error {
		n, err := s.fetch(0)
		for offset := 1; n > 0; offset++ {
			if n > segmentBytes/2 {
				t.Fatalf("the answer has %d bytes, so it has passed the corruption", n)
			}
			n, err = s.fetch(offset)
		}
		if !errors.Is(err, kerr.KafkaStorageError) {
			return fmt.Errorf("the error is %w", err)
		}
		return nil
	})
}

// restartAll kills all nodes and starts them again.
func (s *scene) restartAll() {
	s.t.Helper()
	for _, n := range s.Nodes() {
		s.Kill(n.ID)
	}
	for _, n := range s.Nodes() {
		s.Restart(n.ID)
	}
	for _, n := range s.Nodes() {
		s.Eventually(30*time.Second, "the node serves", func() error { return s.Ready(n.ID) })
	}
}

// TestFull_StoreStaysDown checks that the empty answers turn into an error, and that readers go on without help.
func TestFull_StoreStaysDown(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{})
	s.write(1000)
	s.awaitOffloaded(topic)
	s.store.Down(true)
	old, tail := s.read(0), s.read(s.end)
	if n, err := s.fetch(0); n > 0 || err != nil {
		t.Errorf("the first answer has %d bytes and the error %v, want neither", n, err)
	}
	s.write(1000)
	s.awaitStorageError(0)
	tail.await(s.end)
	s.awaitProblem(finding.RemoteStalled.Name, group, "object_store.url")
	s.store.Mend()
	old.await(s.end)
	s.awaitOffloaded(topic)
	s.checkAll()
}

// TestFull_StoreHangs has more readers wait for the store than a node has slots for reads (rule S24).
func TestFull_StoreHangs(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{})
	s.write(3000)
	s.awaitOffloaded(topic)
	s.store.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
	var old []*reader
	for i := range 20 {
		old = append(old, s.read(100*i))
	}
	tail := s.read(s.end)
	for range 20 {
		s.write(50)
		began := time.Now()
		tail.await(s.end)
		harness.AtMost(t, "a read of new records", time.Since(began), 5*time.Second)
	}
	s.store.Mend()
	for _, r := range old {
		r.await(s.end)
	}
	s.awaitOffloaded(topic)
}

// TestFull_LostObject removes the bytes of the oldest segment from the store. The nodes name it, and the operator
// moves the log start behind it.
func TestFull_LostObject(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{})
	s.write(1000)
	s.awaitOffloaded(topic)
	s.Must("snapshot", "create", topic, "--upload") // verify needs a backup
	lost := s.store.Matching("/segments/")[0]
	s.store.Lose(lost)
	folder := path.Base(path.Dir(lost))
	s.awaitStorageError(0)
	if !strings.Contains(s.Logs(), folder) {
		t.Errorf("no log names %s", folder)
	}
	if out, err := s.CLI("backup", "verify", topic); err == nil || !strings.Contains(out+err.Error(), folder) {
		t.Errorf("verify does not name %s: %v\n%s", folder, err, out)
	}
	behind := s.localStart(topic) // the size of the first segment depends on when segment.bytes has reached it
	s.write(500)
	s.awaitOffloaded(topic)
	s.read(behind).await(s.end)
	s.deleteRecords(int64(behind))
	s.awaitOffloaded(topic)
	s.Must("snapshot", "create", topic, "--upload")
	s.Must("backup", "verify", topic)
	if strings.Contains(s.Logs(), "halted replica") || strings.Contains(s.Logs(), "quarantined replica") {
		t.Error("a node takes the loss for corruption of its own disk")
	}
}

// TestFull_BackupAtRisk: status and health follow a key that cannot write, and objects in an archive class.
func TestFull_BackupAtRisk(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{Set: []string{"object_store.upload_interval=4s"}})
	s.write(1000)
	s.awaitOffloaded(topic)
	s.awaitCompleteBackup()
	s.store.ReadOnly(true)
	s.write(1)
	s.awaitProblem(finding.Backup.Name, group, "AccessDenied", "PutObject")
	if out, err := s.CLI("health"); err == nil {
		t.Errorf("health passes:\n%s", out)
	}
	s.store.Mend()
	s.Must("health", "--wait", "30s")
	for _, name := range slices.Concat(s.store.Matching("/objects/"), s.store.Matching("/segments/")) {
		s.store.Archive(name, true)
	}
	s.awaitProblem(finding.RemoteLost.Name, layout.Archived)
	s.awaitProblem(finding.BackupRepaired.Name)
	for _, name := range s.store.Matching("/segments/") {
		s.store.Archive(name, false)
	}
	s.awaitCompleteBackup()
	s.Must("backup", "verify", topic)
}

// TestFull_ExchangedStore gives all nodes an empty store. They offload nothing to it, and go on when they have the
// right one again (rule S30).
func TestFull_ExchangedStore(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	other := harness.NewStore(t)
	s := newScene(t, harness.Options{})
	s.write(1000)
	s.awaitOffloaded(topic)
	for id := 1; id <= 3; id++ {
		s.Set(id, other.Setting())
	}
	s.restartAll()
	old, tail := s.read(0), s.read(s.end)
	s.write(1000)
	tail.await(s.end)
	s.awaitProblem(finding.WrongStore.Name, tiering.ErrOtherStore.Error())
	s.awaitStorageError(0)
	if names := other.Matching("/segments/"); len(names) > 0 {
		t.Errorf("the other store has %v", names)
	}
	for id := 1; id <= 3; id++ {
		s.Unset(id, other.Setting())
	}
	s.restartAll()
	old.await(s.end)
	s.awaitOffloaded(topic)
	s.checkAll()
}

// TestFull_LeaderWithAnotherStore checks that the other nodes take the partition of such a node (rule S30).
func TestFull_LeaderWithAnotherStore(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	other := harness.NewStore(t)
	s := newScene(t, harness.Options{})
	s.write(1000)
	s.awaitOffloaded(topic)
	wrong := s.leader()
	s.Stop(wrong)
	s.Set(wrong, other.Setting())
	s.Restart(wrong)
	s.awaitProblem(finding.WrongStore.Name, tiering.ErrOtherStore.Error())
	_, _ = s.CLI("rebalance", "--leaders") // the node may refuse the leadership
	s.write(1000)
	s.awaitOffloaded(topic)
	s.read(0).await(s.end)
}

// TestFull_KillsDuringOffloads kills the leader before a part, before an index, and right after it (rule S20).
func TestFull_KillsDuringOffloads(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{Threshold: 20})
	tail := s.read(0)
	for round := range 9 {
		leader := s.leader()
		var puts atomic.Int32
		s.store.Fault(func(op buckettest.Op, name string) error {
			writes := op == buckettest.OpPut || op == buckettest.OpPutIfAbsent
			if writes && strings.Contains(name, "/segments/") && int(puts.Add(1)) > round%3 {
				return buckettest.ErrHang
			}
			return nil
		})
		s.write(500)
		s.Eventually(30*time.Second, "the leader waits for the store", func() error {
			if n := int(puts.Load()); n <= round%3 {
				return fmt.Errorf("it has written %d objects", n)
			}
			return nil
		})
		s.Kill(leader)
		s.store.Mend()
		s.Restart(leader)
		s.awaitOffloaded(topic)
	}
	tail.await(s.end)
	s.checkAll()
	s.Must("snapshot", "create", topic, "--upload")
	s.Must("backup", "verify", topic)
}

func (s *scene) leader() (id int) {
	s.t.Helper()
	s.Eventually(30*time.Second, "a node leads", func() (err error) {
		id, _, err = s.Leader(group)
		return err
	})
	return id
}
