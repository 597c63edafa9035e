//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/broker"
)

// This file checks that a backup which is called complete restores the history of the cluster that says so.

const (
	ownHistory    = "a complete backup restores the history of its cluster"
	chosenHistory = "a restore without options chooses the running history"
)

// history is what one of the clusters with the same id has acknowledged.
type history struct {
	name  string
	nodes func() []*broker.Source
	// isOriginal is set for the cluster of the load. Others have valueAt, which returns their acknowledged records.
	isOriginal bool
	valueAt    func(recordPosition) (string, bool)

	// marks has the progress, the oldest first. grown has the time of each partition's last one.
	marks []progressMark
	grown [partitions]time.Time
}

// progressMark has the offsets after the last records that were acknowledged at a time.
type progressMark struct {
	at   time.Time
	ends [partitions]int64
}

func (h *history) note(ends [partitions]int64) {
	before := h.endsAt(time.Now())
	if ends == before {
		return
	}
	for p := range ends {
		if ends[p] > before[p] {
			h.grown[p] = time.Now()
		}
	}
	h.marks = append(h.marks, progressMark{time.Now(), ends})
}

func (h *history) endsAt(t time.Time) (ends [partitions]int64) {
	for _, m := range slices.Backward(h.marks) {
		if !m.at.After(t) {
			return m.ends
		}
	}
	return ends
}

// sources returns the running nodes.
func (w *world) sources() (all []*broker.Source) {
	for _, n := range w.nodes {
		if src := n.source(); src != nil {
			all = append(all, src)
		}
	}
	return all
}

// anyNode returns a random running node of a cluster, or nil.
func (h *histories) anyNode(of *history) *broker.Source {
	if all := of.nodes(); len(all) > 0 {
		return all[h.rng.IntN(len(all))]
	}
	return nil
}

// backUp is 'chronik backup now'. The steps go on meanwhile.
func (h *histories) backUp(of *history) error {
	src := h.anyNode(of)
	if src == nil {
		return errors.New("no node runs")
	}

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	var err error
	h.w.beside(func() { err = backUpNow(ctx, src, "") })
	h.w.say("backup now on "+of.name, "err", err)
	return err
}

