package consumerlag

import (
	"strings"
	"testing"
)

// TestStandstill has one character for each sample: m moves the offset, a dot leaves it, and 0 moves it to the end of
// the partition, where _ leaves it. s is a skip. ! is a dot at which the partition must be overdue.
func TestStandstill(t *testing.T) {
	dots := func(n int) string { return strings.Repeat(".", n) }
	for name, samples := range map[string]string{
		"stuck after a minute":        "mmm.....!!!",
		"moves again":                 "m.....!!mm",
		"no lag":                      "m0____________......!",
		"slow, with rising pauses":    "m....m........m..............m",
		"slow, without lag between":   "m....0___.........0",
		"slow, and then stuck":        "m....m.........!",
		"a long pause is forgotten":   "m.....!!!!!!!!!!!!mmmm.....!",
		"stuck again after a skip":    "m.....!!!!!!!!!!!!s.....!",
		"slow after a skip":           "m.....!s....m.........!",
		"ten minutes are always long": "m....." + strings.Repeat("!", 100) + "m" + dots(59) + "!",
	} {
		var l Lag
		key, offset := groupPartition{"g", "t", 0}, int64(0)
		for i, c := range samples {
			if c == 's' {
				l.NoteReset("g", "t", 0)
			}
			if strings.ContainsRune("ms0", c) {
				offset++
			}
			lag := int64(5)
			if c == '0' || c == '_' {
				lag = 0
			}
			l.standstills.add([]committedLag{{key, offset, lag}})
			if got, _ := l.standstills.get(key); got.isOverdue() != (c == '!') {
				t.Errorf("%s: sample %d has %+v", name, i, got)
			}
		}
		l.standstills.add(nil)
		if len(l.standstills.of) > 0 {
			t.Errorf("%s: the partition of a deleted group stays", name)
		}
	}
}
