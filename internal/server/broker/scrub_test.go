package broker

import (
	"errors"
	"path"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/segment"
)

// TestScrubFindsDamage: a flipped bit in a record that no client reads has the replica replaced.
func TestScrubFindsDamage(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	for i := 1; i <= 3; i++ {
		c.cfg[i].Node.ScrubInterval = time.Second
	}
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 10)
	c.records(2, 10)
	s := c.b[2].session()
	group := s.meta.Image().TopicPartition("t", 0).RaftGroup
	damaged := s.host.Replica(group).ID()
	flipLastByte(t, c.fs[2], s.replicasDir())
	eventually(t, "another replica", func() error {
		if s.served.partitions.Get(group) == nil || s.served.partitions.OfReplica(group, damaged) != nil {
			return errors.New("not yet")
		}
		return nil
	})
	c.records(2, 10)
	if _, err := s.served.partitions.Get(group).Digest(-1, -1); err != nil {
		t.Error(err)
	}
	if found := damageOf(t, c.b[2]); found["scrub"] != 1 || len(found) != 6 || found["read"] != 0 {
		t.Errorf("counted damage: %v", found)
	}
	if text := (view{c.b[2]}).Replicas().Damage; !strings.HasPrefix(text, "once since its start, last at ") ||
		!strings.Contains(text, " in t-0: ") {
		t.Errorf("the state of the node has %q", text)
	}
	if found := damageOf(t, c.b[1]); len(found) != 6 || found["scrub"] != 0 || (view{c.b[1]}).Replicas().Damage != "" {
		t.Errorf("another node counted damage: %v", found)
	}
}

// damageOf returns the metric chronik_broker_damage_total of a node by kind.
func damageOf(t *testing.T, b *Broker) map[string]float64 {
	t.Helper()
	families, err := b.reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]float64{}
	for _, f := range families {
		if f.GetName() != "chronik_broker_damage_total" {
			continue
		}
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if l.GetName() == "kind" {
					found[l.GetValue()] = m.GetCounter().GetValue()
				}
			}
		}
	}
	return found
}

// flipLastByte changes the last byte of the only segment below dir.
func flipLastByte(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	names, err := vfs.List(fs, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		full := path.Join(dir, name)
		if st, err := fs.Stat(full); err == nil && st.IsDir() {
			flipLastByte(t, fs, full)
		}
		if name != segment.FileName(0) {
			continue
		}
		f, err := fs.OpenReadWrite(full, vfs.CategorySegment)
		if err != nil {
			t.Fatal(err)
		}
		st, err := f.Stat()
		b := make([]byte, 1)
		if err == nil {
			_, err = f.ReadAt(b, st.Size()-1)
		}
		b[0] ^= 1
		if err == nil {
			_, err = f.WriteAt(b, st.Size()-1)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
