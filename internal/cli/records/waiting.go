package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/schema/schemaclient"
)

// waiting reports why a command that runs long makes no progress, and that it goes on.
type waiting struct {
	w    io.Writer
	last time.Time // of the last obstacle; zero if the command makes progress
}

// stopped reports an obstacle, unless the command waits already.
func (w *waiting) stopped(err error) {
	if w.last.IsZero() {
		fmt.Fprintf(w.w, "chronik: waiting: %s\n", kafkaerr.Text(err))
	}
	w.last = time.Now()
}

// answered notes that the brokers answer. The client may still try to join its consumer group again.
func (w *waiting) answered() {
	if time.Since(w.last) > 2*silence {
		w.goesOn()
	}
}

func (w *waiting) goesOn() {
	if !w.last.IsZero() {
		fmt.Fprintln(w.w, "chronik: connected again")
	}
	w.last = time.Time{}
}

// obstacle returns the reason why no records of the topic can be read or written at present, or nil.
func obstacle(ctx context.Context, cl *kgo.Client, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, connect.AskTimeout)
	defer cancel()
	resp, err := connect.MetadataRequest(topic).RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("no broker answers: %w", err)
	}
	if err := connect.TopicError(resp); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.Leader < 0 {
			return fmt.Errorf("partition %d of topic %s: %w", p.Partition, topic, kerr.LeaderNotAvailable)
		}
	}
	return nil
}

// repeats reports whether the client goes on by itself after an error that it returned from a poll.
func repeats(err error) bool {
	lost, session, ke := (*kgo.ErrDataLoss)(nil), (*kgo.ErrGroupSession)(nil), (*kerr.Error)(nil)
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &lost), kerr.IsRetriable(err),
		kgo.IsRetryableBrokerErr(err):
		return true
	case errors.As(err, &session):
		// The client joins the consumer group again after every error. It is in vain if the broker refuses the member
		// for good.
		return !errors.As(err, &ke) || errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration)
	}
	return false
}

// passes reports whether an error of a request ends when the brokers run again. An unknown topic does not appear by
// itself.
func passes(err error) bool {
	ke := (*kerr.Error)(nil)
	return !errors.As(err, &ke) || ke.Retriable && !errors.Is(err, kerr.UnknownTopicOrPartition)
}

// maxWarnings limits the different warnings about the records of one command.
const maxWarnings = 20

// warnings prints each warning about records once. Consume and produce use it.
type warnings struct {
	w    io.Writer
	seen map[string]bool
}

func newWarnings(w io.Writer) *warnings { return &warnings{w, map[string]bool{}} }

func (w *warnings) once(text string) { w.onceAt("", text) }

// onceAt begins the warning with the place of its first record.
func (w *warnings) onceAt(place, text string) {
	if !w.seen[text] && len(w.seen) < maxWarnings {
		w.seen[text] = true
		ui.Warn(w.w, place+schemaclient.Printable(text))
	}
}

// retryPause is the time between two polls that have only errors. The client makes no pause after errors that it keeps.
const retryPause = 100 * time.Millisecond

// pollStored polls until there is more than errors of partitions that the client retries, or until ctx ends. It reports
// the partitions whose records cannot be read. Otherwise the command would wait silently for a lost object.
func (r *reading) pollStored(ctx context.Context) kgo.Fetches {
	for {
		fetches := r.cl.PollFetches(ctx)
		retried := true
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				delete(r.unreadable, p.Partition)
			}
			if errors.Is(p.Err, kerr.KafkaStorageError) && !r.unreadable[p.Partition] {
				r.unreadable[p.Partition] = true
				fmt.Fprintf(r.waiting.w, "chronik: waiting: %s-%d: %v\n", p.Topic, p.Partition,
					kafkaerr.ExplainFetch(p.Err))
			}
			if errors.Is(p.Err, kerr.CorruptMessage) && !r.unreadable[p.Partition] {
				r.unreadable[p.Partition] = true
				fmt.Fprintf(r.waiting.w, "chronik: waiting: %s-%d: the next batch is damaged; 'chronik health' says "+
					"if it cannot be repaired\n", p.Topic, p.Partition)
			}
			retried = retried && p.Topic != "" && len(p.Records) == 0 && kerr.IsRetriable(p.Err)
		})
		if !retried || !task.Sleep(ctx, retryPause) {
			return fetches
		}
	}
}
