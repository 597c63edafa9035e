package quota

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/security/quota"
)

// execute runs a command line. Its context has ended, so a command that is not refused connects to nothing.
func execute(t *testing.T, line string) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	c := Command()
	c.SetArgs(append(strings.Fields(line), "--bootstrap", testkit.Addr(t)))
	c.SetOut(io.Discard)
	c.SetErr(io.Discard)
	return c.ExecuteContext(ctx)
}

func TestWrongCommandLines(t *testing.T) {
	for _, line := range []string{
		"set --user anna",
		"set --produce 1MB",
		"set --user anna --produce 0",
		"set --user anna --consume fast",
		"set --user anna --processor NaN",
		"set --user anna --connections 5",
		"set --ip 192.0.2.1 --produce 1MB",
		"set --ip 192.0.2.1 --client-id app --connections 5",
		"delete",
		"delete --ip 192.0.2.1 --user anna",
	} {
		err := execute(t, line)
		if _, ok := errors.AsType[*ui.UsageError](err); !ok {
			t.Errorf("%s: got %v, want a usage error", line, err)
			continue
		}

		testkit.GoldenErr(t, line, err)
	}
}

// An operator pastes these commands into a shell, to take over the quotas of a mirror's source.
func TestSetCommand(t *testing.T) {
	type limits = map[string]float64
	for want, q := range map[string]api.Quota{
		"--user anna --produce 10000000000 --consume 2048": {
			User: "anna", Limits: limits{quota.ConsumerBytes: 2048, quota.ProducerBytes: 1e10},
		},
		"--user '*' --client-id 'my app;' --processor 12.5 --partitions 3": {
			User: "*", ClientID: "my app;", Limits: limits{quota.Requests: 12.5, quota.Mutations: 3},
		},
		"--ip 192.0.2.1 --connections 5": {IP: "192.0.2.1", Limits: limits{quota.Connections: 5}},
	} {
		if got := SetCommand(q); got != "chronik quota set "+want {
			t.Errorf("got %s, want the flags %s", got, want)
		}
	}
}

func TestLimitsAreSpelledOut(t *testing.T) {
	q := api.Quota{User: "anna", ClientID: "*", Limits: map[string]float64{quota.Requests: 12.5}}
	if got := byteRates(&q); got != "" {
		t.Errorf("a limit of CPU time is shown as bytes: %s", got)
	}

	q.Limits[quota.ProducerBytes], q.Limits[quota.ConsumerBytes] = 1e10, 2048
	testkit.Golden(t, "byte rates", byteRates(&q))
	testkit.Golden(t, "description", Describe(&q))
}
