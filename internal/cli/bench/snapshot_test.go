//go:build integration

package bench

import (
	"encoding/xml"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

func TestThousands(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0", 7: "7", 100: "100", 1000: "1,000", 50000: "50,000", 100000: "100,000", 1234567: "1,234,567",
		-1000: "-1,000", -100: "-100",
	} {
		if got := thousands(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}

// TestHistogramQuantiles checks that a quantile is the upper bound of its bucket, so that it is never too small.
func TestHistogramQuantiles(t *testing.T) {
	before := metrics{
		`x_seconds_bucket{le="0.001"}`: 5, `x_seconds_bucket{le="0.002"}`: 5, `x_seconds_bucket{le="+Inf"}`: 5,
		"x_seconds_count": 5,
	}
	after := metrics{
		`x_seconds_bucket{le="0.001"}`: 95, `x_seconds_bucket{le="0.002"}`: 104, `x_seconds_bucket{le="0.004"}`: 105,
		`x_seconds_bucket{le="+Inf"}`: 105,
		"x_seconds_count":             105, `y_seconds_bucket{le="9"}`: 9,
	}
	got := histogram(before, after, "x_seconds")
	want := quantiles{Count: 100, P50: 1, P99: 2, P999: 4, Max: 4}
	if got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
	after["x_max_seconds"] = 0.003
	if got := histogram(before, after, "x_seconds"); got.Max != 3 {
		t.Errorf("max %v, want 3 ms", got.Max)
	}
	if got := histogram(after, after, "x_seconds"); got.Count != 0 || got.P99 != 0 {
		t.Errorf("no observations: %+v", got)
	}
}

func TestLatencyBetween(t *testing.T) {
	l := &load{bytes: 100}
	for i := range 100 {
		l.samples = append(l.samples,
			sample{at: time.Duration(i) * 10 * time.Millisecond, took: time.Duration(i+1) * time.Millisecond})
	}
	got := l.between(window{0, 250 * time.Millisecond}, window{750 * time.Millisecond, time.Second})
	got.P99, got.P999 = 0, 0
	if want := (latency{Records: 50, RecordsPerSec: 100, BytesPerSec: 10000, P50: 25, Max: 100}); got != want {
		t.Errorf("%+v", got)
	}
}

func sweepOf(rows ...[4]float64) *thresholdSweep {
	s := &thresholdSweep{Away: 8}
	for _, r := range rows {
		s.Rows = append(s.Rows,
			thresholdRow{Threshold: int(r[0]), Load: latency{RecordsPerSec: r[1], P99: r[2]}, Rejoin: r[3]})
	}
	return s
}

func TestChooseThreshold(t *testing.T) {
	for name, c := range map[string]struct {
		s    *thresholdSweep
		want int
	}{
		"the small one costs too much, the large one rejoins late": {sweepOf(
			[4]float64{100, 600, 80, 0.2}, [4]float64{1000, 950, 12, 0.3}, [4]float64{10000, 1000, 10, 0.31},
			[4]float64{100000, 1000, 10, 2}), 10000},
		"all alike: the least work": {
			sweepOf([4]float64{100, 1000, 10, 1}, [4]float64{1000, 1000, 10, 1}), 1000,
		},
		"latency decides": {
			sweepOf([4]float64{100, 1000, 40, 0.1}, [4]float64{1000, 1000, 10, 1}), 1000,
		},
		"the fastest, when none has both": {
			sweepOf([4]float64{100, 1000, 40, 0.1}, [4]float64{1000, 500, 10, 1}), 100,
		},
		"in any order": {
			sweepOf([4]float64{1000, 1000, 10, 1}, [4]float64{100, 1000, 10, 1}), 1000,
		},
		"a single one": {sweepOf([4]float64{5, 1, 1, 1}), 5},
		"much sooner beats a little throughput": {
			sweepOf([4]float64{100, 920, 11, 0.2}, [4]float64{1000, 1000, 10, 1}), 100,
		},
	} {
		if got, _ := c.s.choose(); got.Threshold != c.want {
			t.Errorf("%s: %d, want %d", name, got.Threshold, c.want)
		}
	}
	busy := sweepOf([4]float64{100, 1000, 10, 0.2}, [4]float64{1000, 1000, 10, 1})
	busy.Rows[0].SnapshotSeconds = mostWork + 1
	if got, _ := busy.choose(); got.Threshold != 1000 {
		t.Errorf("%d, which spends too much time on snapshots", got.Threshold)
	}
	text := sweepOf([4]float64{100, 600, 80, 0.2}, [4]float64{100000, 1000, 10, 0.3}).advise()
	testkit.Golden(t, "advice", text)
	if (&thresholdSweep{}).advise() != "" {
		t.Error("advice from nothing")
	}
}

// TestPlot checks that the plot is well-formed XML and has both curves and readable labels.
func TestPlot(t *testing.T) {
	for name, s := range map[string]*thresholdSweep{
		"five": sweepOf([4]float64{100, 600, 80, 0.2}, [4]float64{1000, 900, 1, 0.2}, [4]float64{10000, 1000, 1, 0.3},
			[4]float64{50000, 1000, 1, 0.7}, [4]float64{100000, 1000, 1, 1.4}),
		"one": sweepOf([4]float64{100000, 1, 1, 0}), "none": {},
	} {
		svg := s.plot()
		d := xml.NewDecoder(strings.NewReader(svg))
		for {
			if _, err := d.Token(); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if n := strings.Count(svg, "<polyline"); n != 2 && len(s.Rows) > 0 {
			t.Errorf("%s: %d curves", name, n)
		}
		if (len(s.Rows) > 0 && !strings.Contains(svg, ">100,000<")) || strings.Contains(svg, "NaN") {
			t.Errorf("%s: %s", name, svg)
		}
	}
	x := axis{low: 100, high: 100000, from: 0, to: 300, log: true}
	if got := x.at(1000); math.Abs(got-100) > 1e-9 {
		t.Errorf("1,000 is at %v of a logarithmic axis, want a third", got)
	}
	for v, want := range map[float64]float64{
		0: 1, 0.3: 0.5, 1: 1, 1.1: 2, 2.2: 2.5, 4: 5, 13400: 20000, 20000: 20000, 7: 10,
	} {
		if got := ceiling(v); math.Abs(got-want) > 1e-9*want {
			t.Errorf("ceiling of %v is %v, want %v", v, got, want)
		}
	}
}

// TestWriteDocs checks that the report replaces the text between the markers, and nothing else.
func TestWriteDocs(t *testing.T) {
	r := &report{
		CPUs: 2, Load: "0.50", Thresholds: sweepOf([4]float64{100, 600, 80, 0.2}, [4]float64{100000, 1000, 10, 0.3}),
	}
	r.Thresholds.Advice = r.Thresholds.advise()
	for name, c := range map[string]struct{ page, before, after string }{
		"between the markers": {
			"# A\n" + markerBegin + "\nold text\n" + markerEnd + "\n\n# B\n", "# A\n" + markerBegin + "\n",
			markerEnd + "\n\n# B\n",
		},
		"a page without them": {
			"# A\n\ntext\n", "# A\n\ntext\n\n## What snapshots cost\n\n" + markerBegin + "\n", markerEnd + "\n",
		},
		"only one":              {page: markerBegin},
		"in the wrong order":    {page: "x" + markerEnd + markerBegin},
		"there is no such page": {},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			file := filepath.Join(dir, benchmarksFile)
			if c.page != "" {
				if err := os.WriteFile(file, []byte(c.page), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			var texts [2]string
			for i := range texts {
				err := r.writeDocs(dir)
				if (err == nil) != (c.before != "") {
					t.Fatalf("error %v", err)
				}
				if err != nil {
					return
				}
				b, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				texts[i] = string(b)
			}
			got := texts[0]
			if got != texts[1] {
				t.Error("writing the report again changes the page")
			}
			if !strings.HasPrefix(got, c.before) || !strings.HasSuffix(got, c.after) ||
				strings.Contains(got, "old text") {
				t.Error(got)
			}
			choice, _, _ := strings.Cut(r.Thresholds.Advice, ":")
			for _, want := range []string{"| 100,000 | 1,000 |", "**" + choice, plotFile} {
				if !strings.Contains(got, want) {
					t.Errorf("no %q in %s", want, got)
				}
			}
			if svg, err := os.ReadFile(filepath.Join(dir, plotFile)); err != nil ||
				!strings.HasPrefix(string(svg), "<svg") {
				t.Errorf("plot: %v", err)
			}
		})
	}
}
