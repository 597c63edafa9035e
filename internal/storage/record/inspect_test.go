package record

import (
	"bytes"
	"fmt"
	"testing"
)

// inspectorFunc is an Inspector that never waits.
type inspectorFunc func(*View)

func (f inspectorFunc) Inspect(v *View) { f(v) }
func (inspectorFunc) Reserve()          {}

func TestInspectorSeesEachRecord(t *testing.T) {
	var records []Record
	for i, size := range []int{0, windowSize - 40, 30, 30, 5 * LargeRecord, 1} {
		records = append(records, Record{
			Timestamp: int64(1000 - i), Value: append([]byte{}, bytes.Repeat([]byte{byte(i)}, size)...),
			Headers: []HeaderField{{"h", nil}, {"h", fmt.Append(nil, i)}, {"", nil}},
		})
	}
	for _, c := range codecs {
		seen := 0
		compare := inspectorFunc(func(v *View) {
			want := records[v.Index]
			header, _ := v.Header("h")
			if v.Key != nil || v.Value == nil || !bytes.Equal(v.Value, want.Value) || v.Timestamp != want.Timestamp ||
				string(header) != fmt.Sprint(seen) {
				t.Errorf("%v: record %d differs", c, seen)
			}
			seen++
		})
		_, err := Validate(build(t, &Builder{Codec: c}, records...), ValidateOptions{Inspector: compare})
		if err != nil || seen != len(records) {
			t.Errorf("%v: %d records, %v", c, seen, err)
		}
	}
}
