//go:build integration

package broker

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftlog"
)

// Only corruption on a node with peers is a reason to give up its files.
func TestRaftlogAdvice(t *testing.T) {
	causes := []error{fs.ErrPermission, syscall.ENOSPC, syscall.EMFILE, codec.ErrNewer, &raftlog.CorruptError{}}
	for _, peers := range [][]config.Peer{nil, {{ID: 1}}, {{ID: 1}, {ID: 2}}} {
		cfg := &config.Config{Node: config.Node{ID: 1, DataDir: "/data"}, Cluster: config.Cluster{Peers: peers}}
		for _, err := range causes {
			testkit.GoldenStep(t, fmt.Sprintf("%d peers, %T", len(peers), err), raftlogAdvice(err, cfg))
		}
	}
}
