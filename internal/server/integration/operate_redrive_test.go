//go:build integration

package integration

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/mirror/source"
	"chronik/internal/security/acl"
	"chronik/internal/security/clientconfig"
	"chronik/internal/server/redrive"
	"chronik/test/lib/harness/testnode"
)

// createNotes redrives one dead-letter record, so that watchedStore can find the shard of the notes.
func (q *queue) createNotes() {
	q.fail(1)
	testkit.NoErr(q.r.T, q.retry(nil))
}

// watchedStore is the coordinator of the notes on whichever node leads it. It calls before for each change.
type watchedStore struct {
	q      *queue
	before func(kmsg.Key) error
}

func (w watchedStore) leader() *group.Coordinator {
	const maxRaftGroups = 200
	for range 300 {
		for _, node := range w.q.Running() {
			for g := range ident.RaftGroupID(maxRaftGroups) {
				c := testnode.Broker(w.q.Cluster, node).Coordinator(g)
				if c != nil && c.Ready() && slices.Contains(c.Stored(), notes) {
					return c
				}
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	panic("the notes have no coordinator")
}

func (w watchedStore) State(ctx context.Context) (*redrivenotes.State, error) {
	return w.leader().RedriveState(ctx, notes)
}

func (w watchedStore) CheckWritable(string) error { return w.leader().CheckNotesWritable(notes) }

func (w watchedStore) ReplaceTicket(ctx context.Context, change redrivenotes.TicketChange) error {
	if err := w.before(kmsg.OffsetCommit); err != nil {
		return err
	}
	_, err := w.leader().ReplaceTicket(ctx, notes, change)
	return err
}

func (w watchedStore) Dismiss(context.Context, redrivenotes.Marks) error {
	return errors.ErrUnsupported
}

// service returns a Service beside the nodes, whose requests the test can watch.
func (q *queue) service(before func(kmsg.Key) error) *redrive.Service {
	connect := func(*acl.Client, string, ...kgo.Opt) (*kgo.Client, error) { return q.client(before), nil }
	return redrive.New(connect, slog.New(slog.DiscardHandler))
}

// watchedRun redrives all dead-letter records. It calls before for each of the run's own requests and changes.
func (q *queue) watchedRun(before func(kmsg.Key) error) error {
	ctx, service, user := q.r.T.Context(), q.service(before), &acl.Client{}
	defer service.Wait()
	defer service.Stop()

	id, err := service.Start(ctx, user, "", watchedStore{q, before}, &kafkaext.RedriveRequest{Group: "workers"})
	for i := 0; err == nil && i < 100; i++ {
		resp := testkit.Must(service.Continue(ctx, user, &kafkaext.RedriveRequest{Group: "workers", RunID: id}))
		if resp.Done {
			return resp.Failure.Err(resp.ErrorCode)
		}
	}
	return errors.Join(err, errors.New("the run does not end"))
}

func (q *queue) pending() int {
	return len(testkit.Must(q.command(nil).DeadLetters(q.r.T.Context(), workers, operate.DeadLetterSearch{})).Records)
}

func TestRunsAreBoundedAndPrivate(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		q.createNotes()
		q.fail(4)
		pass := func(kmsg.Key) error { return nil }
		ctx, service, anna := t.Context(), q.service(pass), &acl.Client{User: "anna"}
		defer service.Wait()
		defer service.Stop()
		start := func() (int64, error) {
			return service.Start(ctx, anna, "", watchedStore{q, pass}, &kafkaext.RedriveRequest{Group: "workers"})
		}

		next := &kafkaext.RedriveRequest{Group: "workers"}
		for range 4 {
			next.RunID = testkit.Must(start())
		}
		_, err := start()
		testkit.WantErr(t, err, kerr.ThrottlingQuotaExceeded)
		_, err = service.Continue(ctx, &acl.Client{User: "bert"}, next)
		testkit.WantErr(t, err, kerr.NotCoordinator)
		if n := q.pending(); n != 4 {
			t.Fatalf("without a turn, %d dead-letter records are left", n)
		}

		testkit.Must(service.Continue(ctx, anna, next))
		time.Sleep(time.Minute)
		if n := q.pending(); n != 2 {
			t.Errorf("after one turn, %d dead-letter records are left", n)
		}
		_, err = service.Continue(ctx, anna, next)
		testkit.WantErr(t, err, kerr.NotCoordinator)
		testkit.Must(start())
	})
}

// A command whose coordinator dies goes on with its ids. With --again it cannot know what was sent, so it stops.
func TestRetryOfIDsWhileTheCoordinatorDies(t *testing.T) {
	withQueue(t, 3, func(t *testing.T, q *queue) {
		q.fail(2)
		for _, again := range []bool{false, true} {
			victim := int(q.adm.FindGroupCoordinators(t.Context(), notes)[notes].NodeID)
			var requests atomic.Int32
			c := q.command(func(key kmsg.Key) error {
				if key == kafkaext.Redrive && requests.Add(1) == 3 {
					q.Crash(victim)
				}
				return nil
			})

			query := operate.DeadLetterQuery{Group: "workers", Handled: again}
			done, err := c.Retry(t.Context(), &operate.Retry{DeadLetterQuery: query, IDs: []string{"0:0", "0:1"}})
			if again {
				testkit.GoldenErr(t, "retry", err, testkit.MaskPattern(`: .*`, ": <cause>"))
				return
			}
			if err != nil || len(done.Records) != 2 {
				t.Fatalf("%+v, %v", done, err)
			}
			q.Start(victim)
			q.AwaitReady()
			q.expectEachOnce()
		}
	})
}

func TestMirrorWritesNotesBack(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		q.fail(3)
		host := q.r.Net.Host("mirror")
		mirror := testkit.Must(source.New(source.Options{
			Name: "old", Seeds: q.Addrs(), Dial: host.Dial,
			Login: func() (*clientconfig.File, error) { return nil, nil },
		}))
		defer mirror.Close()

		note := map[source.Key]source.Committed{{Topic: "dlq.jobs"}: {Offset: 1, Metadata: "1+1"}}
		testkit.NoErr(t, mirror.Commit(t.Context(), notes, note))
		if n := q.pending(); n != 1 {
			t.Errorf("%d dead-letter records are left", n)
		}
	})
}
