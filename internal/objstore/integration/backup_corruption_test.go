//go:build integration

package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// group returns the Raft group of orders-0.
func (s *backupSite) group() ident.RaftGroupID {
	topics := testnode.Broker(s.Cluster, s.Running()[0]).Source().Cluster().Topics
	return ident.RaftGroupID(topics[0].Partitions[0].RaftGroupID)
}

// backUp is 'chronik backup now'.
func (s *backupSite) backUp() (err error) {
	var got api.TakenCheckpoints
	testkit.NoErr(s.t, s.Post(s.Running()[0], "/v1/snapshots?upload=true&nodes=all", &got))
	for _, row := range got.Checkpoints {
		if row.Error != "" {
			err = errors.New(row.Error)
		}
	}
	return err
}

// flipOnDisk changes a bit in the first segment of each partition below dir.
func (s *backupSite) flipOnDisk(node int, dir string, at int64) {
	disk := s.Disk(node)
	for _, name := range testkit.Must(vfs.List(disk, dir)) {
		file := path.Join(dir, name)
		if testkit.Must(disk.Stat(file)).IsDir() {
			s.flipOnDisk(node, file, at)
		} else if name == segment.FileName(0) {
			f, b := testkit.Must(disk.OpenReadWrite(file)), []byte{0}
			testkit.Must(f.ReadAt(b, at))
			testkit.Must(f.WriteAt([]byte{b[0] ^ 1}, at))
			testkit.NoErr(s.t, errors.Join(f.Sync(), f.Close()))
		}
	}
}

func (s *backupSite) newest() *layout.Manifest {
	return testkit.Must(s.folder().Newest(s.t.Context(), s.group(), nil))
}

// stored returns the first segment of a backup, after a check of its hashes and CRCs.
func (s *backupSite) stored(m *layout.Manifest) []byte {
	s.t.Helper()
	all, err := io.ReadAll(testkit.Must(s.folder().Open(s.t.Context(), m, segment.FileName(0))))
	for rest, n := all, 0; err == nil && len(rest) > 0; rest = rest[n:] {
		_, n, err = record.ParseBatch(rest)
	}
	testkit.NoErr(s.t, err)
	return all
}

// firstObject returns the name of the object with the first records of the newest backup.
func (s *backupSite) firstObject() string {
	m := s.newest()
	return fmt.Sprintf("%s/groups/%d/objects/%s", m.Cluster, m.RaftGroup, m.Objects[m.Files[1].Extents[0].Object].Sum)
}

// isBackup returns an error unless the backup has this state, and the health has the text.
// goldenProblem compares the text of the problem of a kind with the golden file.
func (s *backupSite) goldenProblem(kind string) {
	s.t.Helper()
	var h api.Health
	testkit.NoErr(s.t, s.Get(s.Running()[0], "/v1/health", &h))
	i := slices.IndexFunc(h.Problems, func(p api.Problem) bool { return p.Kind == kind })
	if i < 0 {
		s.t.Fatalf("no problem is of the kind %s: %v", kind, h.Problems)
	}
	golden(s.t, kind, h.Problems[i].Text, testkit.MaskPattern(`0 to \d+`, "0 to <n>"))
}

func (s *backupSite) isBackup(state, text string) error {
	var h api.Health
	err := s.Get(s.Running()[0], "/v1/health", &h)
	if err == nil && (h.Backup.State != state || !strings.Contains(fmt.Sprint(h.Problems), text)) {
		return fmt.Errorf("the backup is %s, want %s and %q: %v", h.Backup.State, state, text, h.Problems)
	}
	return err
}

func (s *backupSite) awaitBackup(state, text string) {
	s.t.Helper()
	for range 60 {
		time.Sleep(5 * time.Second)
		if s.isBackup(state, text) == nil {
			return
		}
	}
	s.t.Fatal(s.isBackup(state, text))
}

func (s *backupSite) failDrill() {
	for _, id := range s.Running() {
		testkit.NoErr(s.t, s.Post(id, "/v1/backup/drills?problem=corruption", nil))
	}
}

// Rule D1: the next leader has a wrong bit in records that the store has.
func TestCorruptLeaderKeepsTheBackup(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 3, 1, nil, nil)
		for range 3 {
			s.produce(500_000)
		}
		testkit.NoErr(r.T, s.backUp())
		good, leader := s.stored(s.newest()), testkit.Must(s.Leader("orders", 0))
		s.store.ReadOnly(true) // until it is known who leads next
		s.Stop(leader)
		s.produce(10)
		s.flipOnDisk(testkit.Must(s.Leader("orders", 0)), "/data", 700_000)
		s.store.ReadOnly(false)
		_ = s.backUp() // it fails if it meets the corruption
		s.stored(s.newest())
		s.Start(leader)
		s.AwaitReady()
		sleepUntil(10)
		s.awaitBackup(api.BackupComplete, finding.DiskCorruption.Name)
		if m := s.newest(); m.NextOffset != 4 || !bytes.HasPrefix(s.stored(m), good) {
			r.T.Errorf("the backup has other records, up to offset %d", m.NextOffset)
		}
	})
}

