package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/test/lib/check/waiting"
)

// The topics and groups of the application.
const (
	orders      = "orders"
	invoices    = "invoices"
	jobs        = "jobs"
	deadLetters = "dlq.jobs"
	billing     = "billing"
	workers     = "workers"
	notes       = workers + ".retried"
	// reminders is a topic and a share group.
	reminders = "reminders"
)

const (
	// partitions is the number of partitions of orders and of invoices. The other topics have one.
	partitions = 2
	// inputEvery is the pause of a producer after each input.
	inputEvery = 40 * time.Millisecond
	// The key of an input is its name. These are the values.
	goodValue    = "good"
	failingValue = "fails"
)

// application has the programs that use the cluster.
type application struct {
	Options
	ledger   *ledger
	reminded waiting.Judge
	// sentBack tells a waiting fault that the worker has got a job that was sent back.
	sentBack chan struct{}
	// A program holds its gate during each step. So whoever holds the gate makes it rest.
	ordering, queueing, billing gate

	cancel   context.CancelFunc
	programs sync.WaitGroup
}

// gate is a lock for which one can stop waiting.
type gate chan struct{}

// hold runs f while it has the gate.
func (g gate) hold(ctx context.Context, f func() error) error {
	select {
	case g <- struct{}{}:
		defer func() { <-g }()
		return f()
	case <-ctx.Done():
		return fmt.Errorf("the application waits in vain for the answer to a write: %w", ctx.Err())
	}
}

func newApplication(o Options) *application {
	return &application{
		Options: o, ledger: newLedger(), sentBack: make(chan struct{}),
		ordering: make(gate, 1), queueing: make(gate, 1), billing: make(gate, 1),
	}
}

// start starts the programs.
func (a *application) start() {
	ctx, cancel := context.WithCancel(context.Background())
	a.cancel = cancel
	a.supervise(ctx, "producer of orders", func(ctx context.Context) error {
		return a.produce(ctx, orders, partitions, a.ordering)
	})
	a.supervise(ctx, "producer of jobs", func(ctx context.Context) error { return a.produce(ctx, jobs, 1, a.queueing) })
	a.supervise(ctx, "pipeline", a.bill)
	a.supervise(ctx, "worker", a.work)
	a.supervise(ctx, "producer of reminders", a.schedule)
	a.supervise(ctx, "worker of reminders", a.remind)
}

// stop ends the programs as a crash does.
func (a *application) stop() {
	a.cancel()
	a.programs.Wait()
}

// supervise starts a program again whenever it fails.
func (a *application) supervise(ctx context.Context, name string, program func(context.Context) error) {
	a.programs.Go(func() {
		for {
			err := program(ctx)
			if !task.Sleep(ctx, pause) {
				return
			}
			a.Logf("the %s starts again: %v", name, err)
		}
	})
}

// clientOptions describes a client that ends with ctx.
func (a *application) clientOptions(ctx context.Context, more ...kgo.Opt) []kgo.Opt {
	return slices.Concat(a.Client, []kgo.Opt{
		kgo.WithContext(ctx), kgo.AlwaysRetryEOF(), kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // faults find an input in a file by its name
	}, more)
}

