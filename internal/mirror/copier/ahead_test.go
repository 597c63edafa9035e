package copier

import (
	"testing"
	"testing/synctest"
	"time"
)

// A mirror may end within a term only if no consumer was allowed to stay ahead in it (rule M8).
func TestPromisesBelongToOneLeadership(t *testing.T) {
	var p promises
	if p.close(1, 5) {
		t.Error("a new leadership has a promise")
	}
	if p.make(1, 5) || p.close(1, 5) {
		t.Error("a promise is made while the mirror ends")
	}

	if !p.make(1, 6) || !p.close(1, 6) {
		t.Error("the promise of the next leadership is refused or forgotten")
	}
	if p.close(2, 6) || p.close(1, 7) {
		t.Error("the promise counts for another partition or a later term")
	}
	if p.make(1, 6) || !p.close(1, 6) {
		t.Error("a former leader may promise, or end the mirror")
	}
}

func TestOnlyALaterAnswerOfTheSourceRefutesAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d aheadOffsets
		d.decide(100, time.Now())
		time.Sleep(time.Second)
		for range 2 {
			if d.refuted(120) || d.refuted(121) || !d.open {
				t.Fatalf("an answer from before the question decides: %+v", d)
			}
		}

		d.decide(120, time.Now())
		if d.refuted(120) {
			t.Error("the source's end is refuted")
		}
		if !d.refuted(121) {
			t.Error("an offset beyond the source's end is not refuted")
		}
	})
}
