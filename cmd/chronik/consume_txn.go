package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/operate"
	"chronik/internal/task"
)

// outcomePatience is how long consume asks for the outcome of a transaction. It is enough for a change of the leader.
const outcomePatience = 15 * time.Second

// uncommitted finds the records of aborted and of open transactions among those that consume prints. A nil one finds
// none.
type uncommitted struct {
	// outcomes is nil if the output has no place for the outcome. Then there is only one warning.
	outcomes *operate.Outcomes
	warnings *warnings
	// txns has the transactions of the records of the last poll.
	txns map[*kgo.Record]*operate.Txn
	// printed has the producers with printed records in a transaction that has not ended, by partition.
	printed map[[2]int64]bool
}

// openUncommitted returns nil if the command prints only committed records, or if the user has asked for the others
// and the output has no place for a mark.
func (f *consumeFlags) openUncommitted(ctx context.Context, topic string, chosen bool, w *warnings,
) (u *uncommitted, closeClient func(), err error) {
	if f.isolation == "read_committed" || chosen && !f.json {
		return nil, func() {}, nil
	}
	u = &uncommitted{warnings: w, txns: map[*kgo.Record]*operate.Txn{}, printed: map[[2]int64]bool{}}
	if !f.json {
		return u, func() {}, nil
	}
	cl, err := f.b.client(ctx) // on the consumer's connection, a question would wait behind its fetch
	if err != nil {
		return nil, nil, err
	}
	u.outcomes = operate.New(cl, nil).Outcomes(topic)
	return u, cl.Close, nil
}

// isCommit reports whether a marker ends its transaction with a commit. Its key has a version and the type.
func isCommit(marker *kgo.Record) bool { return bytes.Equal(marker.Key, []byte{0, 0, 0, 1}) }

// polled assigns records to their transactions. Most of these have their markers in the same response.
func (u *uncommitted) polled(fetches kgo.Fetches) {
	if u == nil || u.outcomes == nil {
		return
	}
	clear(u.txns)
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		open := operate.Txns{}
		for _, rec := range p.Records {
			switch {
			case !rec.Attrs.IsTransactional():
			case rec.Attrs.IsControl():
				open.End(rec.ProducerID, isCommit(rec))
			default:
				u.txns[rec] = open.Of(rec.Partition, rec.ProducerID, rec.Offset)
			}
		}
	})
}

// ended warns if a marker aborts records that were printed without a mark.
func (u *uncommitted) ended(marker *kgo.Record) {
	if u == nil {
		return
	}
	producer := [2]int64{int64(marker.Partition), marker.ProducerID}
	if u.printed[producer] && !isCommit(marker) {
		u.warnings.once("records of an aborted transaction were printed: --isolation read_committed leaves them out, " +
			"and --json marks them")
	}
	delete(u.printed, producer)
}

// mark returns the printed form of a record. If that is JSON and the record is not committed, it gets one more field.
func (u *uncommitted) mark(ctx context.Context, line []byte, rec *kgo.Record) ([]byte, error) {
	if u == nil || !rec.Attrs.IsTransactional() {
		return line, nil
	}
	if u.outcomes == nil {
		u.printed[[2]int64{int64(rec.Partition), rec.ProducerID}] = true
		return line, nil
	}
	outcome := u.outcomeOf(ctx, rec)
	if outcome != operate.OutcomeCommitted {
		line = fmt.Appendf(bytes.TrimSuffix(line, []byte("}\n")), ",\"transaction\":%q}\n", outcome)
	}
	return line, ctx.Err()
}

func (u *uncommitted) outcomeOf(ctx context.Context, rec *kgo.Record) operate.Outcome {
	t := u.txns[rec]
	if t.Settled() {
		return t.Outcome
	}
	ctx, cancel := context.WithTimeout(ctx, outcomePatience)
	defer cancel()
	for {
		outcome, err := u.outcomes.Of(ctx, t)
		if err == nil {
			return outcome
		}
		if !task.Sleep(ctx, retryPause) {
			t.GiveUp()
			return outcome
		}
	}
}
