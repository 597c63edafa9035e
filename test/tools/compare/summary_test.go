//go:build linux

package main

import (
	"encoding/xml"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// someResults has three lines. Chronik is four times better in one, ten times in one, and four times worse in one.
func someResults(t *testing.T, kept string) (turns, trials *results) {
	turns, trials = testkit.Must(openResults(kept, workloadsPart)), testkit.Must(openResults(kept, recoveryPart))
	turns.now, trials.now = &session{Method: "Kafka is NOT WARM"}, &session{}
	for peer, v := range map[string]float64{"chronik": 10, "kafka": 40} {
		turns.add(readAgain, readRate, "MB/s", peer, 1, v)
		turns.add(besideBacklog, producersP50, "ms", peer, 1, v)
	}
	turns.add(besideBacklog, producersP50, "ms", "kafka-flush", 1, 100)
	trials.add("2,000 partitions, Chronik", killedWait.title, "s", "chronik", 1, 1)
	trials.add("2,000 partitions, Kafka", killedWait.title, "s", "kafka", 1, 10)
	testkit.NoErr(t, errors.Join(turns.save(), trials.save()))
	return turns, trials
}

func TestTableAndChartHaveTheSameSortedRatios(t *testing.T) {
	kept, docs := t.TempDir(), t.TempDir()
	someResults(t, kept)
	page := filepath.Join(docs, manualPage)
	testkit.NoErr(t, errors.Join(os.Mkdir(filepath.Join(docs, "images"), 0o755),
		os.WriteFile(page, []byte("above\n<!-- summary -->\nstale\n"), 0o644)))
	if err := publishSummary(kept, docs); err == nil {
		t.Error("a page without the second mark was accepted")
	}

	marked := "above\n<!-- summary -->\nstale\n<!-- end of summary -->\nbelow\n"
	testkit.NoErr(t, errors.Join(os.WriteFile(page, []byte(marked), 0o644), publishSummary(kept, docs)))
	text := string(testkit.Must(os.ReadFile(page)))
	rest := text
	for _, want := range []string{
		"above\n",
		"| 10.0 ms | 40.0 ms | **4.00** |  | 100 ms (Kafka) | **10.0** |",
		"| 10.0 MB/s | 40.0 MB/s | **0.25** |  |  |  |", "NOT WARM", "below\n",
	} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found || strings.Contains(text, "stale") {
			t.Fatalf("%q is not at its place in\n%s", want, text)
		}
	}

	var chart struct {
		Bars []struct {
			Class string `xml:"class,attr"`
		} `xml:"rect"`
		Texts []string `xml:"text"`
	}
	testkit.NoErr(t, xml.Unmarshal(testkit.Must(os.ReadFile(filepath.Join(docs, "images", chartFile))), &chart))
	if len(chart.Bars) != 3 || chart.Bars[1].Class != "ahead" || chart.Bars[2].Class != "behind" {
		t.Errorf("the background and the bars are %v", chart.Bars)
	}
	ratios := []string{"4.00", "0.25"}
	got := slices.DeleteFunc(chart.Texts, func(s string) bool { return !slices.Contains(ratios, s) })
	if !slices.Equal(got, ratios) {
		t.Errorf("the chart has the ratios %v", got)
	}
}

func TestPeersAreQuotedAtTheirBest(t *testing.T) {
	turns := testkit.Must(openResults(t.TempDir(), workloadsPart))
	turns.now = &session{}
	load := offered(500).name
	for peer, values := range map[string][]float64{
		"chronik": {60, 80, 100}, "kafka": {10, 20, 30}, "kafka-flush": {4, 5, 6}, "nats": {2, 16, 8},
	} {
		for i, v := range values {
			turns.add(waitingProducers, recordRate, "1/s", peer, i+1, v)
			turns.add(load, recordCPU, "µs", peer, i+1, v)
		}
	}
	turns.addWarmUp(waitingProducers, recordRate, "1/s", "kafka", 40)

	table := summarize([]*results{turns}).table()
	for _, want := range []string{
		"| 80.0 /s | 40.0 /s | **2.00** | 1.50–2.50 | 16.0 /s (NATS) | **5.00** |",
		"| 80.0 µs | 10.0 µs | **0.12** | 0.10–0.17 | 2.00 µs (NATS) | **0.03** |",
	} {
		if !strings.Contains(table, want) {
			t.Errorf("%q is not in\n%s", want, table)
		}
	}
}

