package sharerpc

import (
	"errors"
	"reflect"
	"testing"

	"chronik/internal/coordinator/share/sharestate"
)

func FuzzOrders(f *testing.F) {
	f.Add(encodeOrders(7, []sharestate.Order{
		{Kind: sharestate.Open, Group: "g", Partition: 9, Member: "m", Offset: -1},
		{Kind: sharestate.Store, Group: "g", Number: 3, Runs: []sharestate.Run{{First: 3, End: 5, Tries: 1}}},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		shard, orders, err := decodeOrders(b)
		if err != nil {
			return
		}
		again, same, err := decodeOrders(encodeOrders(shard, orders))
		if err != nil || again != shard || !reflect.DeepEqual(same, orders) {
			t.Fatalf("%+v was read as %+v: %v", orders, same, err)
		}
	})
}

func TestLeadersCannotGiveTheOrdersOfOperators(t *testing.T) {
	for _, kind := range []sharestate.Kind{0, sharestate.Reset, sharestate.Delete} {
		if _, _, err := decodeOrders(encodeOrders(7, []sharestate.Order{{Kind: kind}})); !errors.Is(err, errMessage) {
			t.Errorf("kind %d: %v", kind, err)
		}
	}
}
