package record

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

var sampleMarkers = []Marker{
	{ProducerID: 1 << 40, Epoch: 7, Commit: true, Coordinator: 9, First: 1 << 50, Timestamp: 5000},
	{Timestamp: NoTimestamp},
}

// TestMarkers: a marker is a control batch as Kafka's clients read it, and has its own values, also at its place in the
// log.
func TestMarkers(t *testing.T) {
	for _, m := range sampleMarkers {
		b := EndMarker(m)
		Stamp(b, 77, 3)
		h, n, err := ParseBatch(b)
		marks := h.IsControl() && h.IsTransactional() && h.BaseSequence() == NoSequence
		if err != nil || n != len(b) || !marks {
			t.Fatalf("%d of %d bytes, attributes %b, sequence %d, %v", n, len(b), h.Attributes(), h.BaseSequence(), err)
		}
		if got, ok := h.Marker(); got != m || !ok {
			t.Errorf("%+v (%v), want %+v", got, ok, m)
		}
		var (
			key   kmsg.ControlRecordKey
			value kmsg.EndTxnMarker
		)
		r := collect(t, b)[0]
		if err := key.ReadFrom(r.Key); err != nil || (key.Type == kmsg.ControlRecordKeyTypeCommit) != m.Commit ||
			key.Version != 0 {
			t.Errorf("key %+v, %v", key, err)
		}
		if err := value.ReadFrom(r.Value); err != nil || value.CoordinatorEpoch != m.Coordinator || value.Version != 0 {
			t.Errorf("value %+v, %v", value, err)
		}
	}
}

func TestOtherBatchesAreNoMarkers(t *testing.T) {
	r := Record{
		Key:     make([]byte, 4),
		Value:   make([]byte, 6),
		Headers: []HeaderField{{Key: firstHeader, Value: make([]byte, 8)}},
	}
	unknown, short, without := r, r, r
	unknown.Key, short.Value, without.Headers = []byte{0, 0, 0, 2}, make([]byte, 5), nil
	for name, b := range map[string][]byte{
		"no control batch": build(t, &Builder{}, r),
		"two records":      build(t, &Builder{Control: true}, r, r),
		"unknown type":     build(t, &Builder{Control: true}, unknown),
		"short value":      build(t, &Builder{Control: true}, short),
		"no first offset":  build(t, &Builder{Control: true}, without),
	} {
		h, _, err := ParseBatch(b)
		if err != nil {
			t.Fatal(err)
		}
		if m, ok := h.Marker(); ok {
			t.Errorf("%s: %+v", name, m)
		}
	}
}

// FuzzMarker reads any bytes as a marker. A marker is the same after an encoding.
func FuzzMarker(f *testing.F) {
	testkit.AddCorpus(f)
	for _, m := range sampleMarkers {
		f.Add(EndMarker(m))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		h, err := Header(b)
		if err != nil {
			return
		}
		m, ok := h.Marker()
		if !ok {
			return
		}
		h, _, err = ParseBatch(EndMarker(m))
		if err != nil {
			t.Fatal(err)
		}
		if again, ok := h.Marker(); !ok || again != m {
			t.Fatalf("%+v (%v), was %+v", again, ok, m)
		}
	})
}
