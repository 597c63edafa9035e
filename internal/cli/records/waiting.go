package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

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
		w.print(err)
	}
	w.last = time.Now()
}

func (w *waiting) print(err error) { ui.Printf(w.w, "chronik: waiting: %s\n", kafkaerr.Text(err)) }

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

// obstacle returns the reason why records of the topics cannot be read or written at present, or nil.
func obstacle(ctx context.Context, cl *kgo.Client, topics ...string) error {
	for _, topic := range topics {
		if err := topicObstacle(ctx, cl, topic); err != nil {
			return err
		}
	}
	return nil
}

func topicObstacle(ctx context.Context, cl *kgo.Client, topic string) error {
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

// passes reports whether an error of a request ends when the brokers run again. An unknown topic does not appear by
// itself.
func passes(err error) bool {
	ke := (*kerr.Error)(nil)
	return !errors.As(err, &ke) || (ke.Retriable && !errors.Is(err, kerr.UnknownTopicOrPartition))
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
