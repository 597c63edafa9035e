//go:build integration

package integration

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/server/broker"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// queue is a cluster whose share group workers reads the two partitions of jobs. Its dead-letter records go to dlq.jobs.
type queue struct {
	*inproc.Cluster
	r        *inproc.Env
	producer *kgo.Client
	adm      *kadm.Client
	jobs     int
	commands atomic.Int32
}

const notes = "workers.retried"

var workers = operate.DeadLetterQuery{Group: "workers"}

func withQueue(t *testing.T, nodes int, test func(t *testing.T, q *queue)) {
	t.Helper()
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		q := &queue{r: r, Cluster: r.Cluster("site", nodes, map[string]string{"group.offsets_retention": "5m"})}
		q.producer = q.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		q.adm = kadm.NewClient(q.producer)
		ctx, c := r.T.Context(), q.command(nil)
		testkit.Must(q.adm.CreateTopic(ctx, 2, -1, nil, "jobs"))
		enable := map[string]*string{"errors.deadletterqueue.group.enable": new("true")}
		testkit.Must(q.adm.CreateTopic(ctx, 1, -1, enable, "dlq.jobs"))
		time.Sleep(time.Second)
		q.createGroup()
		use := []kadm.AlterConfig{{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.jobs")}}
		testkit.Must(c.AlterGroup(ctx, "workers", use, false))
		test(r.T, q)
	})
}

func (q *queue) createGroup() {
	create := &operate.Reset{Group: "workers", Topic: "jobs", Create: true, Share: true}
	testkit.Must(q.command(nil).Reset(q.r.T.Context(), create))
}

// watched calls a function before each request.
type watched struct {
	net.Conn
	before func(kmsg.Key) error
}

func (w watched) Write(b []byte) (int, error) {
	if err := w.before(kmsg.Key(binary.BigEndian.Uint16(b[4:]))); err != nil {
		return 0, err
	}
	return w.Conn.Write(b)
}

// client returns the client of a new command. before may be nil.
func (q *queue) client(before func(kmsg.Key) error) *kgo.Client {
	host := q.r.Net.Host(fmt.Sprint("command-", q.commands.Add(1)))
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := host.Dial(ctx, addr)
		if err != nil || before == nil {
			return conn, err
		}
		return watched{conn, before}, nil
	}
	return q.Client(kgo.Dialer(dial), kgo.ClientID("chronik-cli"), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.MaxVersions(kafkaext.Versions()))
}

func (q *queue) command(before func(kmsg.Key) error) *operate.Cluster {
	return operate.New(q.client(before), nil)
}

// fail writes jobs to both partitions in turn, and a dead-letter record for each.
func (q *queue) fail(n int) {
	var jobs []*kgo.Record
	for i := range n {
		q.jobs++
		jobs = append(jobs, &kgo.Record{Topic: "jobs", Partition: int32(i % 2), Value: fmt.Append(nil, q.jobs)})
	}
	testkit.NoErr(q.r.T, q.producer.ProduceSync(q.r.T.Context(), jobs...).FirstErr())
	q.giveUp(jobs...)
}

func (q *queue) giveUp(jobs ...*kgo.Record) {
	var deadLetters []*kgo.Record
	for _, job := range jobs {
		r := &kgo.Record{Topic: "dlq.jobs", Key: job.Key, Value: job.Value}
		for name, value := range map[string]any{
			"group": "workers", "topic": "jobs", "partition": job.Partition, "offset": job.Offset,
		} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: fmt.Append(nil, value)})
		}
		deadLetters = append(deadLetters, r)
	}
	testkit.NoErr(q.r.T, q.producer.ProduceSync(q.r.T.Context(), deadLetters...).FirstErr())
}

func (q *queue) retry(before func(kmsg.Key) error, ids ...string) error {
	_, err := q.command(before).Retry(q.r.T.Context(), &operate.Retry{DeadLetterQuery: workers, IDs: ids})
	return err
}

