package kafkaerr

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// TestMissingParts: the parts of a silent node are missing. A node that refuses connections does not run, so others
// have its consumer groups, but perhaps not yet its partitions.
func TestMissingParts(t *testing.T) {
	refused := kadm.ShardError{
		Broker: kgo.BrokerMetadata{NodeID: 2}, Err: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED},
	}
	silent := kadm.ShardError{Broker: kgo.BrokerMetadata{NodeID: 3}, Err: context.DeadlineExceeded}
	for _, c := range []struct {
		name    string
		errs    []kadm.ShardError
		movable bool
		missing bool
	}{
		{"refused", []kadm.ShardError{refused}, true, false},
		{"refused by a leader", []kadm.ShardError{refused}, false, true},
		{"silent", []kadm.ShardError{refused, silent}, true, true},
	} {
		missing, failed := MissingParts(&kadm.ShardErrors{Errs: c.errs}, c.movable)
		if failed != nil || (missing != nil) != c.missing {
			t.Errorf("%s: missing %v, failed %v", c.name, missing, failed)
		}
		if c.missing {
			testkit.GoldenErr(t, c.name, missing)
		}
	}
	if _, failed := MissingParts(&kadm.ShardErrors{AllFailed: true, Errs: []kadm.ShardError{refused}},
		true); failed == nil {
		t.Error("no node has answered, and there is no error")
	}
}
