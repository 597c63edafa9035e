package partition

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/storage/txnmarker"
)

func TestProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := newPartition(t)
		first := txnmarker.TxnRef{Number: txnmarker.Number{Term: 1, Index: 5}}
		write := func(b []byte, of txnmarker.TxnRef) {
			t.Helper()
			if r := appendTo(t, p, b, AppendOptions{TxnRef: of}); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		write(build(t, 3, 1, 1, 4, 2, 0), txnmarker.TxnRef{})
		write(txnBatch(t, 5, 0, 0, 2), first)
		write(txnBatch(t, 6, 0, 0, 2), first)
		time.Sleep(time.Minute)
		p.Mark([]txnmarker.Marker{{TxnRef: first, ProducerID: 6, Epoch: 1}, {TxnRef: first, ProducerID: 7}},
			func(error) {})
		want := []Producer{
			{ID: 4, Epoch: 2, LastSequence: 2, Idle: time.Minute, FirstOffset: -1},
			{ID: 5, LastSequence: 1, Idle: time.Minute, FirstOffset: 3},
			{ID: 6, Epoch: 1, LastSequence: -1, FirstOffset: -1},
			{ID: 7, LastSequence: -1, FirstOffset: -1},
		}
		if got := p.Producers(); !slices.Equal(got, want) {
			t.Errorf("%+v\nwant %+v", got, want)
		}
		time.Sleep(time.Duration(DefaultConfig().ProducerMaxAgeMs) * time.Millisecond)
		if got := p.Producers(); len(got) != 1 || got[0].ID != 5 {
			t.Errorf("after a day: %+v", got)
		}
		p.sm.RoleChanged(ident.NodeID(2), 2, false)
		if got := p.Producers(); len(got) != 4 {
			t.Errorf("on a follower: %+v", got)
		}
	})
}
