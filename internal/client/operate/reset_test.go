package operate

import (
	"testing"
	"time"

	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
)

// TestMove checks that a new offset is always between the first readable record and the end.
func TestMove(t *testing.T) {
	for _, c := range []struct {
		r     Reset
		want  int64
		wrong bool
	}{
		{Reset{To: param.Position{Name: "earliest"}}, 10, false},
		{Reset{To: param.Position{Name: "latest"}}, 50, false},
		{Reset{To: param.Position{Offset: 20}}, 20, false},
		{Reset{To: param.Position{Offset: 50}}, 50, false},
		{Reset{To: param.Position{Offset: 3}}, 10, false}, // deleted
		{Reset{To: param.Position{Offset: 51}}, 0, true},
		{Reset{To: param.Position{Time: time.Now()}}, 40, false},
		{Reset{Shift: new(int64(-5))}, 25, false},
		{Reset{Shift: new(int64(-1 << 63))}, 10, false},
		{Reset{Shift: new(int64(1<<63 - 1))}, 50, false},
	} {
		row := adminapi.ResetOffset{Before: 30, End: 50}
		if err := c.r.move(&row, 10, 40); (err != nil) != c.wrong || (err == nil && row.After != c.want) {
			t.Errorf("%+v: %d, %v; want %d", c.r, row.After, err, c.want)
		}
	}
}
