package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/connect"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// outcomeTimeout is how long consume asks for the outcome of a transaction. It is enough for a change of the leader.
const outcomeTimeout = 15 * time.Second

// ends returns the offsets up to which the command can read now. It warns if --exit-at-end stops before the last record
// because of an open transaction.
func (f *consumeFlags) ends(ctx context.Context, adm records.OffsetLister, topic string) (kadm.ListedOffsets, error) {
	// The ends come first. Otherwise records that arrive between the two answers would count as hidden.
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err := cmp.Or(err, ends.Error()); err != nil || f.isolation != "read_committed" {
		return ends, err
	}
	stable, err := adm.ListCommittedOffsets(ctx, topic)
	if err := cmp.Or(err, stable.Error()); err != nil || !f.exitAtEnd {
		return stable, err
	}
	var hidden []string
	for p, end := range ends[topic] {
		if n := end.Offset - stable[topic][p].Offset; n > 0 && (f.partition < 0 || f.partition == p) {
			f.blocked = append(f.blocked, topicPartition{topic, p})
			hidden = append(hidden, fmt.Sprintf("%d of %s-%d", n, topic, p))
		}
	}
	if len(hidden) > 0 {
		slices.Sort(hidden)
		const most = 5
		if len(hidden) > most {
			hidden = append(hidden[:most], fmt.Sprintf("further partitions: %d", len(hidden)-most))
		}
		f.only.warnings.once("open transactions hide the last offsets of partitions (" + strings.Join(hidden, ", ") +
			"), so committed records may be missing: 'chronik txn list' shows the transactions")
	}
	return stable, nil
}

// dropAborted removes from left the ranges that have only aborted records before an open transaction. The client hides
// these, and their marker does not arrive until that transaction ends. It asks the leaders after an empty poll.
func (r *reading) dropAborted(ctx context.Context, printed kgo.Fetches) error {
	printed.EachPartition(func(p kgo.FetchTopicPartition) {
		key := topicPartition{p.Topic, p.Partition}
		if s, ok := r.left[key]; ok && len(p.Records) > 0 {
			r.left[key] = span{p.Records[len(p.Records)-1].Offset + 1, s.to}
		}
	})
	if len(r.blocked) == 0 || printed.NumRecords() > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, connect.AskTimeout)
	defer cancel()
	// After an error, the next empty poll asks again.
	client := records.New(r.cl, nil)
	var topic kadm.TopicDetail
	for _, p := range r.blocked {
		s, ok := r.left[p]
		if !ok {
			continue
		}
		if topic.Topic != p.topic {
			topic, _ = client.Topic(ctx, p.topic)
		}
		if next, err := client.WaitingAt(ctx, topic, p.partition, s.from); err == nil && next.Offset >= s.to {
			delete(r.left, p)
			if err := r.checkFirst(p.topic, &kgo.Record{Offset: next.Offset}); err != nil {
				return err
			}
		}
	}
	return nil
}

// hidesAborted reports whether the command leaves out aborted records. By default it does, unless the output marks
// them, or the user has named the record.
func (f *consumeFlags) hidesAborted() bool {
	return f.isolation == "read_committed" || (f.isolation == "" && !f.json && !f.exactOffset)
}

// uncommitted finds the records of aborted and of open transactions among those that consume prints. A nil one finds
// none.
type uncommitted struct {
	outcomes map[string]*records.Outcomes // by topic
	// marks: the output has a place for the outcome. Otherwise there are warnings.
	marks, hidesAborted bool
	warnings            *warnings
	// txns has the transactions of the records of the last poll.
	txns map[*kgo.Record]*records.Txn
	// printed has the transactions with printed records whose markers have not arrived, by partition and producer.
	printed map[partitionProducer]*records.Txn
}

type partitionProducer struct {
	topicPartition
	producer int64
}

func producerOf(rec *kgo.Record) partitionProducer {
	return partitionProducer{topicPartition{rec.Topic, rec.Partition}, rec.ProducerID}
}

// openUncommitted returns nil if the command prints only committed records, or if the user has asked for the others
// and the output has no place for a mark.
func (f *consumeFlags) openUncommitted(ctx context.Context, topics []string,
) (u *uncommitted, closeClient func(), err error) {
	if f.isolation == "read_committed" || (f.isolation == "read_uncommitted" && !f.json) {
		return nil, func() {}, nil
	}
	cl, err := f.b.Client(ctx) // on the consumer's connection, a question would wait behind its fetch
	if err != nil {
		return nil, nil, err
	}
	return &uncommitted{
		outcomes: outcomesOf(cl, topics), marks: f.json, hidesAborted: f.hidesAborted(), warnings: f.only.warnings,
		printed: map[partitionProducer]*records.Txn{},
	}, cl.Close, nil
}

func outcomesOf(cl *kgo.Client, topics []string) map[string]*records.Outcomes {
	byTopic := map[string]*records.Outcomes{}
	for _, topic := range topics {
		byTopic[topic] = records.New(cl, nil).Outcomes(topic)
	}
	return byTopic
}

// polled assigns records to their transactions. Most of these have their markers in the same response.
func (u *uncommitted) polled(fetches kgo.Fetches) {
	if u == nil {
		return
	}
	u.txns = records.TxnsOf(fetches)
}

// ended warns if a marker aborts records that were printed without a mark.
func (u *uncommitted) ended(marker *kgo.Record) {
	if u == nil {
		return
	}
	producer := producerOf(marker)
	if u.printed[producer] != nil && !records.IsCommit(marker) {
		warnOfOutcome(u.warnings, adminapi.OutcomeAborted)
	}
	delete(u.printed, producer)
}

func warnOfOutcome(w *warnings, outcome adminapi.Outcome) {
	w.once("records of " + outcome.Describe() + " were printed: --isolation read_committed prints only " +
		"committed ones, and --json marks the others")
}

// warnOfUnended asks for the outcomes of the printed transactions whose markers the command has not read, and warns of
// those that are not committed. After Ctrl-C it does nothing.
func (r *reading) warnOfUnended(ctx context.Context) {
	u := r.uncommitted
	if u == nil || len(u.printed) == 0 || ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, outcomeTimeout)
	defer cancel()
	for p, t := range u.printed {
		if outcome := u.outcomes[p.topic].Await(ctx, t, outcomeTimeout); outcome != adminapi.OutcomeCommitted {
			warnOfOutcome(u.warnings, outcome)
		}
	}
}

// outcomeOf returns the outcome with which a record is printed. The error is that of the context.
func (u *uncommitted) outcomeOf(ctx context.Context, rec *kgo.Record) (adminapi.Outcome, error) {
	if u == nil || !rec.Attrs.IsTransactional() {
		return adminapi.OutcomeCommitted, nil
	}
	outcome := u.outcomes[rec.Topic].Await(ctx, u.txns[rec], outcomeTimeout)
	hidden := outcome == adminapi.OutcomeAborted && u.hidesAborted
	if producer := producerOf(rec); !u.marks && !hidden && u.printed[producer] == nil {
		u.printed[producer] = records.Txns{}.Of(rec.Partition, rec.ProducerID, rec.Offset)
	}
	return outcome, ctx.Err()
}
