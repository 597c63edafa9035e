package broker

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/vfs"
)

// TestOffsetsWithAMadeUpEpoch: a consumer continues at its offset, also if the leader epoch that came with it is below
// the partition's first one. Clients that know no epoch commit and seek with 0.
func TestOffsetsWithAMadeUpEpoch(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"))
	for k := range 10 {
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(k))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	continues := func(what string, opts ...kgo.Opt) {
		t.Helper()
		rs := client(t, cfg, opts...).PollFetches(t.Context())
		if err := rs.Err(); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if got := rs.Records()[0].Offset; got != 5 {
			t.Errorf("%s: continues at offset %d, want 5", what, got)
		}
	}
	adm := kadm.NewClient(cl)
	for epoch := range int32(2) {
		var os kadm.Offsets
		os.Add(kadm.Offset{Topic: "t", At: 5, LeaderEpoch: epoch})
		group := fmt.Sprint("g", epoch)
		if err := adm.CommitAllOffsets(t.Context(), group, os); err != nil {
			t.Fatal(err)
		}
		continues(fmt.Sprint("a commit with epoch ", epoch), kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"))
		at := map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(5).WithEpoch(epoch)}}
		continues(fmt.Sprint("a seek with epoch ", epoch), kgo.ConsumePartitions(at))
	}
}
