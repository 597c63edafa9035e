//go:build integration

package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// TestBackupAtRisk: the cluster is not healthy while its store refuses writes, although no recovery point comes and no
// segment is overdue.
func TestBackupAtRisk(t *testing.T) {
	withTieringSite(t, "local.retention.bytes", "1000000", func(s *tieringSite) {
		var h struct {
			Healthy bool
			Backup  struct{ State string }
		}
		want := func(healthy bool, state string) {
			s.T.Helper()
			s.produce(1)
			time.Sleep(6 * time.Minute)
			testkit.NoErr(s.T, s.c.Get(2, "/v1/health", &h))
			if h.Healthy != healthy || h.Backup.State != state {
				s.T.Errorf("got %+v, want %v and %s", h, healthy, state)
			}
		}
		want(true, "complete")
		s.store.ReadOnly(true)
		want(false, "at_risk")
		if p := s.problem("backup"); p == nil || !strings.Contains(p.Text, "read-only") {
			s.T.Fatalf("the problem is %+v", p)
		}
		golden(s.T, "read-only", s.problem("backup").Text)
		s.store.ReadOnly(false)
		want(true, "complete")
		var storage map[string]any
		testkit.NoErr(s.T, s.c.Get(2, "/v1/topics/t/storage", &storage))
		if storage["stays_local"] == nil {
			s.T.Errorf("no reason why the records stay on the disks: %v", storage)
		}
	})
}

func (s *tieringSite) restart(nodes ...int) {
	for _, node := range nodes {
		s.c.Stop(node)
		s.c.Start(node)
		s.c.AwaitReady()
	}
}

func (s *tieringSite) health(node int) (h api.Health) {
	s.T.Helper()
	testkit.NoErr(s.T, s.c.Get(node, "/v1/health", &h))
	return h
}

// staysShared lets time pass, in which health must not find fault with the store.
func (s *tieringSite) staysShared(d time.Duration) {
	s.T.Helper()
	for range d / (5 * time.Second) {
		time.Sleep(5 * time.Second)
		for _, p := range s.health(1).Problems {
			if p.Kind == finding.ObjectStore.Name {
				s.T.Fatalf("a false alarm: %+v", p)
			}
		}
	}
}

// TestHalfFinishedMove: one node uses a copy of the store, which has all marks and the id. Restarts, new marks and a
// dead node are no such fault.
func TestHalfFinishedMove(t *testing.T) {
	withTieringSite(t, "local.retention.bytes", "1000000", func(s *tieringSite) {
		s.c.SetClusterValue("object_store.upload_interval", time.Minute)
		s.restart(1, 2, 3)
		s.produce(1)
		s.staysShared(7 * time.Minute)
		copied := buckettest.NewMem()
		for _, name := range s.store.Names("") {
			testkit.NoErr(s.T, copied.Put(s.T.Context(), name, s.store.Bytes(name)))
		}
		moved := s.leader()
		s.c.Store = copied
		s.restart(moved)
		time.Sleep(80 * time.Second)
		for range 12 { // the nodes write their marks again meanwhile
			h := s.health(1)
			got := fmt.Sprint(h.Problems)
			named := strings.Contains(got, "different object stores") &&
				strings.Contains(got, fmt.Sprintf("node %d to mem://", moved))
			if !named || h.Healthy || h.Backup != (api.BackupState{State: api.BackupAtRisk}) {
				s.T.Errorf("node %d uses the copy: %+v", moved, h)
				break
			}
			time.Sleep(30 * time.Second)
		}
		rep, err := restore.Restore(s.T.Context(), restore.Options{
			FS: vfs.NewCrashableMem(), Archive: layout.New(s.store), Dir: "/new", Node: 1, DryRun: true,
		})
		testkit.NoErr(s.T, err)
		if text, _ := json.Marshal(rep); !strings.Contains(string(text), `"behind_groups":["t-0"`) {
			s.T.Errorf("the restore does not name the partition of node %d: %s", moved, text)
		}
		s.c.Store = s.store
		s.restart(moved)
		s.staysShared(2 * time.Minute)
		s.c.Stop(3)
		s.staysShared(3 * time.Minute)
	})
}

// TestRestartHidesNoFailure: nodes that have never stored anything do not wait before they report an old backup.
func TestRestartHidesNoFailure(t *testing.T) {
	withTieringSite(t, "local.retention.bytes", "1000000", func(s *tieringSite) {
		s.c.SetClusterValue("object_store.upload_interval", time.Minute)
		s.restart(1, 2, 3)
		time.Sleep(2 * time.Minute)
		s.store.ReadOnly(true)
		restartAll := func() {
			s.c.Stop(1, 2, 3)
			s.c.Start(1, 2, 3)
			s.c.AwaitReady()
			time.Sleep(10 * time.Second)
		}
		restartAll()
		if h := s.health(1); h.Backup.State == api.BackupAtRisk {
			s.T.Errorf("after a short failure: %+v", h)
		}
		time.Sleep(3 * time.Minute)
		restartAll()
		if h := s.health(1); h.Healthy || h.Backup.State != api.BackupAtRisk {
			s.T.Errorf("after a long failure: %+v", h)
		}
		s.store.ReadOnly(false)
		restartAll()
		if h := s.health(1); h.Backup.State == api.BackupAtRisk {
			s.T.Errorf("with an old backup, and a store that works: %+v", h)
		}
	})
}

// TestRefusedRestoreHasAdvice: a store without an id takes no writes, and then a new topic has the old name.
func TestRefusedRestoreHasAdvice(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := &tieringSite{Env: r, store: buckettest.NewMem()}
		s.c = r.ClusterWithStore("a", 1, s.store, nil)
		create := func(records int) {
			s.client = s.c.Client(kgo.DefaultProduceTopic("t"))
			_, err := kadm.NewClient(s.client).CreateTopic(r.T.Context(), 1, 1, nil, "t")
			testkit.NoErr(s.T, err)
			s.produce(records)
		}
		refuses := func(query string) {
			r.T.Helper()
			err := s.c.Post(1, "/v1/topics/t/restore?at=last"+query, nil)
			if err == nil {
				r.T.Fatalf("%q is not refused", query)
			}
			golden(r.T, "restore?at=last"+query, err.Error(),
				testkit.MaskPattern(`(upload|object store mem).* write \S+`, "<write>"))
		}
		create(1)
		_, err := kadm.NewClient(s.client).DeleteTopic(r.T.Context(), "t")
		testkit.NoErr(s.T, err)
		s.store.ReadOnly(true)
		time.Sleep(2 * time.Minute)
		refuses("&dry_run=true")
		refuses("")
		s.store.ReadOnly(false)
		time.Sleep(2 * time.Minute)
		testkit.NoErr(s.T, s.c.Post(1, "/v1/topics/t/restore?at=last&dry_run=true", nil))
		create(3)
		refuses("")
	})
}
