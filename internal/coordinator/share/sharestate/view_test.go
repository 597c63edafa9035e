package sharestate

import (
	"reflect"
	"testing"
)

func TestView(t *testing.T) {
	r := newRig(Limits{5, 100}, Batch{First: 0, End: 4}, Batch{First: 4, End: 8}, Batch{First: 8, End: 12})
	r.Fate = Archive
	sees := func(when string, got, want View) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	sees("at first", r.View(0, 12), View{Waiting: 12})
	r.take(1, 1)
	r.take(2, 1)
	second := Lock{Delivery{4, 8, 1}, 2, 0, 2}
	sees("with locks", r.View(0, 12), View{4, 0, 8, 0, 0, 0, []Lock{{Delivery{0, 4, 1}, 1, 0, 1}, second}})

	r.ack(t, 1, Range{0, 1, Reject}, Range{1, 3, Release}, Range{3, 4, Accept})
	sees("before the shard answers", r.View(0, 12), View{6, 0, 4, 2, 0, 1, []Lock{second}})
	r.store()
	sees("while a dead-letter record waits", r.View(0, 12), View{6, 0, 4, 2, 0, 1, []Lock{second}})
	r.take(3, 2)
	sees("at the second try", r.View(0, 12), View{4, 0, 6, 2, 0, 1, []Lock{{Delivery{1, 3, 2}, 3, 0, 3}, second}})
	sees("at the next leader", NewQueue(r.state).View(0, 12), View{10, 0, 0, 2, 0, 1, nil})

	sees("after retention", r.View(6, 12), View{4, 0, 2, 0, 0, 6, []Lock{{Delivery{6, 8, 1}, 2, 0, 2}}})
	sees("after retention of new records", r.View(10, 12), View{Waiting: 2, First: 10})
	sees("beyond the end of the log", NewQueue(r.state).View(0, 2), View{1, 0, 0, 1, 0, 1, nil})
}
