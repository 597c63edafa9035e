package client_test

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/client/kafkaerr"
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
		want    string
	}{
		{"refused", []kadm.ShardError{refused}, true, ""},
		{"refused by a leader", []kadm.ShardError{refused}, false, "node 2"},
		{
			"silent",
			[]kadm.ShardError{refused, silent},
			true,
			"the list is not complete: node 3: context deadline exceeded",
		},
	} {
		missing, failed := kafkaerr.MissingParts(&kadm.ShardErrors{Errs: c.errs}, c.movable)
		if failed != nil || (missing != nil) != (c.want != "") ||
			missing != nil && !strings.Contains(missing.Error(), c.want) {
			t.Errorf("%s: missing %v, failed %v", c.name, missing, failed)
		}
	}
	if _, failed := kafkaerr.MissingParts(&kadm.ShardErrors{AllFailed: true, Errs: []kadm.ShardError{refused}},
		true); failed == nil {
		t.Error("no node has answered, and there is no error")
	}
}
