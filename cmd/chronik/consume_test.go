package main

import (
	"bufio"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestConsumeAMarkerAtTheEnd: the marker of a transaction is not printed, but with --exit-at-end it can be the last
// offset.
func TestConsumeAMarkerAtTheEnd(t *testing.T) {
	format, err := kgo.NewRecordFormatter("%v\n")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	r := &reading{
		consumeFlags: &consumeFlags{}, format: format, out: bufio.NewWriter(&out), left: map[int32]span{0: {0, 3}},
	}
	marker := &kgo.Record{
		Offset: 2,
		Value:  []byte("marker"),
		Attrs:  kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true, Control: true}),
	}
	records := []*kgo.Record{{Value: []byte("a")}, {Offset: 1, Value: []byte("b")}, marker}
	topic := kgo.FetchTopic{Partitions: []kgo.FetchPartition{{Records: records}}}
	if _, err := r.print(t.Context(), kgo.Fetches{{Topics: []kgo.FetchTopic{topic}}}); err != nil {
		t.Fatal(err)
	}
	if err := r.flush(); err != nil || out.String() != "a\nb\n" || len(r.left) != 0 {
		t.Errorf("printed %q, left %v, %v", out.String(), r.left, err)
	}
}
