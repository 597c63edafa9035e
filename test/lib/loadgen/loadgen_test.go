//go:build integration

package loadgen

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestLoadFollowsLeadersAndCountsEachByteOnce(t *testing.T) {
	const step = 200 * time.Millisecond
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, ctx := r.T, r.T.Context()
		site := r.Cluster("site", 3, map[string]string{"cluster.balance_leaders": "false"})
		adm := kadm.NewClient(site.Client())
		testkit.Must(adm.CreateTopic(ctx, 3, 3, nil, "t"))
		// The rate is faster than a lookup.
		kind := Producers{Connections: 3, InFlight: 5, Batches: 1, Records: 2, Size: 10, Rate: 300}
		l := testkit.Must(New(ctx, site.Addrs(), r.Net.Host(inproc.Tester)))
		defer func() { _ = l.Stop() }()
		testkit.NoErr(t, l.Follow("t", nil))
		testkit.NoErr(t, l.Produce("t", kind, nil))
		time.Sleep(step)

		partitions := testkit.Must(adm.Metadata(ctx, "t")).Topics["t"].Partitions
		for move := range 3 { // at last, each partition is back where a producer has used its sequence numbers
			var moves kadm.AlterPartitionAssignmentsReq
			for _, p := range partitions {
				at := (slices.Index(p.Replicas, p.Leader) + move + 1) % 3
				moves.Assign("t", p.Partition, slices.Concat(p.Replicas[at:], p.Replicas[:at]))
			}
			testkit.NoErr(t, testkit.Must(adm.AlterPartitionAssignments(ctx, moves)).Error())
			time.Sleep(step)
			testkit.Must(adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil))
			time.Sleep(3 * step)
		}
		moved := testkit.Must(l.Count())
		time.Sleep(step)
		if later := testkit.Must(l.Count()).Since(moved); moved.Errors == 0 || later.Errors > 0 || later.Records < 108 {
			t.Errorf("until the leaders had moved: %+v; afterwards: %+v", moved, later)
		}

		l.stopping.Store(true)
		time.Sleep(step)
		all := testkit.Must(l.Count())
		stored := all.Records / 2 * int64(len(testkit.Must(newBatch(kind))))
		testkit.Must(l.ReadOnce("t"))
		if twice := testkit.Must(l.Count()).Read; all.Read != stored || twice != 2*stored {
			t.Errorf("of %d bytes, one reader got %d and the other %d", stored, all.Read, twice-all.Read)
		}

		l.produced[0].acked.Add(1)
		if err := l.Stop(); err == nil || !strings.Contains(err.Error(), "were acknowledged") {
			t.Errorf("an acknowledged record is missing, and Stop returns %v", err)
		}
	})
}

func TestOnlyWholeBatchesWithoutGapsCount(t *testing.T) {
	at := func(offset uint64) []byte {
		b := testkit.Must(newBatch(Producers{Records: 2, Size: 10}))
		binary.BigEndian.PutUint64(b, offset)
		return b
	}
	size := len(at(0))
	next, bytes, err := wholeBatches(slices.Concat(at(4), at(6), at(8)[:size-1]), 4)
	if next != 8 || bytes != 2*size || err != nil {
		t.Errorf("the next offset is %d after %d bytes, %v", next, bytes, err)
	}
	if _, _, err := wholeBatches(slices.Concat(at(4), at(7)), 4); err == nil {
		t.Error("a gap was accepted")
	}
}

func TestEventsAreJSONOfOneSize(t *testing.T) {
	for range 1000 {
		if e := Event(180); len(e) != 180 || !json.Valid(e) {
			t.Fatalf("%d bytes: %s", len(e), e)
		}
	}
}

func TestReaderTimesEachBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{Producers: Producers{Records: 2, Size: 10}, sequences: map[int32]int32{}}
		want := []time.Duration{time.Second, 30 * time.Microsecond}
		var batches []byte
		for _, age := range want {
			batch := testkit.Must(newBatch(p.Producers))
			p.stamp(batch, 0, time.Now().Add(-age))
			batches = append(batches, batch...)
		}
		var got []time.Duration
		r := &reader{observe: func(d time.Duration) { got = append(got, d) }}
		r.observeDelays(batches)
		if !slices.Equal(got, want) {
			t.Errorf("the delays are %v, and not %v", got, want)
		}
	})
}