func (q *queue) expectEachOnce() {
	t, c := q.r.T, q.command(nil)
	t.Helper()
	all := testkit.Must(c.Records.Search(t.Context(), &records.Query{Topic: "jobs", Partition: -1, Limit: 1e5, MaxBytes: 9}))
	times := map[string]int{}
	for i := range all.Records {
		times[string(all.Records[i].Value)]++
	}
	for job := 1; job <= q.jobs; job++ {
		if n := times[fmt.Sprint(job)] - 1; n != 1 {
			t.Fatalf("job %d was sent back %d times", job, n)
		}
	}
	left := testkit.Must(c.DeadLetters(t.Context(), workers, operate.DeadLetterSearch{})).Records
	if len(left) > 0 {
		t.Fatalf("%d dead-letter records wait", len(left))
	}
}

// atEachStep runs a redrive of four new dead-letter records for each of its steps: first for each write within a run,
// and then for each request of a command. fault is called before that step. If it returns an error, no further step
// follows.
func (q *queue) atEachStep(fault func() error, ended func(error)) {
	q.createNotes()
	q.atEach([]kmsg.Key{kmsg.Produce, kmsg.OffsetCommit}, q.watchedRun, fault, ended)
	q.atEachRequest(fault, ended)
}

func (q *queue) atEachRequest(fault func() error, ended func(error)) {
	command := func(before func(kmsg.Key) error) error { return q.retry(before) }
	q.atEach([]kmsg.Key{kafkaext.Redrive}, command, fault, ended)
}

func (q *queue) atEach(
	steps []kmsg.Key, redrive func(before func(kmsg.Key) error) error, fault func() error, ended func(error),
) {
	for step := int32(1); ; step++ {
		q.fail(4)
		var taken atomic.Int32
		var killed atomic.Bool
		err := redrive(func(key kmsg.Key) error {
			if slices.Contains(steps, key) && taken.Add(1) == step {
				killed.Store(fault() != nil)
			}
			if killed.Load() {
				return errKilled
			}
			return nil
		})
		if taken.Load() < step {
			testkit.NoErr(q.r.T, err)
			if step <= 3 {
				q.r.T.Fatalf("a redrive of two partitions has only %d steps", step-1)
			}
			return
		}
		ended(err)
		q.expectEachOnce()
	}
}

var errKilled = errors.New("killed")

func TestRetryIsKilledAndRepeated(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		q.atEachStep(func() error { return errKilled }, func(error) { testkit.NoErr(t, q.retry(nil)) })
	})
}

// The second command sends the same jobs, or fewer, or as many other ones.
func TestTwoRetriesAtOnce(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		for _, ids := range []func() []string{
			func() []string { return nil },
			func() []string { q.fail(1); return []string{fmt.Sprint("0:", q.jobs-1)} },
			func() []string { q.fail(3); return []string{fmt.Sprint("0:", q.jobs-1), fmt.Sprint("0:", q.jobs-3)} },
		} {
			q.atEachStep(func() error { return q.retry(nil, ids()...) }, func(err error) {
				testkit.NoErr(t, errors.Join(err, q.retry(nil)))
			})
		}
	})
}

func TestManyRetriesAtOnce(t *testing.T) {
	withQueue(t, 3, func(t *testing.T, q *queue) {
		for range 3 {
			q.fail(6)
			testkit.NoErr(t, errors.Join(task.Map(make([]int, 4), func(int) error { return q.retry(nil) })...))
			q.expectEachOnce()
		}
	})
}

func TestRetryWhileANodeDies(t *testing.T) {
	withQueue(t, 3, func(t *testing.T, q *queue) {
		for _, choose := range []func() int32{
			func() int32 { return q.adm.FindGroupCoordinators(t.Context(), notes)[notes].NodeID },
			func() int32 { return testkit.Must(q.adm.ListTopics(t.Context()))["jobs"].Partitions[1].Leader },
		} {
			var victim int
			q.atEachStep(func() error {
				victim = int(choose())
				q.Crash(victim)
				return nil
			}, func(err error) {
				testkit.NoErr(t, err)
				q.Start(victim)
				q.AwaitReady()
			})
		}
	})
}

