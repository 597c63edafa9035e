package metadata

import (
	"fmt"
	"runtime"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup"
)

// manyPartitions returns a metadata group with that many partitions, 100 a topic.
func manyPartitions(t testing.TB, n int) *meta {
	t.Helper()
	m := cluster(t, 3)
	for i := range n / 100 {
		m.must(&CreateTopics{
			Topics: []NewTopic{
				{Name: fmt.Sprintf("topic-%d", i), ID: topicID(i), Partitions: 100, ReplicationFactor: 3},
			},
		})
	}
	if got := m.sm.Image().RaftGroupCount(); got < n {
		t.Fatalf("%d groups, want %d", got, n)
	}
	return m
}

// alteration changes a setting of one of the topics.
func alteration(t testing.TB, n, topics int) []byte {
	t.Helper()
	v := fmt.Sprint(1<<20 + n)
	data, err := Encode(&AlterConfigs{Resources: []AlterResource{{
		Type: ResourceTopic, Name: fmt.Sprintf("topic-%d",
			n%topics), Ops: []ConfigAlterOp{{Name: "retention.ms", Value: &v}},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// A capture and the command after it copy a path of the trees, not the trees,
// so their allocations do not grow with the partitions. The test counts them and measures no time.
func TestCaptureAllocates(t *testing.T) {
	if testkit.Racing {
		t.Skip("the race detector changes what is allocated")
	}
	perCapture := func(partitions int) uint64 {
		m := manyPartitions(t, partitions)
		const captures = 200
		entries := make([]raftgroup.Entry, captures)
		for i := range entries {
			m.index++
			entries[i] = raftgroup.Entry{Index: m.index, Data: alteration(t, i, partitions/100)}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for i := range entries {
			c, err := m.sm.Capture()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := m.sm.Apply(entries[i : i+1]); err != nil {
				t.Fatal(err)
			}
			c.Release()
		}
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / captures
	}
	few, many := perCapture(200), perCapture(10_000)
	t.Logf("%d bytes with 200 partitions, %d with 10,000", few, many)
	if many > 4*few {
		t.Errorf("a capture and a command allocate %d bytes with 10,000 partitions, %d with 200", many, few)
	}
}
