//go:build long

package cli

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

type unusedError struct {
	Request, Error string
	Count, Fired   int
	Withdrawn      bool
}

type nodeStatus struct {
	Alive  bool
	Faults struct{ Frozen bool }
	Unused []unusedError `json:"unused_errors"`
}

// startFixture starts a cluster as the packages do. stop returns its messages.
func startFixture(t *testing.T, flags string) (_ *faulty, stop func() string) {
	harness.Slot(t)
	process := newFixture(t, "exec chronik dev --base-port 0 --json "+flags).start()
	a := process.addresses()
	f := &faulty{t: t, control: a.Control}
	f.client = testkit.Must(kgo.NewClient(kgo.SeedBrokers(strings.Split(a.Bootstrap, ",")...)))

	return f, sync.OnceValue(func() string {
		f.client.Close()
		testkit.NoErr(t, process.cmd.Process.Signal(syscall.SIGTERM))
		return process.wait().errs
	})
}

func (f *faulty) ps() (nodes []nodeStatus) {
	resp := testkit.Must(http.Get(f.control + "/ps"))
	defer func() { _ = resp.Body.Close() }()
	testkit.NoErr(f.t, json.NewDecoder(resp.Body).Decode(&nodes))
	return nodes
}

func wantList[T comparable](t *testing.T, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestUnusedErrors(t *testing.T) {
	t.Parallel()
	f, stop := startFixture(t, "--nodes 1")
	defer stop()
	const inject = "/fail-next?request=CreateTopics&error=POLICY_VIOLATION&count=%d"
	fire := func() {
		_, err := kadm.NewClient(f.client).CreateTopic(t.Context(), 1, 1, nil, "orders")
		testkit.WantErr(t, err, kerr.PolicyViolation)
	}

	f.post(inject, 2)
	f.refused("/assert-fired?wait=0s")
	fire()
	wantList(t, f.ps()[0].Unused, unusedError{"CreateTopics", "POLICY_VIOLATION", 2, 1, false})
	f.refused("/assert-fired?wait=1ms")
	var late sync.WaitGroup
	late.Go(func() {
		time.Sleep(200 * time.Millisecond) // so that the assertion has to wait
		fire()
	})
	f.post("/assert-fired?wait=1m")
	late.Wait()

	// A heal ends an error that has fired, but does not hide one that has not.
	f.post(inject, 100)
	f.post("/fail-next?request=Produce&error=NOT_LEADER_OR_FOLLOWER")
	fire()
	f.post("/heal")
	testkit.Must(kadm.NewClient(f.client).CreateTopic(t.Context(), 1, 1, nil, "orders"))
	f.refused("/assert-fired?wait=1h")
	wantList(t, f.post("/reset").Unused, unusedError{"Produce", "NOT_LEADER_OR_FOLLOWER", 1, 0, true})
	f.post("/assert-fired?wait=0s")

	f.post(inject, 1)
	f.post("/reset?quiet=true")
	f.post("/fail-next?request=EndTxn&error=PRODUCER_FENCED")
	golden(t, "the messages of chronik dev", stop())
}

func TestUnusedErrorsInCommands(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	r := newFixture(t, `chronik dev run --nodes 1 -- sh -c '
		inject="fail-next --request EndTxn --error PRODUCER_FENCED"
		for command in "$inject" ps "assert-fired --wait 0s" reset assert-fired "$inject"; do
			echo "dev $command" >&2; chronik dev $command >out; printf $?
		done'`).start().wait()
	if r.code != 0 || r.out != "001000" {
		t.Errorf("%+v", r)
	}
	golden(t, "messages", r.errs)
}

func TestParallelTestsKeepTheirFaults(t *testing.T) {
	t.Parallel()
	f, stop := startFixture(t, "")
	defer stop()
	f.post("/fail-next?test=a&request=EndTxn&error=PRODUCER_FENCED")
	f.post("/assert-fired?test=b&wait=0s")
	f.post("/fail-next?test=b&request=EndTxn&error=INVALID_TXN_STATE")
	f.post("/kill?test=a&node=1")
	f.post("/freeze?test=a,b&node=2")
	f.post("/slow-down?test=b&node=3")

	wantList(t, f.post("/heal?test=c").Nodes)
	b := f.post("/reset?test=b") // the cluster has no majority
	wantList(t, b.Nodes, 3)
	wantList(t, b.Kept, 1, 2)
	wantList(t, b.Unused, unusedError{"EndTxn", "INVALID_TXN_STATE", 1, 0, false})
	if nodes := f.ps(); nodes[0].Alive || !nodes[1].Faults.Frozen {
		t.Errorf("the faults of the other test are gone: %+v", nodes)
	}

	a := f.post("/reset?test=a")
	wantList(t, a.Nodes, 1, 2)
	wantList(t, a.Unused, unusedError{"EndTxn", "PRODUCER_FENCED", 1, 0, false})

	// Each test undoes a fault without a name, and a reset without a name undoes all.
	f.post("/slow-down?node=1")
	f.post("/slow-down?test=a&node=2")
	wantList(t, f.post("/reset?test=b").Nodes, 1)
	wantList(t, f.post("/reset").Nodes, 2)

	// A reset does not fail because another test kills the node for which it waits.
	f.post("/kill?test=a&node=1")
	var other sync.WaitGroup
	other.Go(func() {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			if f.try("/kill?test=b&node=1").Error == "" {
				return
			}
		}
	})
	a = f.try("/reset?test=a")
	other.Wait()
	if a.Error != "" {
		t.Error(a.Error)
	}
	wantList(t, f.post("/reset?test=b").Nodes, 1)
}

// TestFixtureKeepsOldRecords checks the retention that a topic gets. Tests in virtual time check what that does.
func TestFixtureKeepsOldRecords(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{"": "-1", "--set topic.retention=1s": "1000"} {
		t.Run(want, func(t *testing.T) {
			f, stop := startFixture(t, "--nodes 1 "+flags)
			defer stop()
			topic := testkit.Must(kadm.NewClient(f.client).CreateTopic(t.Context(), 1, 1, nil, "windows"))
			if got := topic.Configs["retention.ms"]; got.MaybeValue() != want {
				t.Errorf("retention.ms is %q", got.MaybeValue())
			}
		})
	}
}
