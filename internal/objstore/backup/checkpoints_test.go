package backup

import (
	"context"
	"errors"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// oldPeers are nodes of a release that knows no methods.
type oldPeers struct{ transport.Sender }

func (oldPeers) Connected(ident.NodeID) bool { return true }

func (oldPeers) Call(context.Context, ident.NodeID, string, []byte) ([]byte, error) {
	return nil, transport.ErrUnknownMethod
}

// TestCheckpointsOfOldRelease: a node that does not know the request is reported with the remedy.
func TestCheckpointsOfOldRelease(t *testing.T) {
	b := New(Options{Node: 1, Peers: peers.Peers{Self: 1, Transport: oldPeers{}}})
	if _, err := b.checkpointOn(t.Context(), 9, checkpointRequest{Partition: -1}); !errors.Is(err, errOldCheckpoints) {
		t.Errorf("%v, want %v", err, errOldCheckpoints)
	}
}
