//go:build long

package mirror

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kind is a way to produce.
type kind int

const (
	plain kind = iota
	idempotent
	keyed // idempotent, with few keys, for a compacted topic
	transactional
)

// fate is the outcome of a write, as far as its producer knows it.
type fate int

const (
	unanswered fate = iota // without an answer: it may be in the log
	stored
	aborted
)

// entry is a record in the ledger of a writer.
type entry struct {
	fate   fate
	part   part
	offset int64
	key    string
}

// writer is an application that produces numbered records. It keeps its ledger when it moves to another cluster.
type writer struct {
	t     *testing.T
	name  string
	topic string
	kind  kind
	// program produces instead of franz-go, if it is not nil.
	program program
	// stop waits for all answers, and crash does not.
	stop, crash func()

	mu     sync.Mutex
	ledger []entry // by the number of the record
	stored int
	errs   []error
}

const (
	writeEvery      = 40 * time.Millisecond
	transactionSize = 3
)

func startWriter(at *site, name, topic string, k kind) *writer {
	w := &writer{t: at.t, name: name, topic: topic, kind: k}
	w.start(at)
	return w
}

func (w *writer) start(at *site) {
	alive, kill := context.WithCancel(w.t.Context())
	w.stop = background(w.t, func(stopping context.Context) {
		defer kill()
		switch {
		case w.program != nil:
			w.runProgram(stopping, at)
		case w.kind == transactional:
			w.transactUntil(stopping, alive, at)
		default:
			w.produceUntil(stopping, alive, at)
		}
	})
	w.crash = func() {
		kill()
		w.stop()
	}
}

// move restarts writers with the addresses of another cluster.
func move(to *site, writers ...*writer) {
	for _, w := range writers {
		w.stop()
		w.start(to)
	}
}

func (w *writer) value(number int) string { return fmt.Sprintf("%s %d", w.name, number) }

// next adds a record to the ledger, and returns its number.
func (w *writer) next() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ledger = append(w.ledger, entry{offset: -1})
	return len(w.ledger) - 1
}

// send produces the next record. Its entry gets the fate if the cluster answers it.
func (w *writer) send(ctx context.Context, cl *kgo.Client, answered fate) {
	number := w.next()
	r := &kgo.Record{Topic: w.topic, Value: []byte(w.value(number))}
	if w.kind == keyed {
		r.Key = fmt.Append(nil, "key-", number*number%23)
	}
	cl.Produce(ctx, r, func(r *kgo.Record, err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case err == nil:
			w.ledger[number] = entry{answered, partOf(r), r.Offset, string(r.Key)}
			if answered == stored {
				w.stored++
			}
		case ctx.Err() == nil:
			w.errs = append(w.errs, fmt.Errorf("record %d: %w", number, err))
		}
	})
}

func (w *writer) produceUntil(stopping, alive context.Context, at *site) {
	var opts []kgo.Opt
	if w.kind != keyed {
		opts = append(opts, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	}
	if w.kind == plain {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	cl := at.client(opts...)
	defer cl.Close()
	for ; stopping.Err() == nil; time.Sleep(writeEvery) {
		w.send(alive, cl, stored)
		w.send(alive, cl, stored)
	}
	_ = cl.Flush(alive) // it fails only in a crash
}

// transactUntil begins anew with another client after each error, as an application would. That also ends the
// transaction of the client before, so it stops only after one without an error.
func (w *writer) transactUntil(stopping, alive context.Context, at *site) {
	for clean := false; !clean && alive.Err() == nil; time.Sleep(writeEvery) {
		cl := at.client(kgo.TransactionalID(w.name), kgo.TransactionTimeout(time.Minute),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		var err error
		for n := 1; err == nil && !clean; n++ {
			err = w.transact(alive, cl, n%3 != 0)
			clean = err == nil && stopping.Err() != nil
			time.Sleep(3 * writeEvery)
		}
		cl.Close()
		if err != nil && alive.Err() == nil {
			w.t.Logf("%s begins anew: %v", w.name, err)
		}
	}
}

func (w *writer) transact(ctx context.Context, cl *kgo.Client, commit bool) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	w.mu.Lock()
	first := len(w.ledger)
	w.mu.Unlock()
	for range transactionSize {
		w.send(ctx, cl, aborted)
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	errs := w.errs
	w.errs = nil
	w.mu.Unlock()
	if len(errs) > 0 {
		return errs[0]
	}
	err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := first; commit && i < len(w.ledger); i++ {
		w.ledger[i].fate = unanswered
		if err == nil {
			w.ledger[i].fate = stored
			w.stored++
		}
	}
	return err
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stored
}

// progress waits until each writer has stored some more records.
func progress(t *testing.T, writers ...*writer) {
	t.Helper()
	goals := make([]int, len(writers))
	for i, w := range writers {
		goals[i] = w.count() + 12
	}
	eventually(t, "the writers go on", func() error {
		for i, w := range writers {
			if w.count() < goals[i] {
				return fmt.Errorf("%s has stored %d records, want %d", w.name, w.count(), goals[i])
			}
		}
		return nil
	})
}