// Rule D1: no part of a corrupt batch reaches the store, and the status names the cause.
func TestCorruptionBlocksTheUpload(t *testing.T) {
	for name, at := range map[string]int64{"offset": 7, "epoch": 15, "record across two chunks": 1<<20 + 9} {
		t.Run(name, func(t *testing.T) {
			inproc.Run(t, testnode.Start, func(r *inproc.Env) {
				s := newBackupSite(r, 1, 1, nil, nil)
				s.produce(600_000)
				s.produce(600_000)
				s.flipOnDisk(1, "/data", at)
				if err := s.backUp(); err == nil {
					r.T.Error("the corruption is uploaded")
				}
				testkit.NoErr(r.T, s.isBackup(api.BackupAtRisk, ""))
				s.goldenProblem(finding.Backup.Name)
			})
		})
	}
}

// The corruption is known before the first upload has been tried.
func TestCorruptionIsNoPendingUpload(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 1, 1, nil, nil)
		s.produce(1000)
		testkit.NoErr(r.T, s.isBackup(api.BackupPending, ""))
		s.flipOnDisk(1, "/data", 500)
		testkit.WantErr(r.T, testnode.Broker(s.Cluster, 1).Partition(s.group()).Scrub(r.T.Context(), nil),
			segment.ErrCorrupt)
		time.Sleep(5 * time.Second)
		testkit.NoErr(r.T, s.isBackup(api.BackupAtRisk, ""))
	})
}

// Rules D2 and D4: all nodes crash before the repair, and the leader does not come back.
func TestFailedDrillIsRepaired(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 3, 1, nil, nil)
		s.produce(1000)
		sleepUntil(5)
		s.store.Flip(s.firstObject(), 500)
		s.produce(1000)
		s.failDrill()
		testkit.NoErr(r.T, s.isBackup(api.BackupAtRisk, "drill"))
		leader := testkit.Must(s.Leader("orders", 0))
		s.Crash(1, 2, 3)
		s.Start(leader%3+1, (leader+1)%3+1)
		s.AwaitReady()
		var metrics string
		testkit.NoErr(r.T, s.Get(s.Running()[0], "/metrics", &metrics))
		if !strings.Contains(metrics, "\nchronik_archive_at_risk 1\n") {
			r.T.Error("the metric does not show the risk")
		}
		s.awaitBackup(api.BackupComplete, finding.BackupRepaired.Name)
		s.wantRecoveryPoint(2)
	})
}

// A drill on a machine without the store has read nothing. The nodes cannot tell that from a store that was emptied.
func TestDrillThatReadNothing(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 1, 1, nil, nil)
		s.produce(1000)
		testkit.NoErr(r.T, s.backUp())
		testkit.NoErr(r.T, s.Post(1, "/v1/backup/drills?problem=the+store+contains+no+backups", nil))
		var h api.Health
		testkit.NoErr(r.T, s.Get(1, "/v1/health", &h))
		if h.Backup.State != api.BackupAtRisk || len(h.Problems) != 1 {
			r.T.Fatalf("%+v", h)
		}
		golden(r.T, "problem", h.Problems[0].Text+"\n"+h.Problems[0].Advice)

		testkit.NoErr(r.T, s.Post(1, "/v1/backup/drills?restore_ms=1", nil))
		testkit.NoErr(r.T, s.isBackup(api.BackupComplete, ""))
	})
}

// Rule D3, for a partition that has not changed.
func TestUploadOnRequestRepairs(t *testing.T) {
	for name, spoil := range map[string]func(*backupSite){
		"object": func(s *backupSite) { s.store.Flip(s.firstObject(), 500) },
		"manifest": func(s *backupSite) {
			s.store.Flip(testkit.Must(s.folder().Backups(s.t.Context(), s.group()))[0].Object, 50)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inproc.Run(t, testnode.Start, func(r *inproc.Env) {
				s := newBackupSite(r, 1, 1, nil, nil)
				s.produce(1000)
				testkit.NoErr(r.T, s.backUp())
				spoil(s)
				s.failDrill()
				testkit.NoErr(r.T, s.backUp())
				s.stored(s.newest())
				s.awaitBackup(api.BackupComplete, finding.BackupDrill.Name)
				s.goldenProblem(finding.BackupDrill.Name)
			})
		})
	}
}

// Rule D4: no node has the bytes of a remote segment, so the risk lasts until they are back.
func TestCorruptRemoteSegmentStaysAtRisk(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 1, 1, nil, map[string]*string{
			"remote.storage.enable": new("true"), "segment.bytes": new("1500"), "local.retention.bytes": new("1"),
		})
		for range 4 {
			time.Sleep(5 * time.Second)
			s.produce(1000)
		}
		sleepUntil(30)
		part := s.store.Names(fmt.Sprintf("%s/groups/%d/segments/", s.folder().ID(), s.group()))[0]
		s.store.Flip(part, 500)
		s.failDrill()
		sleepUntil(30)
		testkit.NoErr(r.T, s.isBackup(api.BackupAtRisk, ""))
		s.goldenProblem(finding.Backup.Name)
		s.store.Flip(part, 500)
		s.awaitBackup(api.BackupComplete, "")
	})
}