// confirmIfAsked is 'chronik cluster confirm restored', for an original that was put back or has lost its folder to a
// copy. The operator stops the copy first.
func (h *histories) confirmIfAsked() {
	all := h.w.sources()
	i := slices.IndexFunc(all, func(src *broker.Source) bool {
		return src.Ready() == nil && src.Cluster().Unconfirmed
	})
	if i < 0 {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	var err error
	h.w.beside(func() {
		if h.copied != nil {
			h.copied.stop()
		}
		_, err = all[i].ConfirmRestored(ctx, true)
	})
	h.w.say("confirm restored", "err", err)
	h.w.count("confirmations of a restore", 1)
}

// checkNextBackup waits until the original calls a backup of its present records complete, and restores it at once.
func (h *histories) checkNextBackup() {
	began := time.Now()
	if h.rng.IntN(2) == 0 && h.backUp(h.original) == nil {
		h.checkRestore(h.original, "", began)
		return
	}

	var state api.BackupState
	if h.w.await("the backup is complete", convergence, func() (err error) {
		h.confirmIfAsked()
		state, _, err = h.status(h.original, began)
		return err
	}) {
		h.checkRestore(h.original, "", state.CompleteUpTo)
	}
}

// checkBackupOfCopy restores the backup of a copy, if that calls one complete. It need not do so.
func (h *histories) checkBackupOfCopy(of *history) {
	upTo := time.Now()
	err := h.backUp(of)
	state, name, incomplete := h.status(of, upTo)
	if incomplete == nil {
		upTo = state.CompleteUpTo
	}
	if name != "" && (err == nil || incomplete == nil) {
		h.w.count("complete backups of copies", 1)
		h.checkRestore(of, name, upTo)
	}
}

// status is 'chronik backup status'. It fails unless the backup is complete up to a time. name is that for --cluster,
// or empty if the node has not answered.
func (h *histories) status(of *history, upTo time.Time) (state api.BackupState, name string, _ error) {
	src := h.anyNode(of)
	if src == nil || src.Ready() != nil {
		return state, "", errors.New("the node does not serve")
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	verdict := src.Health(ctx)
	state, name = verdict.Backup, nameInStore(src.Cluster())
	if state.State != api.BackupComplete || state.CompleteUpTo.Before(upTo) {
		h.w.pass(4 * step) // a verdict is too expensive for each step
		return state, name, fmt.Errorf("%+v: %+v", state, verdict.Problems)
	}
	return state, name, nil
}

// nameInStore returns the name that 'chronik backup status' shows for --cluster.
func nameInStore(c api.Cluster) string {
	if c.ObjectStore != nil && len(c.ObjectStore.Histories) > 0 {
		return layout.ExactName(c.Folder())
	}
	return c.Folder()
}

// movedFolders lets the checks find the remote segments of a cluster that has moved to another folder. In place of the
// folder of the cluster id, it reads those that the metadata names.
type movedFolders struct {
	bucket.Bucket
	w *world
}

// ReadAt implements bucket.Bucket.
func (m movedFolders) ReadAt(ctx context.Context, name string, p []byte, off int64) (n int, err error) {
	img := m.w.backfills.image.Load()
	for _, node := range m.w.nodes {
		if other := node.image(); other != nil && (img == nil || other.Index > img.Index) {
			img = other
		}
	}
	if img == nil || img.ClusterID == "" {
		return m.Bucket.ReadAt(ctx, name, p, off)
	}

	for _, folder := range append([]string{img.Folder()}, img.Tiers.Ancestors...) {
		n, err = m.Bucket.ReadAt(ctx, folder+strings.TrimPrefix(name, img.ClusterID), p, off)
		if !errors.Is(err, bucket.ErrNotFound) {
			break
		}
	}
	return n, err
}

// checkLastBackup checks that a backup on request has all records.
func (h *histories) checkLastBackup() {
	began := time.Now()
	if h.w.await("backup now succeeds", convergence, func() error {
		h.confirmIfAsked()
		return h.backUp(h.original)
	}) {
		h.checkRestore(h.original, "", began)
	}
}

// checkRestore restores the history with a name, or without options. It must have the records that were acknowledged
// up to a time, and none of another history.
func (h *histories) checkRestore(of *history, name string, upTo time.Time) {
	w, check := h.w, ownHistory
	if w.failed() {
		return
	}
	if name == "" {
		check = chosenHistory
	}
	records, err := h.restore(name)
	if err != nil && name == "" && h.mayHaveRival && h.hasRivals() {
		w.count("restores that needed a name", 1)
		records, err = h.restore(layout.ExactName(w.nodes[0].image().Folder()))
	}
	if err != nil {
		w.fail(check, "%s: %v", of.name, err)
		return
	}

	var ends [partitions]int64
	for _, r := range records {
		at, v := recordPosition{r.Partition, r.Offset}, string(r.Value)
		if at.offset != ends[at.partition] {
			w.fail(check, "%s: the restore lacks the records before %v", of.name, at)
		}
		ends[at.partition] = at.offset + 1
		if want, known := h.valueIn(of, at); (known && v != want) || (of.isOriginal && strings.HasPrefix(v, copyName)) {
			w.fail(check, "%s: the restore has %.40s at %v, want %.40q", of.name, v, at, want)
		}
		if of.isOriginal { // so an offset that has no record yet is compared later
			w.check.read(at, v)
		}
	}
	for p, want := range of.endsAt(upTo) {
		if ends[p] < want {
			w.fail(check, "%s: the restore of partition %d ends at %d, want %d", of.name, p, ends[p], want)
		}
	}
	w.count(backupsRestored, 1)
}

// hasRivals reports whether the store does not show which of its histories is the original.
func (h *histories) hasRivals() bool {
	ctx, store := context.Background(), layout.New(h.w.tiers.store.mem)
	folders, _ := store.Clusters(ctx) // in memory
	all, _ := store.Histories(ctx, folders)
	return slices.Contains(slices.Collect(maps.Values(all.Standings())), api.HistoryRival)
}

func (h *histories) valueIn(of *history, at recordPosition) (v string, known bool) {
	if of.isOriginal {
		return h.w.check.valueAt(at)
	}
	return of.valueAt(at)
}

// restore returns the records that a consumer gets from a restored cluster. That has its own copy of the object store.
func (h *histories) restore(name string) ([]*kgo.Record, error) {
	w, mem, store := h.w, newMem(), buckettest.NewMem()
	ctx := context.Background()
	_, err := restore.Restore(ctx, restore.Options{
		FS: mem, Archive: layout.New(w.tiers.store.mem), From: name, Dir: "data", Node: 1,
	})
	for _, object := range w.tiers.store.mem.Names("") {
		err = errors.Join(err, store.Put(ctx, object, w.tiers.store.mem.Bytes(object)))
	}
	if err != nil {
		return nil, err
	}

	cfg := w.restoredConfig()
	b, err := w.startRestored(&cfg, mem, store)
	if err != nil {
		return nil, err
	}
	var records []*kgo.Record
	w.beside(func() {
		records = w.check.readTopic(topic, kgo.SeedBrokers(kafkaAddr(drillPlace)),
			kgo.Dialer(w.dialRestored))
		b.Stop()
		err = b.Wait(ctx)
	})
	return records, err
}
