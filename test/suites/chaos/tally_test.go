//go:build long

package chaos

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/test/lib/check"
)

// tally is the result of one run of TestStorm, which prints it as JSON.
type tally struct {
	Commit  string  `json:"commit"` // with + if the tree had changes
	When    string  `json:"when"`
	Seed    uint64  `json:"seed"`
	Minutes float64 `json:"minutes"` // running time of all clusters, two of which run at the same time
	// Nemeses counts how often each nemesis ran.
	Nemeses   map[string]int `json:"nemeses"`
	Acked     int            `json:"acked"`
	Delivered int            `json:"delivered"`
	// MetaCalls is how many calls porcupine checked; Undecided counts topics whose history it could not check in time.
	MetaCalls int `json:"meta_calls"`
	Undecided int `json:"meta_undecided"`
	// Backfills counts the replicas that were backfilled, and BackfillFaults the faults that began while a node lacked
	// bytes. CopiesCounted is the sum of the records in all counts of their copies.
	Backfills      int            `json:"backfills"`
	BackfillFaults map[string]int `json:"backfill_faults"`
	CopiesCounted  int            `json:"copies_counted"`
	// Deaths counts the kills of one node after which the time until producers were served was measured.
	Deaths      int            `json:"deaths"`
	ServedP50ms int64          `json:"served_p50_ms"`
	ServedP95ms int64          `json:"served_p95_ms"`
	Violations  map[string]int `json:"violations"`

	served []time.Duration
	// stormed is the running time of all clusters, from the first recovery to the final check.
	stormed time.Duration
}

// add adds the counts of another result.
func (ta *tally) add(o *tally) {
	ta.stormed += o.stormed
	ta.served = append(ta.served, o.served...)
	ta.Minutes += o.Minutes
	ta.Acked += o.Acked
	ta.Delivered += o.Delivered
	ta.MetaCalls += o.MetaCalls
	ta.Undecided += o.Undecided
	ta.Backfills += o.Backfills
	ta.CopiesCounted += o.CopiesCounted
	for k, n := range o.BackfillFaults {
		ta.BackfillFaults[k] += n
	}
	for k, n := range o.Nemeses {
		ta.Nemeses[k] += n
	}
	for k, n := range o.Violations {
		ta.Violations[k] += n
	}
}

func newTally(seed uint64) *tally {
	return &tally{
		Commit:         commit(),
		When:           time.Now().UTC().Format(time.RFC3339),
		Seed:           seed,
		Nemeses:        map[string]int{},
		BackfillFaults: map[string]int{},
		Violations:     map[string]int{},
	}
}

func commit() string {
	out, err := exec.Command("git", "rev-parse", "--short", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	c := strings.TrimSpace(string(out))
	if changes, err := exec.Command("git", "status", "--porcelain", "--untracked-files=no").Output(); err != nil ||
		len(changes) > 0 {
		c += "+"
	}
	return c
}

func (ta *tally) violated(vs ...check.Violation) {
	for _, v := range vs {
		ta.Violations[string(v.Kind)]++
	}
}

// percentile of d, which is sorted; 0 if d is empty.
func percentile(d []time.Duration, percent int) time.Duration {
	if len(d) == 0 {
		return 0
	}
	return d[min(len(d)-1, len(d)*percent/100)]
}

// enoughDeaths is how many deaths a meaningful 95th percentile needs.
const enoughDeaths = 20

// judgeDeaths checks the promise that producers are served within 3 s (p95).
func (ta *tally) judgeDeaths() []check.Violation {
	slices.Sort(ta.served)
	p95 := percentile(ta.served, 95)
	ta.Deaths, ta.ServedP50ms, ta.ServedP95ms = len(ta.served), percentile(ta.served, 50).Milliseconds(),
		p95.Milliseconds()
	if len(ta.served) >= enoughDeaths && p95 > 3*time.Second {
		return []check.Violation{
			{
				Kind:  check.NotAvailable,
				Place: "after a node's death",
				What:  fmt.Sprintf("producers were served again after %v (p95 of %d)", p95, len(ta.served)),
			},
		}
	}
	return nil
}

// print logs the result as one line.
func (ta *tally) print(t *testing.T) {
	t.Helper()
	ta.Minutes = float64(ta.stormed.Round(600*time.Millisecond)/(600*time.Millisecond)) / 100
	line, err := json.Marshal(ta)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s", line)
}

// TestDeathsAreJudged checks that a p95 above 3 s fails, and that one slow case of many does not.
func TestDeathsAreJudged(t *testing.T) {
	for _, c := range []struct {
		slow, all int
		fails     bool
	}{{0, 40, false}, {1, 40, false}, {4, 40, true}, {40, 40, true}, {5, 10, false}} {
		ta := newTally(1)
		for i := range c.all {
			d := time.Second
			if i < c.slow {
				d = 4 * time.Second
			}
			ta.served = append(ta.served, d)
		}
		if got := len(ta.judgeDeaths()) > 0; got != c.fails {
			t.Errorf("%d of %d slow: fails %v", c.slow, c.all, got)
		}
	}
}
