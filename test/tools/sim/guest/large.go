//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
)

// large describes the large batches of a run. The raftlog writes their blocks to a forecast place in the segment, and
// stores only a reference. Two of three runs have them. In the others it is nil, and the methods change nothing.
type large struct {
	w *world
	// segmentBytes has room for several large batches.
	segmentBytes int
	// from is raftlog.write_once_bytes. Most batches reach the largest value only in a run. With switches, every second
	// start of a node has 0 instead.
	from     config.Size
	switches bool
	// deletes: records of the first partition are deleted all the time.
	deletes bool
	// deadLetters are random, so that blocks at a wrong place never equal the right ones.
	deadLetters string
}

// A large batch has at least one whole block behind its header, wherever it begins.
const minLarge, maxLarge = 9 << 10, 40 << 10

func newLarge(w *world) *large {
	rng := w.rand("large")
	if rng.IntN(3) == 0 {
		return nil
	}
	deadLetters := make([]byte, 2*maxLarge)
	for i := range deadLetters {
		deadLetters[i] = 'a' + byte(rng.IntN(26))
	}
	return &large{
		w:            w,
		segmentBytes: 64 << 10 << rng.IntN(3),
		from:         []config.Size{4 << 10, 8 << 10, 24 << 10}[rng.IntN(3)],
		switches:     rng.IntN(3) == 0 && w.corruption == nil, // that part needs the parity
		deletes:      rng.IntN(2) == 0,
		deadLetters:  string(deadLetters),
	}
}

// filler returns the bytes that make a record large. Small sizes are more frequent, because bytes cost time.
func (l *large) filler(rng *rand.Rand) string {
	at := rng.IntN(maxLarge)
	return l.deadLetters[at : at+minLarge+rng.IntN(1+rng.IntN(maxLarge-minLarge))]
}

// sometimes returns a filler in one of n calls, and otherwise nothing.
func (l *large) sometimes(rng *rand.Rand, n int) string {
	if l == nil || rng.IntN(n) > 0 {
		return ""
	}
	return l.filler(rng)
}

// pad makes one of n records large, and leaves its key and its value as they are.
func (l *large) pad(r *kgo.Record, rng *rand.Rand, n int) {
	if filler := l.sometimes(rng, n); filler != "" {
		r.Headers = []kgo.RecordHeader{{Key: "filler", Value: []byte(filler)}}
	}
}

// configure returns the settings for a start of a node that has started so often before.
func (l *large) configure(cfg *config.Config, starts int) *config.Config {
	if l == nil {
		return cfg
	}
	own := *cfg
	own.Raftlog.WriteOnceBytes = l.from
	if l.switches && starts%2 == 1 {
		own.Raftlog.WriteOnceBytes = 0
	}
	return &own
}

// configureTopic changes the settings of a new topic.
func (l *large) configureTopic(configs map[string]*string) {
	if l != nil {
		configs["segment.bytes"] = new(fmt.Sprint(l.segmentBytes))
	}
}

// start starts the clients that only runs with large batches have.
func (l *large) start(ctx context.Context) {
	for p := range int32(partitions) {
		l.w.load.wg.Go(func() { newRawProducer(l.w, p).run(ctx) })
	}
	if l.deletes {
		l.w.load.wg.Go(func() { l.deleteOften(ctx) })
	}
}

// deleteOften deletes all but the last few records, so that segments are dropped while the raftlog refers to them.
func (l *large) deleteOften(ctx context.Context) {
	rng := l.w.rand("deletions")
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(500+rng.IntN(2000)) * time.Millisecond):
		}
		l.w.load.deleteRecords(ctx, 0, func(last int64) int64 { return last - 5 })
	}
}
