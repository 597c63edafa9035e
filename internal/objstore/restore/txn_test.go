//go:build integration

package restore

import (
	"context"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftlog"
)

// TestRecoverTransactions: a cluster from a survivor's disk, and one from the object store, keep committed transactions
// and abort open ones. No producer id of the old cluster continues (correctness rule T20).
func TestRecoverTransactions(t *testing.T) {
	t.Run("survivor", func(t *testing.T) {
		recoverTransactions(t, func(t *testing.T, crashed *vfs.MemFS) (*vfs.MemFS, *Report) {
			return crashed, must(Recover(t.Context(), RecoverOptions{FS: crashed, Dir: testDir}))
		})
	})
	t.Run("object store", func(t *testing.T) {
		recoverTransactions(t, func(t *testing.T, crashed *vfs.MemFS) (*vfs.MemFS, *Report) {
			for done := false; !done; done = hasCheckpoints(t, crashed) {
				cl, stop := node(t, crashed)
				noErr(t, cl.Ping(t.Context()))
				stop() // the replicas that it has opened by now have checkpoints as new as the log
			}
			b := buckettest.NewMem()
			upload(t, crashed, b, everything)
			disk := vfs.NewCrashableMem()
			return disk, must(restore(t, disk, b, false))
		})
	})
}

// hasCheckpoints reports whether each replica has a checkpoint.
func hasCheckpoints(t *testing.T, disk vfs.FS) bool {
	t.Helper()
	replicas := path.Join(testDir, "replicas")
	log := must(raftlog.OpenReadOnly(raftlog.Options{
		FS: disk, Dir: path.Join(testDir, "raftlog"), DirectoryID: identityOf(t, disk).DirectoryID, MaxBytes: 1 << 40,
	}))
	created, names := len(log.Creations()), must(vfs.List(disk, replicas))
	noErr(t, log.Close())
	if len(names) < created { // a new replica may have no directory yet
		return false
	}

	for _, name := range names {
		gens := must(checkpoint.Generations(disk, path.Join(replicas, name)))
		if len(gens) == 0 {
			return false
		}
		if _, err := disk.Stat(path.Join(gens[len(gens)-1].Dir, "checkpoint")); err != nil {
			return false
		}
	}
	return true
}

// recoverTransactions makes a cluster with transactions, cuts its power, and checks the cluster that renew makes of its
// disk.
func recoverTransactions(t *testing.T, renew func(*testing.T, *vfs.MemFS) (*vfs.MemFS, *Report)) {
	disk := vfs.NewCrashableMem()
	cl, stop := node(t, disk)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "orders"))
	producer := func(cl *kgo.Client) *kgo.Client {
		return must(kgo.NewClient(kgo.SeedBrokers(kadmSeed(cl)), kgo.DefaultProduceTopic("orders"),
			kgo.TransactionalID("t")))
	}
	write := func(p *kgo.Client, value string) {
		noErr(t, p.BeginTransaction())
		noErr(t, p.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}
	p := producer(cl)
	write(p, "committed")
	noErr(t, p.EndTransaction(ctx, kgo.TryCommit))
	write(p, "open")
	before, _, err := p.ProducerID(ctx)
	noErr(t, err)
	crashed := disk.CrashClone(vfs.CrashCloneCfg{})
	p.Close()
	stop()

	disk, rep := renew(t, crashed)
	if rep.Count(Kept) != len(rep.RaftGroups) {
		t.Fatalf("%+v", rep)
	}
	cl, stop = node(t, disk)
	defer stop()
	p = producer(cl)
	defer p.Close()
	write(p, "new")
	noErr(t, p.EndTransaction(ctx, kgo.TryCommit))
	if after, _, err := p.ProducerID(ctx); err != nil || after == before {
		t.Errorf("producer id %d, then %d: %v", before, after, err)
	}
	reader := must(kgo.NewClient(kgo.SeedBrokers(kadmSeed(cl)), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	defer reader.Close()
	var got []string
	for !slices.Contains(got, "new") {
		fs := reader.PollFetches(ctx)
		noErr(t, fs.Err())
		fs.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, []string{"committed", "new"}) {
		t.Errorf("read %q", got)
	}
}
