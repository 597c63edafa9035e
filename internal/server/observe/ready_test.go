package observe

import (
	"testing"
	"time"
)

func TestGraceForElections(t *testing.T) {
	a, b := leaderWait{7, "a"}, leaderWait{8, "b"}
	var w leaderWaits
	start, ready := time.Now(), false
	for _, check := range []struct {
		what  string
		at    time.Duration
		waits []leaderWait
		ready bool
	}{
		{"the start", 0, []leaderWait{a}, false},
		{"all have leaders", time.Second, nil, true},
		{"a handover", 2 * time.Second, []leaderWait{a}, true},
		{"another group", 10 * time.Second, []leaderWait{b}, true},
		{"the first one again", 14 * time.Second, []leaderWait{a, b}, true},
		{"an election that lasts", 15 * time.Second, []leaderWait{a, b}, false},
		{"no grace for an unready node", 16 * time.Second, []leaderWait{a}, false},
		{"leaders again", 17 * time.Second, nil, true},
	} {
		err := w.judge(check.waits, ready, start.Add(check.at))
		if ready = err == nil; ready != check.ready {
			t.Errorf("%s: %v", check.what, err)
		}
	}
}
