package snapshot

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestLeft checks that the rate of the first moments makes no estimate: it is far too low.
func TestLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Status{BytesDone: 1 << 20, BytesTotal: 100 << 20, Rate: 1 << 10, Started: time.Now()}
		time.Sleep(2 * time.Second)
		if left := s.Left(); left != 0 {
			t.Errorf("after two seconds: %v", left)
		}
		s.BytesDone, s.Rate = 20<<20, 10<<20
		if left := s.Left(); left != 8*time.Second {
			t.Errorf("with a fifth of the bytes: %v", left)
		}
		s.BytesDone, s.Rate = 1<<20, 1<<20
		time.Sleep(settled)
		if left := s.Left(); left != 99*time.Second {
			t.Errorf("later: %v", left)
		}
	})
}