// The balancer moves a coordinator at any time. Its former node drops the run, and the command starts another one.
func TestRetryWhileTheCoordinatorMoves(t *testing.T) {
	withQueue(t, 3, func(t *testing.T, q *queue) {
		q.createNotes()
		var moveErr error
		q.atEachRequest(func() error {
			shard := broker.Subject{Group: notes}
			node := testnode.Broker(q.Cluster, 1)
			now, err := node.Leadership(shard)
			moveErr = cmp.Or(err, node.MoveLeader(t.Context(), shard, now.Leader%3+1))
			return nil
		}, func(err error) { testkit.NoErr(t, errors.Join(moveErr, err)) })
	})
}

func TestCommandsFollowTheCoordinator(t *testing.T) {
	withQueue(t, 3, func(t *testing.T, q *queue) {
		c := q.command(nil)
		q.Crash(int(testkit.Must(c.Group(t.Context(), "workers")).Coordinator))
		time.Sleep(3 * time.Second)
		_, err := c.GroupKind(t.Context(), "workers")
		testkit.NoErr(t, err)
	})
}

// A note has no room for each second dead-letter record of so many.
func TestRetryOfInterleavedPartitions(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		q.fail(3000)
		testkit.NoErr(t, q.retry(nil))
		q.expectEachOnce()
	})
}

func TestRetryNamesJobsThatItCannotFind(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		q.createNotes()
		q.fail(1)
		var sent atomic.Bool
		expectError(t, "killed", q.watchedRun(func(key kmsg.Key) error {
			if sent.Load() {
				return errKilled
			}
			sent.Store(key == kmsg.Produce)
			return nil
		}))
		forced := q.command(nil)
		forced.Force = true
		testkit.Must(forced.EmptyTopic(t.Context(), "jobs", false))
		testkit.GoldenErr(t, "first retry", q.retry(nil), testkit.MaskTimes)
		testkit.GoldenErr(t, "second retry", q.retry(nil), testkit.MaskTimes) // the partition still knows the producer
		testkit.NoErr(t, q.retry(nil))
	})
}

func expectError(t *testing.T, text string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestRetryOfAnAbortedJob(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		producer := q.Client(kgo.TransactionalID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
			job := &kgo.Record{Topic: "jobs", Value: []byte("pay")}
			testkit.NoErr(t, producer.BeginTransaction())
			testkit.NoErr(t, producer.ProduceSync(t.Context(), job).FirstErr())
			testkit.NoErr(t, producer.EndTransaction(t.Context(), end))
			q.giveUp(job)
		}
		time.Sleep(time.Second)
		const retry = "/v1/groups/retry?group=workers&all=true"
		var got struct {
			DeadLetters []struct{ ID, Transaction, Outcome string } `json:"letters"`
		}
		testkit.NoErr(t, q.Post(1, retry, nil))
		testkit.NoErr(t, q.Get(1, "/v1/groups/dead-letters?group=workers", &got))
		if fmt.Sprint(got.DeadLetters) != "[{0:1 aborted }]" {
			t.Fatalf("these wait: %v", got.DeadLetters)
		}
		testkit.NoErr(t, q.Post(1, retry+"&uncommitted=true", &got))
		if fmt.Sprint(got.DeadLetters) != "[{0:1 aborted retried}]" {
			t.Errorf("with uncommitted: %v", got.DeadLetters)
		}
	})
}

