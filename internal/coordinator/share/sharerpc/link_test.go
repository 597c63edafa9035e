package sharerpc

import (
	"errors"
	"reflect"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/share/sharestate"
)

func FuzzUpdates(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(encodeUpdates(7, []sharestate.Update{
		{Kind: sharestate.Open, Group: "g", Partition: 9, Member: "m", Offset: -1},
		{Kind: sharestate.Write, Group: "g", Number: 3, Runs: []sharestate.Run{
			{First: 3, End: 5, FailedDeliveries: 1},
		}},
	}))
	f.Fuzz(func(t *testing.T, b []byte) {
		shard, updates, err := decodeUpdates(b)
		if err != nil {
			return
		}
		again, same, err := decodeUpdates(encodeUpdates(shard, updates))
		if err != nil || again != shard || !reflect.DeepEqual(same, updates) {
			t.Fatalf("%+v was read as %+v: %v", updates, same, err)
		}
	})
}

func TestLeadersCannotGiveTheUpdatesOfOperators(t *testing.T) {
	for _, kind := range []sharestate.Kind{0, sharestate.Reset, sharestate.Delete} {
		if _, _, err := decodeUpdates(encodeUpdates(7, []sharestate.Update{{Kind: kind}})); !errors.Is(err,
			errMessage) {
			t.Errorf("kind %d: %v", kind, err)
		}
	}
}