// withClient calls f with a new client.
func (a *application) withClient(ctx context.Context, f func(*kgo.Client) error, more ...kgo.Opt) error {
	cl, err := kgo.NewClient(a.clientOptions(ctx, more...)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return f(cl)
}

// send writes records. Unlike ProduceSync, it ends with ctx even if their outcome is unknown.
func send(ctx context.Context, cl *kgo.Client, records ...*kgo.Record) error {
	answers := make(chan error, len(records))
	for _, r := range records {
		cl.Produce(ctx, r, func(_ *kgo.Record, err error) { answers <- err })
	}
	for range records {
		select {
		case err := <-answers:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// produce writes inputs, each in a batch of its own.
func (a *application) produce(ctx context.Context, topic string, partitions int32, g gate) error {
	return a.withClient(ctx, func(cl *kgo.Client) (err error) {
		for n := int32(0); err == nil && task.Sleep(ctx, inputEvery); n++ {
			err = g.hold(ctx, func() error {
				name := a.ledger.add(topic, false)
				r := &kgo.Record{Topic: topic, Partition: n % partitions, Key: []byte(name), Value: []byte(goodValue)}
				if topic == jobs && n%3 == 0 {
					r.Value = []byte(failingValue)
				}
				if err := send(ctx, cl, r); err != nil {
					return err
				}
				a.ledger.acknowledge(name, positionOf(r), time.Now())
				return nil
			})
		}
		return err
	})
}

func positionOf(r *kgo.Record) recordPosition {
	return recordPosition{partition{r.Topic, r.Partition}, r.Offset}
}

// abortJob writes a failing job in a transaction, and aborts that. The worker gets the job nevertheless.
func (a *application) abortJob(ctx context.Context) error {
	return a.withClient(ctx, func(cl *kgo.Client) error {
		if err := cl.BeginTransaction(); err != nil {
			return err
		}
		r := &kgo.Record{Topic: jobs, Key: []byte(a.ledger.add(jobs, true)), Value: []byte(failingValue)}
		if err := send(ctx, cl, r); err != nil {
			return err
		}
		return cl.EndTransaction(ctx, kgo.TryAbort)
	}, kgo.TransactionalID("aborter"))
}

// bill writes an invoice for each order, exactly once.
func (a *application) bill(ctx context.Context) error {
	s, err := kgo.NewGroupTransactSession(a.clientOptions(ctx, kgo.TransactionalID(billing),
		kgo.ConsumerGroup(billing), kgo.InstanceID(billing), kgo.ConsumeTopics(orders),
		kgo.SessionTimeout(10*time.Second), kgo.RebalanceTimeout(10*time.Second),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer s.Close()
	_, _, err = s.Client().ProducerID(ctx) // this ends the transaction of the program's last life
	for err == nil && task.Sleep(ctx, inputEvery) {
		fetches := s.PollFetches(ctx)
		var out []*kgo.Record
		for _, r := range fetches.Records() {
			out = append(out, &kgo.Record{Topic: invoices, Partition: int32(r.Offset % partitions), Key: r.Key})
		}
		if len(out) > 0 {
			err = a.billing.hold(ctx, func() error { return commit(ctx, s, out) })
		}
		for _, r := range out {
			a.ledger.handle(string(r.Key), time.Now())
		}
		err = errors.Join(err, fetches.Err())
	}
	return err
}

// commit writes records and the offsets of the last poll in one transaction.
func commit(ctx context.Context, s *kgo.GroupTransactSession, records []*kgo.Record) error {
	if err := s.Begin(); err != nil {
		return err
	}
	if err := send(ctx, s.Client(), records...); err != nil {
		return err
	}
	committed, err := s.End(ctx, kgo.TryCommit)
	if err == nil && !committed {
		return errors.New("the transaction was aborted")
	}
	return err
}

// work does the jobs. A failing one works once it was sent back.
func (a *application) work(ctx context.Context) error { return a.serve(ctx, workers, jobs, a.do) }

// serve is a member of a share group.
func (a *application) serve(ctx context.Context, group, topic string, do func(*kgo.Record) kgo.AckStatus) error {
	return a.withClient(ctx, func(cl *kgo.Client) (err error) {
		for err == nil && ctx.Err() == nil {
			for _, r := range cl.PollFetches(ctx).Records() {
				r.Ack(do(r))
			}
			err = cl.FlushAcks(ctx)
		}
		return err
	}, kgo.ShareGroup(group), kgo.ConsumeTopics(topic))
}

func (a *application) do(job *kgo.Record) kgo.AckStatus {
	a.ledger.handle(string(job.Key), time.Now())
	deadLetter := deadLetterOf(job)
	if deadLetter != "" {
		select {
		case a.sentBack <- struct{}{}:
		default:
		}
	} else if string(job.Value) == failingValue {
		return kgo.AckReject
	}
	a.ledger.run(string(job.Key), job.Offset, deadLetter)
	return kgo.AckAccept
}

// deadLetterOf returns a name for the dead-letter record whose job was sent back, or "" for a new job. After the
// failure of a leader, a job can have two dead-letter records.
func deadLetterOf(job *kgo.Record) (deadLetter string) {
	for _, h := range job.Headers {
		if h.Key == "__chronik.retry.offset" || h.Key == "__chronik.retry.letter" {
			deadLetter += " " + string(h.Value)
		}
	}
	return deadLetter
}
