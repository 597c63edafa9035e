package past

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// restored is the content of a restored cluster.
type restored struct {
	// ends and offsets have the end and the committed offset of each partition of the source.
	ends, offsets map[int32]int64
	// copies counts the committed records in the target, by transaction.
	copies map[string]int
}

// read reads both topics from node 1, and the offsets of the copiers.
func read(t *testing.T, c *harness.Cluster) *restored {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(c.Node(1).Kafka), kgo.ConsumeTopics(source, target),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.MetadataMinAge(100*time.Millisecond)))
	defer cl.Close()
	adm := kadm.NewClient(cl)
	r := &restored{ends: map[int32]int64{}, offsets: map[int32]int64{}, copies: map[string]int{}}
	var ends kadm.ListedOffsets
	// The metadata also names the nodes that have not joined yet, and the client may ask one of them.
	c.Eventually(waitTimeout, "the offsets", func() (err error) {
		ends, err = adm.ListEndOffsets(ctx, source, target)
		offsets, fetchErr := adm.FetchOffsets(ctx, copiers)
		offsets.Each(func(o kadm.OffsetResponse) { r.offsets[o.Partition] = o.At })
		return cmp.Or(err, ends.Error(), fetchErr, offsets.Error())
	})
	unread := 0
	ends.Each(func(o kadm.ListedOffset) { unread += int(min(o.Offset, 1)) })
	for unread > 0 {
		fs := cl.PollFetches(ctx)
		testkit.NoErr(t, fs.Err())
		for _, rec := range fs.Records() {
			if rec.Offset+1 == ends[rec.Topic][rec.Partition].Offset {
				unread--
			}
			r.add(t, rec)
		}
	}
	return r
}

func (r *restored) add(t *testing.T, rec *kgo.Record) {
	switch {
	case rec.Topic == source:
		if string(rec.Value) != (place{rec.Partition, r.ends[rec.Partition]}).value() {
			t.Fatalf("%s-%d has %.20q at offset %d", source, rec.Partition, rec.Value, rec.Offset)
		}
		r.ends[rec.Partition]++
	case !rec.Attrs.IsControl():
		r.copies[string(rec.Key)]++
	}
}

// check compares the cluster of a restore point with the history, and returns the numbers of whole and of half
// transactions.
func (r *restored) check(t *testing.T, l *load, at time.Time) (whole, halves int) {
	for p, acked := range l.acked {
		end, offset := r.ends[int32(p)], r.offsets[int32(p)]
		if end < int64(len(acked)) && acked[end].Before(at) {
			t.Errorf("%s-%d lacks offset %d, which was acknowledged %v earlier", source, p, end, at.Sub(acked[end]))
		}
		if offset > end {
			t.Errorf("the group skips records: %s-%d ends at %d, its offset is %d", source, p, end, offset)
		}
	}
	for _, txn := range l.transactions {
		copies, passed := r.copies[txn.name], 0
		for _, rec := range txn.records {
			if rec.offset < r.offsets[rec.partition] {
				passed++
			}
		}
		switch committed := !txn.committedAt.IsZero(); {
		case txn.aborted && copies > 0:
			t.Errorf("the aborted transaction %s has %d committed records", txn.name, copies)
		case copies == len(txn.records) && passed == copies:
			whole++
		case committed && txn.committedAt.Before(at):
			t.Errorf("transaction %s was committed %v earlier: of its %d records, %d are copied and %d are passed",
				txn.name, at.Sub(txn.committedAt), len(txn.records), copies, passed)
		case copies > 0 || committed && passed > 0:
			halves++
		}
	}
	return whole, halves
}
