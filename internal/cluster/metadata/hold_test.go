package metadata

import (
	"bytes"
	"testing"
)

// When the last hold has ended, the Image has its earlier bytes.
func TestReleaseLeavesNoTraceOfTheRescue(t *testing.T) {
	m := cluster(t, 3)
	first, second := m.placed("first", 1), m.placed("second", 2)
	before := m.img()
	img := before.WithHolds(RestoreInfo{From: "old", At: 1})
	for k, p := range []*Partition{first, second} {
		if len(img.Held()) != 2-k {
			t.Fatalf("the holds are %v", img.Held())
		}
		w := newWork(img)
		if _, err := w.apply(&ReleaseTopics{Topics: []TopicID{p.TopicID, NewTopicID()}}); err != nil {
			t.Fatal(err)
		}
		img = w.done()
	}
	if got := encoded(t, img); !bytes.Equal(got, encoded(t, before)) {
		t.Errorf("%s", got)
	}
}
