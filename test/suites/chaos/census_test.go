//go:build long

package chaos

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/check"
)

// census counts the copies of the acknowledged records of some loads in the nodes' segment files.
type census struct {
	loads []*load
	// last has the result of the previous count, by Raft group.
	last map[string][3]holding
}

// holding is what one replica has on its disk.
type holding struct {
	replica uint64
	// marked: the metadata says that it is incomplete.
	marked bool
	// has tells for each acknowledged offset whether an intact batch covers it.
	has []bool
}

func newCensus(loads ...*load) *census { return &census{loads, map[string][3]holding{}} }

// take waits until all nodes have applied the records that are acknowledged now, and judges their copies. It returns
// the number of these records.
func (c *census) take(e *env, after string, least int) (records int) {
	e.t.Helper()
	for _, l := range c.loads {
		acked, _ := l.positions()
		for p, n := range acked {
			var now [3]holding
			for i := range now {
				e.c.Eventually(40*time.Second, "a replica follows after "+after, func() (err error) {
					now[i], err = l.holdingOf(i+1, p, n)
					return err
				})
			}
			if err := judgeCopies(c.last[l.name(p)], now, least); err != nil {
				l.violate(check.Violation{
					Kind: check.Lost, Place: l.name(p), What: fmt.Sprintf("after %s: %v", after, err),
				})
			}
			c.last[l.name(p)] = now
			records += n
		}
	}
	return records
}

// judgeCopies returns an error for the first record that lacks a copy which it must have.
func judgeCopies(before, now [3]holding, least int) error {
	for offset := range now[0].has {
		copies := 0
		for i, h := range now {
			was := before[i]
			switch {
			case h.has[offset]:
				copies++
			case !h.marked: // rule V2
				return fmt.Errorf("node %d lacks offset %d, and is not marked as incomplete", i+1, offset)
			case was.replica != h.replica:
			case offset >= len(was.has):
				return fmt.Errorf("node %d lacks offset %d, which was acknowledged while it voted", i+1, offset)
			case was.has[offset]: // rule V5
				return fmt.Errorf("node %d has lost offset %d", i+1, offset)
			}
		}
		if copies < least {
			return fmt.Errorf("offset %d has %d copies, and %d nodes have kept their disks", offset, copies, least)
		}
	}
	return nil
}

// holdingOf reads the first n records of partition p from the disk of a node. It fails unless the replica is a voter,
// has applied them, and keeps its generation meanwhile.
func (l *load) holdingOf(id, p, n int) (h holding, _ error) {
	var cluster api.Cluster
	err1 := l.c.Get(id, "/v1/cluster", &cluster)
	r, err2 := l.c.Replica(id, l.name(p))
	if err := errors.Join(err1, err2); err != nil {
		return h, err
	}
	topic := cluster.Topic(l.o.topic)
	if topic == nil || r.State != "running" || r.HighWatermark < int64(n) {
		return h, fmt.Errorf("node %d: %s is %s at offset %d of %d", id, l.name(p), r.State, r.HighWatermark, n)
	}
	all := topic.Partitions[p].Replicas
	i := slices.IndexFunc(all, func(m api.PartitionReplica) bool { return m.ReplicaID == r.ReplicaID && !m.Joining })
	if i < 0 {
		return h, fmt.Errorf("node %d: replica %d of %s is no voter: %+v", id, r.ReplicaID, l.name(p), all)
	}

	h = holding{replica: r.ReplicaID, marked: all[i].Incomplete, has: make([]bool, n)}
	pattern := filepath.Join(l.c.Node(id).Dir, "replicas", fmt.Sprint("*.", r.ReplicaID), "g*[0-9]", "*.seg")
	for _, name := range testkit.Must(filepath.Glob(pattern)) {
		b, err := os.ReadFile(name)
		if !errors.Is(err, fs.ErrNotExist) { // an old generation may go
			testkit.NoErr(l.t, err)
		}
		noteBatches(b, h.has)
	}

	later, err := l.c.Replica(id, l.name(p))
	if err == nil && (later.State != r.State || later.SnapshotsInstalled != r.SnapshotsInstalled) {
		err = fmt.Errorf("node %d: %s gets a snapshot", id, l.name(p))
	}
	return h, err
}

// noteBatches sets has for the offsets of the intact batches at the beginning of a segment file.
func noteBatches(file []byte, has []bool) {
	for {
		b, size, err := record.ParseBatch(file)
		if err != nil {
			return
		}
		for offset := b.BaseOffset(); offset < min(b.NextOffset(), int64(len(has))); offset++ {
			has[offset] = true
		}
		file = file[size:]
	}
}

// TestCopiesAreJudged has a replica as its id, a star if it is marked, and a digit for each offset.
func TestCopiesAreJudged(t *testing.T) {
	parse := func(text string) (all [3]holding) {
		for i, field := range strings.Fields(text) {
			name, digits, _ := strings.Cut(field, ":")
			all[i] = holding{replica: uint64(name[0]), marked: strings.HasSuffix(name, "*")}
			for _, d := range digits {
				all[i].has = append(all[i].has, d == '1')
			}
		}
		return all
	}
	for _, c := range []struct{ before, now, want string }{
		{"a:11 b:11 c:11", "a:111 b:111 d*:001", ""},
		{"a:11 b:11 d*:01", "a:111 b:111 d*:011", ""},
		{"a:11 b:11 c:11", "a:111 b:111 d:001", "node 3 lacks offset 0, and is not marked"},
		{"a:11 b:11 d*:01", "a:111 b:111 d*:001", "node 3 has lost offset 1"},
		{"a:11 b:11 d*:01", "a:111 b:111 d*:010", "acknowledged while it voted"},
		{"a:11 b:11 c:11", "a:111 e*:011 d*:001", "offset 0 has 1 copies"},
	} {
		err := judgeCopies(parse(c.before), parse(c.now), 2)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s after %s: %v, want %q", c.now, c.before, err, c.want)
		}
	}
}
