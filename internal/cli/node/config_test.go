//go:build integration

package node

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
)

// TestTryConfig checks that each setting that does not work on this machine is named, and that the check leaves no
// files.
func TestTryConfig(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = free.Close()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	lookup := func(_ context.Context, host string) ([]string, error) {
		if host == "unknown" {
			return nil, errors.New("no such host")
		}
		return []string{"127.0.0.1"}, nil
	}
	good := config.Config{
		Node:    config.Node{DataDir: filepath.Join(dir, "new", "data")},
		Kafka:   config.Kafka{Listen: free.Addr().String()},
		Raft:    config.Raft{Listen: "127.0.0.1:0"},
		Admin:   config.Admin{Listen: "127.0.0.1:0"},
		Cluster: config.Cluster{Peers: []config.Peer{{ID: 2, Addr: "known:1"}}},
	}
	if err := tryConfig(t.Context(), &good, lookup); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("%v, %v", left, err)
	}
	bad := good
	bad.Node.DataDir, bad.Kafka.Listen, bad.Cluster.Peers = filepath.Join(file,
		"data"), taken.Addr().String(), []config.Peer{{ID: 3, Addr: "unknown:1"}}
	bad.Raftlog.Dir = filepath.Join(dir, "missing")
	err = tryConfig(t.Context(), &bad, lookup)
	for _, want := range []string{
		"node.data_dir: ", "kafka.listen: ", "address already in use", "cluster.peers: node 3: no such host",
		"raftlog.dir: ",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q in it", err, want)
		}
	}
}

func TestCheckOpensTheStore(t *testing.T) {
	t.Setenv("AZURE_STORAGE_CONNECTION_STRING", "")
	for key, valid := range map[string]bool{"a2V5": true, "no key": false} {
		t.Setenv("AZURE_STORAGE_KEY", key)
		c := newConfigCheck()
		c.SetArgs([]string{"--set", "object_store.url=azure://account/box?endpoint=http://127.0.0.1:1"})
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		if valid {
			testkit.NoErr(t, c.Execute())
		} else {
			testkit.GoldenErr(t, key, c.Execute())
		}
	}
}
