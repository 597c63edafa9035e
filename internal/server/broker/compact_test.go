package broker

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
)

// TestCompactByRequest: a pass that an administrator asks for also covers the active segment.
func TestCompactByRequest(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	policy := "compact"
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 2, 1, map[string]*string{"cleanup.policy": &policy},
		"t"); err != nil {
		t.Fatal(err)
	}
	for n := range 10 {
		if err := cl.ProduceSync(t.Context(),
			&kgo.Record{
				Topic: "t", Partition: int32(n % 2), Key: []byte("k"),
				Value: fmt.Append(nil, n),
			}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	got, err := view{b}.Compact(t.Context(), "t", 0, true)
	if err != nil || len(got.Partitions) != 1 || got.Partitions[0].State != api.CompactionClean ||
		got.Partitions[0].Last == nil {
		t.Fatalf("%+v, %v", got, err)
	}
	s := b.session()
	for p, want := range []int64{1, 5} {
		d, err := s.served.partitions.Get(s.meta.Image().TopicPartition("t", int32(p)).RaftGroup).Digest(-1, -1)
		if err != nil || d.Records != want || d.To != 5 {
			t.Errorf("partition %d: %+v, %v, want %d records", p, d, err, want)
		}
	}
	if _, err := (view{b}).Compact(t.Context(), "other", -1, true); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("unknown topic: %v", err)
	}
}
