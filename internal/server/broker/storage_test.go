//go:build integration

package broker

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/config"
	"chronik/internal/raft/raftlog"
)

// Only corruption on a node with peers is a reason to give up its files.
func TestRaftlogAdvice(t *testing.T) {
	causes := []error{fs.ErrPermission, syscall.ENOSPC, syscall.EMFILE, codec.ErrNewer, &raftlog.CorruptError{}}
	for _, peers := range [][]config.Peer{nil, {{ID: 1}}, {{ID: 1}, {ID: 2}}} {
		cfg := &config.Config{Node: config.Node{ID: 1, DataDir: "/data"}, Cluster: config.Cluster{Peers: peers}}
		for i, err := range causes {
			want := len(peers) == 2 && i == len(causes)-1
			if advice := raftlogAdvice(err, cfg); strings.Contains(advice, "aside") != want {
				t.Errorf("%v with the peers %v: %s", err, peers, advice)
			}
		}
	}
}
