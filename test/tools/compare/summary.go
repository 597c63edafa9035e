//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// summary compares Chronik with one other peer: Kafka, or else the first further build.
type summary struct {
	other string
	// lines are sorted by their ratio, with Chronik's best one first.
	lines      []line
	conditions string
	skipped    []string
	// atItsBest is set if lines have the best turn of the other peer.
	atItsBest bool
}

// line is one metric that both have. Its ratios are above 1 where Chronik is better, whatever the unit.
type line struct {
	title      string
	own, other string
	ratios     []float64 // of the rounds
	// syncing is the value and the name of the best peer that syncs, and besideSyncs has the ratios to it.
	syncing     string
	besideSyncs []float64
}

// shortNames tell the lines of one workload apart.
var shortNames = map[string]string{
	producersP50: "p50", producersP99: "p99", producersP999: "p99.9", recordCPU: recordCPU, nodeRSS: nodeRSS,
	readRate: "the readers", deliveryP50: "p50", deliveryP99: "p99",
}

// syncingPeers sync each write before they answer, as Chronik does.
var syncingPeers = []string{syncingKafka.name(), "nats"}

const (
	killedTitle = "`kill -9`, 2,000 partitions: a producer's longest wait"
	awayTitle   = "a restarted node with 10 GB is in sync, beside 10 MB/s"
)

// trialLines are the results of the other parts that the summary has. Less is better in each. A column is that of
// trial.column without the peer, at the sizes of 'make bench WHAT=all'.
var trialLines = []struct {
	title, part, column string
	quantity
}{
	{killedTitle, recoveryPart, "2,000 partitions", killedWait},
	{"a host is switched off: the longest wait of Java's producer", degradedPart, "off", longestWait(javaClient)},
	{awayTitle, recoveryPart, "10 GB in 3 partitions", awayTime},
	{"rolling restart, 300 partitions, beside 10 MB/s", recoveryPart, "10 GB in 300 partitions", rollTime},
	{"rolling restart, 300 partitions: a producer's longest wait", recoveryPart, "10 GB in 300 partitions", rollWait},
	{"a wiped node with 2,000 partitions rejoins, beside a producer", recoveryPart, "2,000 partitions", loadedReturn},
	{"a wiped node with 10 GB counts for writes", recoveryPart, "10 GB", voteTime},
	{"a wiped node with 10 GB has all bytes", recoveryPart, "10 GB", copyTime},
	{"two replicas, `kill -9`: a producer's longest wait", replicasPart, "2 replicas", anyKillWait},
	{"two replicas: stored bytes for a produced byte", replicasPart, "2 replicas", storedRatio},
}

// These are the titles of the lines that the README's two tables show, in their order.
var (
	loadsInReadme  = []string{javaDefaults, waitingProducers, largeBatches, readOnce, delivery + ": p99"}
	faultsInReadme = []string{killedTitle, awayTitle}
)

// summarizer collects the lines of a summary.
type summarizer struct {
	summary
	shown results
}

func summarize(all []*results) summary {
	s := &summarizer{summary: summary{other: "kafka"}}
	for _, r := range all {
		if r.Part == workloadsPart && len(r.columns()) > 0 {
			s.other, s.skipped = r.columns()[0], slices.Clone(r.Skipped)
		}
	}

	for _, w := range workloads {
		for _, metric := range w.shown {
			title := w.name
			if len(w.shown) > 1 {
				title += ": " + shortNames[metric]
			}
			s.addTurns(title, find(all, workloadsPart, w.name, metric))
		}
	}
	for _, l := range trialLines {
		of := func(peer string) *row { return find(all, l.part, l.column+", "+heading(peer), l.quantity.title) }
		s.addTrials(l.title, of("chronik"), of(s.other))
	}

	slices.SortStableFunc(s.lines, func(a, b line) int { return cmp.Compare(median(b.ratios), median(a.ratios)) })
	s.conditions = s.shown.conditions()
	return s.summary
}

// addTurns adds a row in which the peers have taken turns. Each round of Chronik is compared with the best turn of
// another server, or with the same round of another build.
func (s *summarizer) addTurns(title string, r *row) {
	if r == nil || len(r.ratios(s.other)) == 0 {
		return
	}
	cell := func(v float64) string { return number(v) + " " + strings.TrimPrefix(r.Unit, "1") }
	besideBest := func(peer string) (all []float64) {
		for _, own := range r.Values["chronik"] {
			all = append(all, advantage(r.Unit, own/r.best(peer)))
		}
		return all
	}

	l := line{title: title, own: cell(r.median("chronik"))}
	if slices.Contains(others, s.other) {
		l.other, l.ratios = cell(r.best(s.other)), besideBest(s.other)
		s.atItsBest = true
	} else {
		l.other = cell(r.median(s.other))
		for _, ratio := range r.ratios(s.other) {
			l.ratios = append(l.ratios, advantage(r.Unit, ratio))
		}
	}
	for _, peer := range syncingPeers {
		if r.best(peer) > 0 && (l.syncing == "" || median(besideBest(peer)) < median(l.besideSyncs)) {
			l.syncing = cell(r.best(peer)) + " (" + strings.TrimSuffix(heading(peer), " flush") + ")"
			l.besideSyncs = besideBest(peer)
		}
	}
	s.lines = append(s.lines, l)
	s.shown.Rows = append(s.shown.Rows, r)
}

