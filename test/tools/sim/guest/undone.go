//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/vfs"
)

const (
	undoneEvery = 6 // seeds with random faults
	// This counter is in the result of every run, so that a sweep notices if it stays 0.
	undoneWithSameEpoch = "undone histories with the offsets and the epoch of their successor"

	// ledger is the topic that both histories write. Its backup is large enough for a snapshot to use it.
	ledger            = "ledger"
	ledgerRecords     = 36
	ledgerRecordBytes = 32 << 10
)

// undone gives a run with random faults an earlier history: before its first step, all disks are put back, but not the
// object store. So the store has a backup whose batches can pass for those of the run. It is nil in other runs.
type undone struct {
	w   *world
	rng *rand.Rand
	// epoch is the leader epoch of the undone records.
	epoch int32
	// acked has the values of the records that count, by offset.
	acked map[int64]string
}

func newUndone(w *world) *undone {
	if w.backfill != nil || w.corruption != nil || !w.has("undone", undoneEvery) {
		return nil
	}
	w.opt.always = append(w.opt.always, "tiers")
	return &undone{w: w, rng: w.rand("undone history"), acked: map[int64]string{}}
}

// faults returns the one that writes the ledger again. Meanwhile a node and the store are away, and they return together.
func (u *undone) faults() []*fault {
	if u == nil {
		return nil
	}
	f := newFault(u.w, u.rng, []string{"undone-backup"})
	f.step, f.node = 0, 1+u.rng.IntN(groupSize)
	size := ledgerRecordBytes
	if u.w.has("other-sizes", 2) { // then the backup ends inside a batch of the peers
		size += 1 + u.rng.IntN(ledgerRecordBytes/4)
	}
	f.script = func() {
		n := u.w.nodes[f.node-1]
		n.hold()
		n.kill(100)
		u.w.tiers.store.setFault("store-down")
		if u.write(f.ctx, "new", size, ledgerRecords) == u.epoch {
			u.w.count(undoneWithSameEpoch, 1)
		}
		u.w.takeCheckpoints(f.ctx, f.span)
		u.w.tiers.mend()
		n.release()
	}
	return []*fault{f}
}

// prepare runs the history that is undone. The topics of the load exist, and have no records yet.
func (u *undone) prepare() bool {
	if u == nil {
		return true
	}
	w, ctx := u.w, context.Background()
	if !w.load.create(ledger, 1, nil) {
		return false
	}
	w.beside(func() { u.write(ctx, "both", 1, 1) })
	if !w.await("the first record is on all nodes", convergence, w.whole) {
		return false
	}

	// Both histories begin with a start from these disks, so their elections tend to give the same terms.
	disks := u.restart(nil)
	if !w.await("the cluster has started again", convergence, w.whole) {
		return false
	}
	kept := u.acked
	u.acked = map[int64]string{}
	w.beside(func() { u.epoch = u.write(ctx, "undone", ledgerRecordBytes, ledgerRecords) })
	if !w.await("the undone history has a backup", convergence, func() (err error) {
		w.beside(func() { err = backUpNow(ctx, w.nodes[0].source(), ledger) })
		return err
	}) {
		return false
	}

	u.acked = kept
	u.restart(disks)
	w.count(disksPutBack, 1)
	return w.await("the cluster has started from its snapshots", convergence, w.ready)
}

// restart kills all nodes, and starts them from the given disks, or else from their own. It returns copies of these.
func (u *undone) restart(disks []*vfs.MemFS) (copied []*vfs.MemFS) {
	w := u.w
	for i, n := range w.nodes {
		n.kill(100)
		if disks != nil {
			n.disk.put(disks[i])
		}
		copied = append(copied, n.disk.files().CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: u.rng}))
	}
	if disks != nil {
		w.forgetHistory()
	}
	for _, n := range w.nodes {
		n.start()
	}
	return copied
}

// write gives the ledger one batch for each record, until ctx ends. It returns the leader epoch of the first one.
func (u *undone) write(ctx context.Context, history string, size, count int) (epoch int32) {
	cl := u.w.client(kgo.DefaultProduceTopic(ledger), kgo.ProducerLinger(0), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for i := 0; i < count && ctx.Err() == nil; i++ {
		value := fmt.Sprintf("%-8s/%4d/", history, i) + strings.Repeat(history[:1], size)
		if r, err := cl.ProduceSync(ctx, kgo.StringRecord(value)).First(); err == nil {
			u.acked[r.Offset] = value
		}
		for _, n := range u.w.nodes {
			if r := n.replicaOf(ledger, 0); i == 0 && r != nil && r.IsLeader() {
				epoch = int32(r.Status().Term)
			}
		}
	}
	return epoch
}

// confirm is 'chronik cluster confirm restored'. Until then, the cluster makes no backups.
func (u *undone) confirm() bool {
	return u == nil || u.w.await("the restore is confirmed", convergence, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		src := u.w.nodes[0].source()
		if !src.Cluster().Unconfirmed && len(u.w.nodes[0].image().Tiers.Ancestors) > 0 {
			return nil
		}
		var err error
		u.w.beside(func() { _, err = src.ConfirmRestored(ctx, true) })
		return fmt.Errorf("the cluster still has the folder of the undone history: %w", err)
	})
}

// end checks that each replica has the acknowledged records, and none that was undone.
func (u *undone) end() {
	if u == nil {
		return
	}
	w := u.w
	found := 0
	for _, r := range w.check.readTopic(ledger) {
		want, isAcked := u.acked[r.Offset]
		if isAcked {
			found++
		}
		if v := string(r.Value); strings.HasPrefix(v, "undone") || (isAcked && v != want) {
			w.fail("no replica takes undone records", "offset %d is %.14s", r.Offset, v)
		}
	}
	if found != len(u.acked) {
		w.fail("nothing acknowledged is lost", "%s has %d of %d records", ledger, found, len(u.acked))
	}
	w.await("digests of "+ledger, convergence, func() error { return w.check.digest(ledger, 0) })
}

// forgetHistory gives the world checks that know nothing of the time before the disks were put back.
func (w *world) forgetHistory() {
	old := w.backfills
	w.check, w.backfills, w.witnesses = newChecker(w), newBackfills(w), newWitnesses(w)
	w.backfills.on = old.on // the nodes keep their settings
	clear(w.tiers.found)
}

// hasOtherHistory reports whether the store may have the folders of several histories.
func (w *world) hasOtherHistory() bool {
	return w.histories != nil || w.undone != nil
}
