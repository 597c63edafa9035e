//go:build integration

package integration

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// deleteAt asks a node to delete the topic.
func (s *backupSite) deleteAt(node int) error {
	req := &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"orders"}, TimeoutMillis: 20_000}
	resp, err := s.Request(node, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
}

// slowObjects delays the upload of each object.
func (s *backupSite) slowObjects(d time.Duration) {
	s.store.Fault(func(op buckettest.Op, name string) error {
		if op == buckettest.OpPut && strings.Contains(name, "/objects/") {
			time.Sleep(d)
		}
		return nil
	})
}

// keepProducing writes until stop is called, which returns the offset after the last acknowledged record.
func (s *backupSite) keepProducing() (stop func() int64) {
	ctx, cancel := context.WithCancel(s.t.Context())
	client := s.Client(kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(50*time.Millisecond))
	var running sync.WaitGroup
	var end int64
	running.Go(func() {
		for task.Sleep(ctx, 25*time.Millisecond) {
			if r, err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).First(); err == nil {
				end = r.Offset + 1
			}
		}
	})
	return func() int64 {
		cancel()
		running.Wait()
		return end
	}
}

// Rule D5.
func TestDeletionKeepsAcknowledgedRecords(t *testing.T) {
	for _, fault := range []string{"none", "the leader dies", "the leader hangs", "the asked node dies"} {
		t.Run(fault, func(t *testing.T) {
			inproc.Run(t, testnode.Start, func(r *inproc.Env) {
				s := newBackupSite(r, 3, 1, nil, nil)
				sleepUntil(5)
				group, leader := s.group(), testkit.Must(s.Leader("orders", 0))
				asked, stop := leader%3+1, s.keepProducing()
				time.Sleep(time.Second)
				s.slowObjects(300 * time.Millisecond)
				deleted := make(chan error, 1)
				go func() { deleted <- s.deleteAt(asked) }()
				time.Sleep(100 * time.Millisecond)
				switch fault {
				case "the leader dies":
					s.Crash(leader)
				case "the leader hangs":
					for _, id := range s.Running() {
						r.Net.Hang(s.Host(leader), s.RaftAddr(id))
						r.Net.Hang(s.Host(id), s.RaftAddr(leader))
					}
				case "the asked node dies":
					s.Crash(asked)
					r.T.Logf("the first deletion: %v", <-deleted)
					deleted <- s.deleteAt(leader)
				}
				testkit.NoErr(r.T, <-deleted)
				end := stop()
				if m := testkit.Must(s.folder().Newest(r.T.Context(), group, nil)); end == 0 || m.NextOffset < end {
					r.T.Errorf("the backup has %d of %d acknowledged records", m.NextOffset, end)
				}
			})
		})
	}
}

func TestAbandonedDeletionOpensTheTopic(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 3, 1, nil, nil)
		s.produce(10)
		s.slowObjects(time.Second)
		deleted := make(chan error, 1)
		go func() { deleted <- s.deleteAt(1) }()
		time.Sleep(500 * time.Millisecond)
		s.Crash(1)
		if <-deleted == nil {
			r.T.Fatal("the deletion was faster than the crash")
		}
		stop := s.keepProducing()
		time.Sleep(40 * time.Second)
		if stop() == 0 {
			r.T.Error("the topic takes no records")
		}
	})
}

// Rule D5: the store works, but the last records need longer than the request may take.
func TestDeletionWaitsForALargeUpload(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 1, 1, nil, nil)
		s.produce(10)
		sleepUntil(5)
		group := s.group()
		s.store.Fault(func(op buckettest.Op, name string) error {
			if op == buckettest.OpPut && strings.Contains(name, fmt.Sprintf("/groups/%d/objects/", group)) {
				time.Sleep(7 * time.Second)
			}
			return nil
		})
		for range 20 {
			s.produce(900_000)
		}
		testkit.WantErr(r.T, s.deleteAt(1), kerr.RequestTimedOut)
		began := time.Now()
		s.produce(10)
		if took := time.Since(began); took > 10*time.Second {
			r.T.Errorf("the topic was closed for another %v", took)
		}
		time.Sleep(25 * time.Second)
		testkit.NoErr(r.T, s.deleteAt(1))
		if m := testkit.Must(s.folder().Newest(r.T.Context(), group, nil)); m.NextOffset != 22 {
			r.T.Errorf("the backup has %d records", m.NextOffset)
		}
	})
}

// The store takes backups, but refuses the objects of one job. Later it fails as a whole, and then it is repaired.
func TestFailuresAfterADeletionAreInHealth(t *testing.T) {
	for job, refused := range map[string]string{"note-deleted-topics": "/deletion", "remove-deleted-topics": "/deleted/"} {
		inproc.Run(t, testnode.Start, func(r *inproc.Env) {
			s := newBackupSite(r, 1, 1, nil, nil)
			refuse := func(part string) {
				s.store.Fault(func(_ buckettest.Op, name string) error {
					if strings.Contains(name, part) {
						return syscall.EACCES
					}
					return nil
				})
			}
			refuse(refused)
			s.produce(10)
			testkit.NoErr(r.T, s.deleteAt(1))
			s.awaitBackup(api.BackupComplete, job)
			refuse("")
			s.awaitBackup(api.BackupAtRisk, "")
			if s.isBackup(api.BackupAtRisk, job) == nil {
				r.T.Errorf("%s is reported beside the store", job)
			}
			s.store.Fault(nil)
			time.Sleep(5 * time.Minute)
			s.awaitBackup(api.BackupComplete, "")
			if s.isBackup(api.BackupComplete, job) == nil {
				r.T.Errorf("%s is still reported", job)
			}
		})
	}
}