// addTrials adds a result that each peer has measured in a cluster of its own. A failure does not vanish.
func (s *summarizer) addTrials(title string, own, other *row) {
	if own == nil || other == nil {
		return
	}
	l := line{title: title, own: recoveryCell(own), other: recoveryCell(other)}
	for round, v := range own.Values["chronik"] {
		if theirs := other.Values[s.other][round]; v > 0 && theirs > 0 {
			l.ratios = append(l.ratios, theirs/v)
		}
	}
	if failure := cmp.Or(own.Failure, other.Failure); failure != "" || len(l.ratios) == 0 {
		s.skipped = append(s.skipped, title+" ("+cmp.Or(failure, "no round has both values")+")")
		return
	}
	s.lines = append(s.lines, l)
	s.shown.Rows = append(s.shown.Rows, own, other)
}

// checkLosses names the lines in which Chronik is worse in each round, and whose median is below least. With five rounds,
// noise alone rarely does both.
func (s summary) checkLosses(least float64) error {
	if len(s.lines) == 0 {
		return errors.New("no workload was compared")
	}
	var losses []error
	for _, l := range s.lines {
		if ratio := median(l.ratios); ratio < least && slices.Max(l.ratios) < 1 {
			losses = append(losses, fmt.Errorf("%s: the ratio to %s is %s", l.title, s.other, ratioText(ratio)))
		}
	}
	return errors.Join(losses...)
}

func ratioText(ratio float64) string {
	if ratio < 1 {
		return fmt.Sprintf("%.2f", ratio)
	}
	return number(ratio)
}

func (s summary) hasSyncingPeers() bool {
	return slices.ContainsFunc(s.lines, func(l line) bool { return len(l.besideSyncs) > 0 })
}

// table has the lines of the chart, in its order.
func (s summary) table() string {
	var w strings.Builder
	head, rule := "| | Chronik | "+heading(s.other)+" | ratio | range |", "|---|---:|---:|---:|---:|"
	withSyncs := s.hasSyncingPeers()
	if withSyncs {
		head += " the best peer that syncs | ratio |"
		rule += "---:|---:|"
	}
	fmt.Fprintf(&w, "%s\n%s\n", head, rule)

	for _, l := range s.lines {
		cells := []string{l.title, l.own, l.other, "**" + ratioText(median(l.ratios)) + "**", ""}
		if len(l.ratios) > 1 {
			cells[4] = ratioText(slices.Min(l.ratios)) + "–" + ratioText(slices.Max(l.ratios))
		}
		if len(l.besideSyncs) > 0 {
			cells = append(cells, l.syncing, "**"+ratioText(median(l.besideSyncs))+"**")
		} else if withSyncs {
			cells = append(cells, "", "")
		}
		fmt.Fprintf(&w, "| %s |\n", strings.Join(cells, " | "))
	}
	w.WriteString("\nA ratio above 1 says how many times Chronik is better. It is the median of the rounds' ratios.\n")
	if s.atItsBest {
		w.WriteString("Chronik has the median of its turns, and each peer its best turn.\n")
	}
	w.WriteString(s.conditions)
	writeSkipped(&w, s.skipped)
	return w.String()
}

// readmeTable is empty until each of its lines is measured beside Kafka.
func (s summary) readmeTable(titles []string) string {
	table := "| | Chronik | Kafka |\n|---|---:|---:|\n"
	if s.hasSyncingPeers() {
		table = "| | Chronik | Kafka, which does not sync | the best peer that syncs |\n|---|---:|---:|---:|\n"
	}
	for _, title := range titles {
		i := slices.IndexFunc(s.lines, func(l line) bool { return l.title == title })
		if i < 0 || s.other != "kafka" {
			return ""
		}
		cells := []string{title, s.lines[i].own, s.lines[i].other}
		if s.hasSyncingPeers() {
			cells = append(cells, s.lines[i].syncing)
		}
		table += "| " + strings.Join(cells, " | ") + " |\n"
	}
	return table
}
