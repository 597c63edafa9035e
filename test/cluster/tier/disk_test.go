package tier

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// onDisk returns the bytes of a node's segment files.
func (s *scene) onDisk(id int) (n int64) {
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(s.Node(id).Dir, "replicas", "*", "*", "*.seg"))) {
		if info, err := os.Stat(name); err == nil { // the node may have removed it
			n += info.Size()
		}
	}
	return n
}

// wipe empties the disk of a node, which must receive only the local part.
func (s *scene) wipe(id int) {
	s.t.Helper()
	s.must("snapshot", "create", topic)
	s.Kill(id)
	s.Wipe(id)
	s.Restart(id)
	s.Eventually(30*time.Second, "the node has caught up", func() error {
		r, err := s.Replica(id, group)
		if err == nil && r.HighWatermark != int64(s.end) {
			err = fmt.Errorf("it is at %d of %d", r.HighWatermark, s.end)
		}
		return err
	})
	if n := s.onDisk(id); n > localBytes {
		s.t.Errorf("node %d has received %d bytes of segments, and the topic has %d", id, n, s.end*recordBytes)
	}
}

// deleteRecords moves the log start.
func (s *scene) deleteRecords(to int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, to, -1)
	deleted, err := kadm.NewClient(s.cl).DeleteRecords(s.t.Context(), offsets)
	testkit.NoErr(s.t, errors.Join(err, deleted.Error()))
}

// TestNightlyFullDisk fills the disk of a follower while the store is down, so that it applies nothing. When the store
// is back, the follower frees the offloaded files and catches up without more space (rule S29).
func TestNightlyFullDisk(t *testing.T) {
	harness.Nightly(t)
	t.Parallel()
	s := newScene(t, harness.Options{
		Threshold: 300, DiskBytes: 256 << 20, Set: []string{"raftlog.file_bytes=2MiB", "raftlog.max_bytes=32MiB"},
	})
	s.must("topic", "alter", topic, "--config", "segment.bytes=4000000")
	s.store.Down(true)
	s.write(60_000)
	full := s.leader()%3 + 1
	state := func() string {
		var rs api.Replicas
		if err := s.Get(full, "/v1/replicas", &rs); err != nil || rs.Disk == nil {
			t.Fatalf("node %d reports no disk: %v", full, err)
		}
		return rs.Disk.State
	}
	for range 20 { // the node frees its ballast and files of its raftlog
		s.FillDisk(full, 0)
		s.write(500)
		<-time.After(500 * time.Millisecond)
	}
	if r, err := s.Replica(full, group); err != nil || r.HighWatermark == int64(s.end) || state() != api.DiskFull {
		t.Fatalf("this proves nothing: the disk is %s, and the replica at %d: %v", state(), r.HighWatermark, err)
	}
	s.store.Mend()
	s.Eventually(90*time.Second, "the node has room and has caught up", func() error {
		r, err := s.Replica(full, group)
		if err == nil && (state() == api.DiskFull || r.HighWatermark != int64(s.end)) {
			err = fmt.Errorf("the disk is %s, and the replica at %d of %d", state(), r.HighWatermark, s.end)
		}
		return err
	})
	s.checkAll()
}
