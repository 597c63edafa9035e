package topic

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/objstore/layout"
	"chronik/internal/storage/record"
)

// The copy ends with the settings of the old topic. But the old retention would delete the restored records at once.
func TestFinalSettingsKeepAllRecords(t *testing.T) {
	old := layout.StoredTopic{Topic: layout.Topic{Configs: map[string]string{
		"cleanup.policy": "compact", "segment.ms": "60000", "retention.ms": "1000",
	}}}

	got := maps.Clone(copySettings)
	for _, change := range finalSettings(old) {
		delete(got, change.Name)
		if change.Op == kadm.SetConfig {
			got[change.Name] = *change.Value
		}
	}

	want := map[string]string{
		"cleanup.policy": "compact", "segment.ms": "60000", "retention.ms": "-1", "retention.bytes": "-1",
	}
	if !maps.Equal(got, want) {
		t.Errorf("the copy ends with %v, want %v", got, want)
	}
}

// An interrupted restore continues only in a topic whose last record is that of the backup.
func TestEqualRecords(t *testing.T) {
	stored := record.Record{
		Offset: 99, Timestamp: 1000, Key: []byte("k"), Headers: []record.HeaderField{{Key: "h", Value: []byte("1")}},
	}
	for _, c := range []struct {
		name   string
		change func(*kgo.Record)
		want   bool
	}{
		{"offset", func(r *kgo.Record) { r.Offset = 3 }, true},
		{"timestamp", func(r *kgo.Record) { r.Timestamp = time.UnixMilli(1001) }, false},
		{"key", func(r *kgo.Record) { r.Key = []byte("x") }, false},
		{"empty value for a tombstone", func(r *kgo.Record) { r.Value = []byte{} }, false},
		{"header", func(r *kgo.Record) { r.Headers[0].Value = []byte("2") }, false},
	} {
		written := &kgo.Record{
			Timestamp: time.UnixMilli(1000), Key: []byte("k"),
			Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("1")}},
		}
		c.change(written)
		if got := equalRecords(stored, written); got != c.want {
			t.Errorf("with another %s, equal is %v", c.name, got)
		}
	}
}
