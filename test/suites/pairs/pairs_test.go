//go:build integration

package pairs

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func array(t *testing.T) *coveringArray {
	t.Helper()
	a, err := sharedArray()
	testkit.NoErr(t, err)
	return a
}

// quickRows is the number of rows of TestFirstRows. The first rows have most of the pairs.
const quickRows = 8

func TestFirstRows(t *testing.T) {
	a := array(t)
	runRows(t, a, a.rows[:quickRows])
}

func TestLongEachPair(t *testing.T) {
	testkit.Long(t)
	a := array(t)
	seen, ran := runRows(t, a, a.rows)
	if ran < len(a.rows) || t.Failed() {
		return
	}

	// The oracle allows many things that need not happen. If one never does, the workload has lost its teeth.
	for _, e := range allEvents {
		if seen[e] == 0 {
			t.Errorf("in no row: %s", e)
		}
		t.Logf("in %d rows: %s", seen[e], e)
	}
}

// runRows returns the number of rows with each event, and the number of those that -run has selected.
func runRows(t *testing.T, a *coveringArray, rows []row) (seen map[event]int, ran int) {
	seen = map[event]int{}
	for i, r := range rows {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			// A panic of a node ends the process, and the test's log is lost unless -v is set.
			fmt.Fprintf(os.Stderr, "to see the settings of this row and repeat it: "+
				"CHRONIK_TEST_LONG=1 go test -tags integration -v -run '^%s$' ./test/suites/pairs\n",
				strings.ReplaceAll(t.Name(), "/", "$/^"))
			t.Logf("the settings:\n%s", a.settingsOf(r))

			ran++
			for e := range runWorkload(t, a.settingsOf(r)) {
				seen[e]++
			}
		})
	}
	return seen, ran
}

func runWorkload(t *testing.T, s settings) (events map[event]bool) {
	inproc.Run(t, testnode.Start, func(env *inproc.Env) {
		c := startCluster(env, s)
		defer c.checkNodeLogs()
		c.applySettings()
		events = c.events

		// The group's start depends on share.auto.offset.reset, so some jobs precede it.
		log := newJobLog(c)
		log.produceBacklog()
		time.Sleep(time.Second)
		reader, worker := newConsumer(c, log), newWorker(c, log)
		checkStreamsGroup(c)

		log.produceFirstWave()
		reader.consume()
		worker.finishJobs()

		// Retention, compaction and tiering meet open transactions, and so does the recovery.
		log.openTransactions()
		reader.consume()
		worker.pollOnce()
		time.Sleep(upkeepTime)
		log.audit()
		c.cutPower()

		log.produceSecondWave()
		worker.finishJobs()

		// The last jobs reach the worker without a schedule, some of them only after a further round of upkeep.
		log.produceShortWave()
		time.Sleep(upkeepTime)
		worker.stopScheduling()
		log.produceShortWave()
		worker.finishJobs()
		reader.consume()
		log.audit()
		worker.pollOnce()
		c.checkAdminAPI()
	})
	return events
}

// upkeepTime is enough for one round of retention and one of compaction.
const upkeepTime = 35 * time.Second

// TestCoverage counts the pairs anew, without the generator's own bookkeeping.
func TestCoverage(t *testing.T) {
	a := array(t)
	inQuickRows, pairs := 0, a.pairs()
	for _, p := range pairs {
		at := slices.IndexFunc(a.rows, func(r row) bool {
			return r[p[0].factor] == p[0].value && r[p[1].factor] == p[1].value
		})
		if at >= 0 && at < quickRows {
			inQuickRows++
		}
		if at < 0 && !slices.Contains(a.refused, p) {
			t.Errorf("no row has %s", a.describe(p))
		}
	}
	t.Logf("%d factors have %d pairs in %d rows; %d are refused, and %d are in the %d quick rows",
		len(a.factors), len(pairs), len(a.rows), len(a.refused), inQuickRows, quickRows)
	if inQuickRows < len(pairs)*2/3 {
		t.Error("the quick rows have less than two thirds of the pairs")
	}

	if again := newCoveringArray(a.factors); !slices.EqualFunc(a.rows, again.rows, slices.Equal) {
		t.Error("the rows are not deterministic, so a failure cannot be repeated")
	}
}

// TestOmittedPairsAreRefused keeps a wrong constraint from hiding pairs.
func TestOmittedPairsAreRefused(t *testing.T) {
	a := array(t)
	inproc.Run(t, testnode.Start, func(env *inproc.Env) {
		c := startCluster(env, settings{})
		c.applySettings()
		for _, p := range a.refused {
			f, g := a.factors[p[0].factor], a.factors[p[1].factor]
			together := func(names []string) bool {
				return slices.Contains(names, f.name) && slices.Contains(names, g.name)
			}
			if f.scope != g.scope || !slices.ContainsFunc(constraints, together) {
				env.T.Errorf("no row has %s, and no constraint explains it", a.describe(p))
				continue
			}

			values := map[string]string{f.name: f.values[p[0].value], g.name: g.values[p[1].value]}
			if err := c.alterConfigs(f.scope, values); !errors.Is(err, kerr.InvalidConfig) {
				env.T.Errorf("no row has %s, but the broker answers: %v", a.describe(p), err)
			}
		}
	})
}
