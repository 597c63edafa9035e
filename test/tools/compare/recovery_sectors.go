//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	sectorsTime  = quantity{"a bad sector on each node: from the start until all partitions take writes", "s"}
	sectorsBytes = quantity{"entries and snapshots that the nodes receive until they are healthy", "MB"}

	// copySectorsStage goes on with the cluster that the step copy has filled.
	copySectorsStage = stage{name: "copy-sectors", run: (*trial).zeroSectors, shows: []quantity{sectorsTime, sectorsBytes}}
)

// zeroSectors corrupts the same acknowledged record in the Raft log of each node.
func (t *trial) zeroSectors(ctx context.Context) error {
	if !isChronik(t.peer) {
		return nil
	}

	mark := []byte(rand.Text())
	if err := t.writeMark(ctx, mark); err != nil {
		return err
	}
	if err := t.killAll(); err != nil {
		return err
	}
	for _, n := range t.nodes {
		if err := n.zeroSector(mark); err != nil {
			return err
		}
	}

	began := time.Now()
	if _, err := t.startAndVote(ctx); err != nil {
		return err
	}
	if err := t.ledger.fill(ctx, t.seeds(), t.lastTopic(), 1); err != nil {
		return err
	}
	t.note(sectorsTime, time.Since(began).Seconds())
	if err := t.awaitHealthy(ctx); err != nil {
		return err
	}

	var received float64
	for _, n := range t.nodes {
		counters := map[string]float64{}
		if err := n.addCounters(ctx, counters); err != nil {
			return err
		}
		if counters["chronik_broker_damage_total"] == 0 {
			return fmt.Errorf("node %d has found no corruption", n.id)
		}
		messages, ok := counters["chronik_transport_received_bytes_total"]
		if !ok {
			return fmt.Errorf("node %d does not report the bytes that it has received", n.id)
		}
		// This counter has no series before the first snapshot.
		received += messages + counters["chronik_snapshot_received_from_bytes_total"]
	}
	t.note(sectorsBytes, received/1e6)
	return t.checkAll(ctx)
}

// writeMark returns when all nodes have a record with this header, and some later ones.
func (t *trial) writeMark(ctx context.Context, mark []byte) error {
	cl, err := client(t.seeds(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer cl.Close()

	r := t.ledger.record(probeTopic, 0, recordSize)
	r.Headers = []kgo.RecordHeader{{Key: "mark", Value: slices.Concat(mark, mark)}} // a block's end may split one
	if err := cl.ProduceSync(ctx, r).FirstErr(); err != nil {
		return err
	}
	return first(t.ledger.add(r), t.withProbe(ctx, usualFlow, func(*probe) error { return t.awaitHealthy(ctx) }))
}

func (n *node) zeroSector(mark []byte) error {
	const sector = 512
	names, err := filepath.Glob(filepath.Join(n.dir, "raftlog", "*.log"))
	if err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		content, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		at := bytes.Index(content, mark)
		if at < 0 {
			continue
		}

		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(make([]byte, sector), int64(at/sector*sector))
		return errors.Join(err, f.Sync(), f.Close())
	}
	return fmt.Errorf("the Raft log of node %d lacks the marked record", n.id)
}