func TestChartWidensForALongLabel(t *testing.T) {
	for chars, want := range map[int]string{10: `viewBox="0 0 860 `, 100: `viewBox="-340 0 1200 `} {
		s := summary{other: "kafka", lines: []line{{title: strings.Repeat("a", chars), ratios: []float64{2}}}}
		if got := s.chart(); !strings.Contains(got, want) {
			t.Errorf("a label of %d chars: %s is not in\n%s", chars, want, got)
		}
	}
}

func TestSummaryNamesAFailedTrial(t *testing.T) {
	turns, trials := someResults(t, t.TempDir())
	trials.Rows[0].Failure = "too late"
	s := summarize([]*results{turns, trials})
	if len(s.lines) != 2 || !strings.Contains(s.table(), killedTitle+" (too late)") {
		t.Errorf("the table is\n%s", s.table())
	}
}

func TestReadmeGetsAllItsLinesOrNone(t *testing.T) {
	turns, trials := someResults(t, t.TempDir())
	if table := summarize([]*results{trials}).readmeTable(faultsInReadme); table != "" {
		t.Errorf("with one of its lines, the README gets\n%s", table)
	}

	for peer, v := range map[string]float64{"chronik": 1, "kafka": 2} {
		turns.add(javaDefaults, writeRate, "MB/s", peer, 1, v)
		turns.add(waitingProducers, recordRate, "1/s", peer, 1, v)
		turns.add(largeBatches, writeRate, "MB/s", peer, 1, v)
		turns.add(readOnce, readRate, "MB/s", peer, 1, v)
		turns.add(delivery, deliveryP99, "ms", peer, 1, v)
		trials.add("10 GB in 3 partitions, "+heading(peer), awayTime.title, "s", peer, 1, v)
	}
	loads := summarize([]*results{turns}).readmeTable(loadsInReadme)
	faults := summarize([]*results{trials}).readmeTable(faultsInReadme)
	if !strings.Contains(loads, "| "+largeBatches+" | 1.00 MB/s | 2.00 MB/s |  |\n") ||
		!strings.Contains(faults, "| "+killedTitle+" | 1.00 s | 10.0 s |\n") {
		t.Errorf("the README gets\n%s\n%s", loads, faults)
	}
}

func TestSomeFaultsDoNotReplaceAll(t *testing.T) {
	kept, docs := t.TempDir(), t.TempDir()
	someResults(t, kept)
	page, text := filepath.Join(docs, manualPage), "<!-- faults -->\nall lines\n<!-- end of faults -->\n"
	testkit.NoErr(t, errors.Join(os.WriteFile(page, []byte(text), 0o644), publishFaults(kept, docs)))
	if got := string(testkit.Must(os.ReadFile(page))); got != text {
		t.Errorf("the page is\n%s", got)
	}
}

func TestOnlyALastingLossFails(t *testing.T) {
	s := summary{other: "release", lines: []line{
		{title: "noisy", ratios: []float64{0.5, 0.8, 1.1}},
		{title: "a little slower", ratios: []float64{0.85, 0.95, 0.99}},
		{title: "slower", ratios: []float64{0.7, 0.8, 0.99}},
	}}
	if err := s.checkLosses(0.9); err == nil || err.Error() != "slower: the ratio to release is 0.80" {
		t.Errorf("got %v", err)
	}
	if (summary{}).checkLosses(0.9) == nil {
		t.Error("a run without results passes")
	}
}
