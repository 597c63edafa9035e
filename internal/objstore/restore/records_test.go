//go:build integration

package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/record"
)

// archivedOrders uploads a disk and returns the backup of orders-0.
func archivedOrders(t *testing.T, disk *vfs.MemFS) (*layout.Cluster, *layout.Manifest) {
	t.Helper()
	b := buckettest.NewMem()
	upload(t, disk, b, everything)
	cl := must(layout.New(b).Cluster(archived))
	for _, g := range must(cl.RaftGroups(t.Context())) {
		if m := must(cl.Newest(t.Context(), g, nil)); m.Kind == ident.KindPartition && m.Partition == 0 {
			return cl, m
		}
	}
	t.Fatal("no snapshot of orders-0")
	return nil, nil
}

// TestReadRecords: the records of an archived partition come in order from any offset on, and a missing one is an
// error.
func TestReadRecords(t *testing.T) {
	disk, records := survivor(t, true)
	cl, m := archivedOrders(t, disk)
	r := must(ReadRecords(t.Context(), cl, m))
	if r.Count != records || r.LeftOut != 0 || !r.Dense {
		t.Fatalf("%d records, %d left out, want %d", r.Count, r.LeftOut, records)
	}
	read := func() error {
		var next int64
		err := r.Each(t.Context(), func(r record.Record) error {
			if r.Offset != next {
				t.Fatalf("offset %d, want %d", r.Offset, next)
			}
			next++
			return nil
		})
		if err == nil && next != records {
			t.Fatalf("it ends at %d, want %d", next, records)
		}
		return err
	}
	noErr(t, read())
	r.next++
	if err := read(); !errors.Is(err, errGap) {
		t.Fatalf("the last record is missing: %v", err)
	}
	m.Files = append(m.Files[:1:1], m.Files[2:]...)
	if err := read(); !errors.Is(err, errGap) {
		t.Fatalf("the first segment is missing: %v", err)
	}
}

// TestReadRecordsOfTransactions: records of aborted and of open transactions are left out, and so are markers. The
// transactions of several producers overlap and reach over segments.
func TestReadRecordsOfTransactions(t *testing.T) {
	disk := vfs.NewCrashableMem()
	cl, stop := node(t, disk)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	small := "8192"
	must(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, map[string]*string{"segment.bytes": &small}, "orders"))
	var want []string
	n := 0
	write := func(cl *kgo.Client, stays bool) {
		for range 3 {
			value := fmt.Sprint(n, strings.Repeat("x", 1000))
			noErr(t, cl.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
			n++
			if stays {
				want = append(want, value)
			}
		}
	}
	var producers []*kgo.Client
	for i := range 3 {
		p := must(kgo.NewClient(kgo.SeedBrokers(kadmSeed(cl)), kgo.DefaultProduceTopic("orders"),
			kgo.TransactionalID(fmt.Sprint(i))))
		defer p.Close()
		producers = append(producers, p)
	}
	for round := range 6 {
		for i, p := range producers {
			noErr(t, p.BeginTransaction())
			write(p, (round+i)%2 == 0)
		}
		write(cl, true)
		for i, p := range producers {
			noErr(t, p.EndTransaction(ctx, kgo.TransactionEndTry((round+i)%2 == 0)))
		}
	}
	noErr(t, producers[0].BeginTransaction())
	write(producers[0], false)
	write(cl, true)
	stop()

	from, m := archivedOrders(t, disk)
	r := must(ReadRecords(t.Context(), from, m))
	if left := int64(n - len(want)); r.Count != int64(len(want)) || r.LeftOut != left || r.Dense {
		t.Errorf("%d records, %d left out, want %d and %d", r.Count, r.LeftOut, len(want), left)
	}
	var got []string
	noErr(t, r.Each(t.Context(), func(rec record.Record) error {
		got = append(got, string(rec.Value))
		return nil
	}))
	if !slices.Equal(got, want) {
		t.Errorf("%d records, want %d", len(got), len(want))
	}
}