func TestNotesSurviveAdministration(t *testing.T) {
	for _, release := range []string{"this", "0.6.1"} {
		t.Run(release, func(t *testing.T) {
			withQueue(t, 1, func(t *testing.T, q *queue) {
				ctx, c := t.Context(), q.command(nil)
				q.fail(3)
				if release == "this" {
					testkit.NoErr(t, q.retry(nil, "0:1"))
				} else {
					q.commitUnmarkedNote("1+1")
				}
				time.Sleep(2 * time.Minute)
				for _, g := range testkit.Must(c.Groups(ctx, true)) {
					if g.Stuck != nil {
						t.Errorf("%s is stuck", g.Group)
					}
				}
				var metrics string
				testkit.NoErr(t, q.Get(1, "/metrics", &metrics))
				if !strings.Contains(metrics, `lag_records{group="workers.retried",partition="0",topic="dlq.jobs"} 3`) {
					t.Error("the metrics lack the lag of the notes, by which alerts see dead-letter records that wait")
				}
				q.administerNotes()
				time.Sleep(10 * time.Minute)
				q.createGroup()
				left := testkit.Must(c.DeadLetters(ctx, workers, operate.DeadLetterSearch{})).Records
				if len(left) != 2 || left[1].ID != "0:2" {
					t.Errorf("%d dead-letter records wait", len(left))
				}
				testkit.Must(q.adm.DeleteTopic(ctx, "dlq.jobs"))
				time.Sleep(time.Minute)
				if slices.Contains(testkit.Must(q.adm.ListGroups(ctx)).Groups(), notes) {
					t.Error("the notes have outlived their dead-letter records")
				}
			})
		})
	}
}

// commitUnmarkedNote stores a note as release 0.6.1 has done: with a plain commit. That is accepted while the share
// group has no dead-letter topic.
func (q *queue) commitUnmarkedNote(metadata string) {
	ctx, c := q.r.T.Context(), q.command(nil)
	setting := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: "errors.deadletterqueue.topic.name"}
	testkit.Must(c.AlterGroup(ctx, "workers", []kadm.AlterConfig{setting}, false))

	note := kadm.OffsetsList{{Topic: "dlq.jobs", Metadata: metadata}}.Offsets()
	testkit.NoErr(q.r.T, q.adm.CommitAllOffsets(ctx, notes, note))

	setting.Op, setting.Value = kadm.SetConfig, new("dlq.jobs")
	testkit.Must(c.AlterGroup(ctx, "workers", []kadm.AlterConfig{setting}, false))
}

func (q *queue) administerNotes() {
	t, c := q.r.T, q.command(nil)
	ctx, end := t.Context(), kadm.OffsetsList{{Topic: "dlq.jobs", At: 3}}.Offsets()
	for _, dry := range []bool{true, false} {
		_, err := c.Skip(ctx, &operate.Skip{Group: notes, Topic: "dlq.jobs", DryRun: dry})
		testkit.GoldenErr(t, "skip", err)
		_, err = c.Reset(ctx, &operate.Reset{Group: notes, AllTopics: true, DryRun: dry})
		testkit.GoldenErr(t, "reset", err)
		_, err = c.DeleteGroup(ctx, notes, dry)
		testkit.GoldenErr(t, "delete", err)
	}
	for _, clientID := range []string{"app", "chronik-cli", "chronik-admin", "chronik-mirror-old"} {
		adm := kadm.NewClient(q.Client(kgo.ClientID(clientID)))
		expectError(t, kerr.PolicyViolation.Message, adm.CommitAllOffsets(ctx, notes, end))
	}
	deleted, err := q.adm.DeleteOffsets(ctx, notes, end.TopicsSet())
	expectError(t, kerr.PolicyViolation.Message, errors.Join(err, deleted["dlq.jobs"][0]))
	_, err = q.adm.DeleteGroup(ctx, notes)
	expectError(t, kerr.PolicyViolation.Message, err)
}

func TestOrdinaryGroupsWithTheNameOfNotes(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		ctx := t.Context()
		q.fail(2)
		consumer := q.Client(kgo.ConsumerGroup(notes), kgo.ConsumeTopics("dlq.jobs"), kgo.DisableAutoCommit())
		testkit.NoErr(t, consumer.PollFetches(ctx).Err())
		testkit.NoErr(t, inproc.CommitPolled(ctx, consumer))
		consumer.Close()
		for _, group := range []string{notes, "mails.retried"} {
			testkit.NoErr(t, q.adm.CommitAllOffsets(ctx, group, kadm.OffsetsList{{Topic: "dlq.jobs"}}.Offsets()))
			testkit.Must(q.command(nil).Skip(ctx, &operate.Skip{Group: group, Topic: "dlq.jobs"}))
			testkit.Must(q.adm.DeleteGroup(ctx, group))
		}
	})
}
