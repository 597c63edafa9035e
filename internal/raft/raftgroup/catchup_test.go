package raftgroup

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftlog"
)

// The raftlog needs room all the time, and much more often than a snapshot takes.
func TestReturnEndsUnderLogPressure(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		back := c.boot(c.away())
		l := c.leader()
		c.net.SetDelay(20*time.Millisecond, 20*time.Millisecond)
		for i := range 200 {
			c.put(fmt.Sprint("p", i%5), "v")
			upTo := l.replica().Status().AppliedIndex
			l.host.onLogPressure([]raftlog.Holder{{Replica: l.replica().ID(), UpTo: upTo}}, true)
			if st := back.replica().Status(); st.SnapshotsInstalled > 1 && st.LastIndex >= upTo {
				return
			}
		}
		t.Errorf("it still lags after %d snapshots", back.replica().Status().SnapshotsInstalled)
	})
}

func TestFewGroupsKeepTheirLogAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns catchUpTurns
		var got []bool
		for _, group := range []ident.RaftGroupID{1, 2, 3, 1, 1, 3, 2} {
			got = append(got, turns.take(group))
			time.Sleep(catchUpLasts / 4)
		}
		if fmt.Sprint(got) != "[true true false true true true false]" {
			t.Error(got)
		}
	})
}
