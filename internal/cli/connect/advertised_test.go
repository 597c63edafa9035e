package connect

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/probe"
)

func TestMisadvertised(t *testing.T) {
	nodes := []api.Node{{ID: 1, Kafka: "127.0.0.1:1"}, {ID: 2, Kafka: "127.0.0.1:2"}}
	const tunnel = "127.0.0.1:3"
	refused := error(syscall.ECONNREFUSED)
	for _, tc := range []struct {
		errs   []error
		seed   string
		blames bool
	}{
		{[]error{nil, nil}, tunnel, false},
		{[]error{nil, refused}, tunnel, false},
		{[]error{refused, refused}, "127.0.0.1:2", false},
		{[]error{refused, refused}, tunnel, true},
		{[]error{nil, probe.ErrOtherNode}, tunnel, true},
	} {
		got := misadvertised(nodes, tc.errs, []string{tc.seed})
		if (got != "") != tc.blames {
			t.Errorf("%v through %s: %q", tc.errs, tc.seed, got)
		}
		if tc.blames {
			testkit.GoldenStep(t, "diagnosis", got)
		}
	}
	if got := misadvertised(nil, nil, []string{tunnel}); got != "" {
		t.Errorf("without nodes: %q", got)
	}
}

func TestOnlyConnectionErrorsAreDiagnosed(t *testing.T) {
	dial := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for err, want := range map[error]bool{
		dial: true, context.DeadlineExceeded: true, errors.New("the broker connection has died and"): true,
		&NoBrokerError{err: dial}: false, kerr.UnknownTopicOrPartition: false, context.Canceled: false,
	} {
		if mayBeMisdirected(err) != want {
			t.Errorf("%v: want %t", err, want)
		}
	}
}
