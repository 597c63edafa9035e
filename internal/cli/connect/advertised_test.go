//go:build integration

package connect

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/client/probe"
)

func TestMisadvertised(t *testing.T) {
	nodes := []api.Node{{ID: 1, Kafka: "127.0.0.1:1"}, {ID: 2, Kafka: "127.0.0.1:2"}}
	const tunnel = "127.0.0.1:3"
	refused := error(syscall.ECONNREFUSED)
	for _, tc := range []struct {
		errs       []error
		seed, want string
	}{
		{[]error{nil, nil}, tunnel, ""},
		{[]error{nil, refused}, tunnel, ""},
		{[]error{refused, refused}, "127.0.0.1:2", ""},
		{[]error{refused, refused}, tunnel, "node 1 advertises 127.0.0.1:1, which is unreachable from here"},
		{
			[]error{nil, probe.ErrOtherNode},
			tunnel, "node 2 advertises 127.0.0.1:2, where another cluster or node answers",
		},
	} {
		if got := misadvertised(nodes, tc.errs, []string{tc.seed}); got != tc.want {
			t.Errorf("%v through %s: %q, want %q", tc.errs, tc.seed, got, tc.want)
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
