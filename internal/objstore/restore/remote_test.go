//go:build integration

package restore_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/restore"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/test/lib/harness/inproc"
)

// fill makes a tiered topic with remote segments, and returns its records.
func (s *site) fill(topic string) (values []string) {
	s.create(topic, "remote.storage.enable", "true", "segment.bytes", "8192", "local.retention.bytes", "1")
	time.Sleep(time.Second) // the settings reach the partition
	for _, c := range "abcdef" {
		values = append(values, strings.Repeat(string(c), 5000))
	}
	s.produce(s.cl, topic, values...)
	time.Sleep(10 * time.Second)
	return values
}

// imageOn reads the metadata of a new cluster whose node has not started yet.
func imageOn(disk vfs.FS) *metadata.Image {
	for _, name := range testkit.Must(vfs.List(disk, inproc.DataDir+"/replicas")) {
		if strings.HasPrefix(name, "meta") {
			_, blob, err := checkpoint.Read(disk, salvage.Dir(inproc.DataDir+"/replicas/"+name))
			return testkit.Must(metadata.ReadImage(bytes.NewReader(testkit.Must(blob, err))))
		}
	}
	return nil
}

// A new cluster has ancestors only if it needs them, and reads the remote segments of the old one.
func TestRestoreOfRemoteSegments(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("plain")
		plain := s.minute()
		values := s.fill("orders")
		at := s.minute()
		s.lose()
		tiers := func(o restore.Options) metadata.Tiers {
			o.FS = vfs.NewCrashableMem()
			testkit.Must(s.try(o))
			return imageOn(o.FS).Tiers
		}
		if got := tiers(restore.Options{At: plain}); len(got.Ancestors) > 0 {
			s.t.Errorf("before the tiered topic: %+v", got)
		}
		got := tiers(restore.Options{At: at})
		if got.StoreID == "" || !slices.Equal(got.Ancestors, []string{s.old.ID()}) {
			s.t.Errorf("with the tiered topic: %+v", got)
		}
		s.loseAfter("__meta", plain) // only the partition shows that there are remote segments
		rep := s.replace(restore.Options{})
		s.mentions(rep.Notes, s.old.ID())
		s.says("notes", rep.Notes)
		s.reads("orders", values...)
	})
}

// Until a restored cluster has copied the remote segments, its successors need the folders of both.
func TestRecoverOfRemoteSegments(t *testing.T) {
	withSite(t, func(s *site) {
		values := s.fill("orders")
		s.minute()
		s.lose()
		restored := testkit.Must(s.try(restore.Options{FS: s.Disk(1)}))
		rep := testkit.Must(restore.Recover(s.ctx, restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir}))
		got := imageOn(s.Disk(1)).Tiers
		if got.StoreID == "" || !slices.Equal(got.Ancestors, []string{restored.NewCluster, s.old.ID()}) {
			s.t.Errorf("%+v", got)
		}
		if g := rowOf(s.t, rep, "orders-0"); g.RemoteSegments != 5 || len(g.Notes) > 0 {
			s.t.Errorf("%+v", g)
		}
		s.Start(1)
		s.AwaitReady()
		s.reads("orders", values...)
	})
}

func TestRestoreReportsMissingRemoteSegments(t *testing.T) {
	withSite(t, func(s *site) {
		s.fill("orders")
		s.minute()
		s.lose()
		objects := slices.DeleteFunc(s.store.Names(""), func(n string) bool {
			return !strings.Contains(n, "/segments/")
		})
		s.store.Lose(objects[2]) // the part of the second segment
		s.store.Lose(objects[5]) // the index of the third
		s.store.Cut(objects[6], 9)
		for _, dry := range []bool{true, false} {
			g := rowOf(s.t, testkit.Must(s.try(restore.Options{DryRun: dry})), "orders-0")
			if g.RemoteSegments != 5 || g.MissingSegments != 3 {
				s.t.Errorf("dry %v: %+v", dry, g)
			}
			s.says("notes", g.Notes)
		}
	})
}
