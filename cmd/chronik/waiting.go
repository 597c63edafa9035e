package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/server/operate"
)

// waiting reports why a command that runs long makes no progress, and that it goes on.
type waiting struct {
	w    io.Writer
	last time.Time // of the last obstacle; zero if the command makes progress
}

// stopped reports an obstacle, unless the command waits already.
func (w *waiting) stopped(err error) {
	if w.last.IsZero() {
		fmt.Fprintf(w.w, "chronik: waiting: %s\n", operate.Text(err))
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
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	resp, err := metadataRequest(topic).RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("no broker answers: %w", err)
	}
	if err := topicError(resp); err != nil {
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

// retryReason is a logger for a client. The client repeats requests without returning their errors; it only logs them.
// The errors of single partitions are in its debug messages, which it writes only while the command is stalled.
type retryReason struct {
	stalled atomic.Bool
	reason  atomic.Pointer[string]
}

// Level implements kgo.Logger.
func (r *retryReason) Level() kgo.LogLevel {
	if r.stalled.Load() {
		return kgo.LogLevelDebug
	}
	return kgo.LogLevelInfo
}

var retriedPartition = regexp.MustCompile(`retrying@[^(]*\(([A-Z_]+): `)

// Log implements kgo.Logger.
func (r *retryReason) Log(_ kgo.LogLevel, _ string, pairs ...any) {
	for i := 0; i+1 < len(pairs); i += 2 {
		if err, ok := pairs[i+1].(error); ok && pairs[i] == "err" {
			text := operate.Text(err)
			r.reason.Store(&text)
		}
		if to, ok := pairs[i+1].(string); ok && pairs[i] == "to" {
			if m := retriedPartition.FindStringSubmatch(to); m != nil {
				text := explain(m[1])
				r.reason.Store(&text)
			}
		}
	}
}

// explain adds the advice on one of Kafka's errors to its name.
func explain(name string) string {
	for _, h := range hints {
		if ke := (*kerr.Error)(nil); errors.As(h.err, &ke) && ke.Message == name {
			return name + ": " + h.hint
		}
	}
	return name
}

// Reason implements produce.Retries.
func (r *retryReason) Reason(stalled bool) string {
	r.stalled.Store(stalled)
	return r.take()
}

// take returns the reason since the last call, or "".
func (r *retryReason) take() string {
	if text := r.reason.Swap(nil); text != nil {
		return *text
	}
	return ""
}
