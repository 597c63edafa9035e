//go:build integration

package dev

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestReading checks that a lost or changed acknowledged record is found, and that the error has its offset.
func TestReading(t *testing.T) {
	type rec struct {
		offset int64
		value  string
	}
	for name, c := range map[string]struct {
		there []rec
		found int
		good  bool
	}{
		"all":         {[]rec{{0, "a"}, {1, "never acknowledged"}, {2, "c"}}, 2, true},
		"lost":        {[]rec{{0, "a"}}, 1, false},
		"a hole":      {[]rec{{0, "a"}, {2, "c"}}, 1, false},
		"overwritten": {[]rec{{0, "a"}, {1, "b"}, {2, "d"}}, 1, false},
		"exchanged":   {[]rec{{0, "c"}, {1, "b"}, {2, "a"}}, 0, false},
		"not from 0":  {[]rec{{1, "b"}, {2, "c"}}, 1, false},
	} {
		rd := demoReading{want: map[int64]uint64{0: shortSum([]byte("a")), 2: shortSum([]byte("c"))}}
		for _, r := range c.there {
			rd.check(r.offset, []byte(r.value))
		}
		err := rd.finish()
		if (err == nil) != c.good || rd.found != c.found {
			t.Errorf("%s: %v, %d found; want %d", name, err, rd.found, c.found)
		}
		if !c.good {
			testkit.GoldenErr(t, name, err)
		}
	}
}

func TestDemoEndsOnlyWhenStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, moved, stop := untilStalled(t.Context())
		defer stop()
		d := &demo{view: &demoView{json: true}, moved: moved}
		for range 10 {
			time.Sleep(demoPatience - time.Second)
			d.say("a step")
		}

		last := time.Now()
		<-ctx.Done()
		if err := context.Cause(ctx); !errors.Is(err, errStalled) || time.Since(last) != demoPatience {
			t.Errorf("%v, %v after the last step", err, time.Since(last))
		}
	})
}

func TestProgressBar(t *testing.T) {
	var bars []string
	for _, transfer := range []api.Transfer{
		{},
		{
			BytesDone:      12_345_678,
			BytesTotal:     24_691_356,
			BytesReused:    999_999,
			BytesPerSecond: 6_291_456,
			SecondsLeft:    1.96,
			Seconds:        2,
		},
		{BytesDone: 5e9, BytesTotal: 5e9},
		{BytesTotal: 5e9, BytesPerSecond: 1e6, SecondsLeft: 5000, Seconds: 2},
		{BytesTotal: 5e9, BytesPerSecond: 1e6, SecondsLeft: 5000, Seconds: 0.9},
		backfillProgress(40e6, 30e6, 2*time.Second),
		backfillProgress(40e6, 40e6, 0),
		{BytesDone: 7, BytesTotal: 5},
	} {
		bars = append(bars, progressBar(transfer))
	}
	testkit.Golden(t, "bars", strings.Join(bars, "\n"))
}

// TestP99OfSpans checks that only records within the spans count.
func TestP99OfSpans(t *testing.T) {
	start := time.Unix(1000, 0)
	at := func(s int) time.Time { return start.Add(time.Duration(s) * time.Second) }
	l := demoLoad{}
	for i := range 1000 {
		took := time.Millisecond
		if i >= 200 && i < 300 {
			took = time.Second // between the spans
		}
		if i == 150 {
			took = 7 * time.Millisecond // one of 100: it is the p99
		}
		l.timings = append(l.timings, timing{at: at(i), took: took})
	}
	for _, c := range []struct {
		spans []time.Time
		want  float64
	}{
		{nil, 0},
		{[]time.Time{at(2000), at(3000)}, 0},
		{[]time.Time{at(0), at(100)}, 1},
		{[]time.Time{at(150), at(151)}, 7},
		{[]time.Time{at(100), at(200), at(300), at(1000)}, 1},
		{[]time.Time{at(190), at(210)}, 1000},
	} {
		if got := l.p99(c.spans...); got != c.want {
			t.Errorf("%v: %v, want %v", c.spans, got, c.want)
		}
	}
}

// TestDemoViewIsPlain checks the output without a terminal: at most one progress line per second, and with --json only
// the result.
func TestDemoViewIsPlain(t *testing.T) {
	var out bytes.Buffer
	v := newDemoView(&out, false, time.Now())
	v.title("title")
	for range 3 {
		v.progress(api.Transfer{BytesDone: 1, BytesTotal: 2})
	}
	v.say("said %d", 1)
	if got := out.String(); strings.Count(got, "50%") != 1 || strings.ContainsAny(got, "\r\x1b") ||
		!strings.HasSuffix(got, "s  said 1\n") {
		t.Errorf("%q", got)
	}
	out.Reset()
	v = newDemoView(&out, true, time.Now())
	v.title("title")
	v.progress(api.Transfer{})
	v.say("said")
	if out.Len() > 0 {
		t.Errorf("%q before the result", out.String())
	}
	v.end(&demoReport{Verified: true})
	if got := out.String(); !strings.HasPrefix(got, "{\n  \"verified\": true,") {
		t.Errorf("%q", got)
	}
}

// TestFirstSteps checks that --bootstrap is only printed if it is needed, and how the program is named after 'go run'.
func TestFirstSteps(t *testing.T) {
	t.Setenv("CHRONIK_BOOTSTRAP", "")
	for broker, want := range map[string]string{
		"127.0.0.1:9092": "  echo hello | chronik produce greetings\n  chronik consume greetings --from-beginning " +
			"--exit-at-end\n",
		"127.0.0.1:21000": "greetings --bootstrap 127.0.0.1:21000\n",
	} {
		var out strings.Builder
		writeFirstSteps(&out, "chronik", broker)
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s: %s", broker, out.String())
		}
	}
	cached := "/home/user/.cache/go-build/4b/4bd0-d/chronik"
	if got := programName(cached); got != cached {
		t.Errorf("outside the checkout: %s", got)
	}
	t.Chdir(filepath.Join("..", "..", ".."))
	if got := programName(cached); got != "go run ./cmd/chronik" {
		t.Errorf("in the checkout: %s", got)
	}
	if got := programName("bin/chronik"); got != "bin/chronik" {
		t.Errorf("a built program: %s", got)
	}
}
