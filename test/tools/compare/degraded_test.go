//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/hosts"
)

func second(n int) time.Time { return time.Unix(int64(n), 0) }

// outage returns a stream at the second now. A third of its records get no answer before the second until.
func outage(until, now int) *stream {
	s := &stream{library: franzGo, began: second(0), gap: 100 * time.Millisecond, took: map[int]time.Duration{}}
	for n := range now * 10 {
		switch {
		case n%3 > 0:
			s.took[n] = time.Millisecond
		case until <= now:
			s.took[n] = max(time.Millisecond, second(until).Sub(s.due(n)))
		}
	}
	return s
}

func TestFaultEndsWhenItsFiguresAreKnown(t *testing.T) {
	o := degradedOptions{least: 8 * time.Second, giveUp: 40 * time.Second, longest: 70 * time.Second}
	for _, c := range []struct {
		effect             hosts.Effect
		franz, java, wants int
	}{
		{hosts.Stalled, 3, 3, 8},
		{hosts.Stalled, 0, 0, 25},
		{hosts.Stalled, 3, 50, 50},
		{hosts.Stalled, 3, 99, 70},
		{hosts.Stalled, 99, 99, 40},
		{hosts.Slow, 3, 3, 25},
	} {
		f, now := hosts.Fault{Effect: c.effect}, 0
		for !o.known(f, []*stream{outage(c.franz, now), outage(c.java, now)}, second(0), second(now)) {
			now++
		}
		if now != c.wants {
			t.Errorf("%+v ends after %d s", c, now)
		}
	}
}

func emptyDegradedTrial(t *testing.T) *degradedTrial {
	r := testkit.Must(openResults(t.TempDir(), degradedPart))
	r.now = &session{}
	return &degradedTrial{
		trial: &trial{cluster: &cluster{peer: &chronikPeer{}}, bench: &bench{results: r}}, usualP99: time.Millisecond,
	}
}

func TestDegradedTableShowsTheLastRun(t *testing.T) {
	st := emptyDegradedTrial(t)
	for _, c := range []struct {
		until, now int
		err        error
		want       string
	}{
		{3, 25, nil, "| 3.00 s |  |  | 0 % | 1.00 ms | 1.00 |  |\n"},
		{3, 8, errors.New("a record is lost"), ": a record is lost."},
		{6, 8, nil, "| 6.00 s |  |  | 0 % |  |  |  |\n"},
		{99, 5, nil, "| > 5.00 s |  |  | 33.3 % |  |  |  |\n"},
	} {
		err := st.step(t.Context(), "frozen-data", 0, func(context.Context) error {
			st.noteWaits([]*stream{outage(c.until, c.now)}, second(0), second(c.now))
			return c.err
		})
		if got := degradedTables(st.bench.results); !strings.Contains(got, c.want) || !errors.Is(err, c.err) {
			t.Errorf("want %s, got %v and\n%s", c.want, err, got)
		}
	}
}

func TestEachLoggedDemotionCountsOnce(t *testing.T) {
	r := &busyRun{degradedTrial: emptyDegradedTrial(t), logged: map[string]bool{}}
	log := filepath.Join(t.TempDir(), "log")
	r.nodes = []*node{{id: 1, log: log}}
	text := "1 " + demotionLine + "\n2 started\n3 " + demotionLine
	for _, rest := range []string{"", " cause=disk\n"} {
		testkit.NoErr(t, errors.Join(os.WriteFile(log, []byte(text+rest), 0o644), r.readLogs()))
	}
	if len(r.logged) != 2 {
		t.Errorf("the demotions are %v", r.logged)
	}
}
