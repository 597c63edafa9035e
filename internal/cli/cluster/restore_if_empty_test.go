package cluster

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/objstore/stores"
)

// emptyCase is a start of a node with --if-empty.
type emptyCase struct {
	node ident.NodeID
	// own is the state of the node's directory: "", "blank", "member", "downloading" or "interrupted".
	own string
	// peers has the clusters of nodes 2 and 3. With "silent", that node gives no valid answer.
	peers            [2]string
	successor, again bool
	due              bool
}

func TestRestoreIfEmpty(t *testing.T) {
	for name, c := range map[string]emptyCase{
		"all are empty":          {node: 1, due: true},
		"another node":           {node: 2},
		"a restart":              {node: 1, own: "member"},
		"an interrupted restore": {node: 1, own: "interrupted", peers: [2]string{"silent"}, due: true},
		// The restore then refuses the directory. The node would found an empty cluster.
		"a start without a cluster": {node: 1, own: "blank", due: true},
		"one volume is lost": {
			node: 1, peers: [2]string{"silent", "new"},
		},
		"an interrupted download": {node: 1, own: "downloading", due: true},
		"a download beside a cluster": {
			node: 1, own: "downloading", peers: [2]string{"new"},
		},
		"a node is silent":   {node: 1, peers: [2]string{"", "silent"}, again: true},
		"all are lost again": {node: 1, successor: true},
		"again on purpose":   {node: 1, successor: true, again: true, due: true},
	} {
		t.Run(name, func(t *testing.T) {
			due, said := c.run(t)
			if due != c.due {
				t.Errorf("due is %v, and it says %q", due, said)
			}
			testkit.Golden(t, "", said, testkit.MaskPorts)
		})
	}
}

// interrupter ends a command that waits for node 3.
type interrupter struct {
	strings.Builder
	waits  bool
	cancel func()
}

func (i *interrupter) Write(b []byte) (int, error) {
	if i.waits && strings.Contains(string(b), "node 3") {
		i.cancel()
	}
	return i.Builder.Write(b)
}

// settings returns those of the node, with peers that answer.
func (c emptyCase) settings(t *testing.T) *config.Config {
	t.Helper()
	// All nodes have one admin port, so one server answers under two names.
	peers := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, cluster := "2", c.peers[0]
		if strings.HasPrefix(r.Host, "localhost") {
			id, cluster = "3", c.peers[1]
		}
		w.Header().Set(adminapi.NodeHeader, id)
		if cluster != "silent" {
			w.Header().Set(adminapi.ClusterHeader, cluster)
		}
	}))
	t.Cleanup(peers.Close)
	cfg := &config.Config{}
	cfg.Node.ID, cfg.Admin.Listen = c.node, peers.Listener.Addr().(*net.TCPAddr).String()
	cfg.Cluster.Peers = []config.Peer{
		{ID: 1, Addr: "127.0.0.1:1"}, {ID: 2, Addr: "127.0.0.1:2"}, {ID: 3, Addr: "localhost:3"},
	}
	return cfg
}

func (c emptyCase) run(t *testing.T) (due bool, said string) {
	t.Helper()
	store := layout.New(testkit.Must(stores.Open("file://"+t.TempDir(), stores.Options{})))
	if c.successor {
		testkit.NoErr(t, testkit.Must(store.Cluster("new")).PutParent(t.Context(), layout.Parent{Cluster: "old"}))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd, out := &cobra.Command{}, &interrupter{waits: c.peers[1] == "silent", cancel: cancel}
	cmd.SetContext(ctx)
	cmd.SetErr(out)
	r := Restoring{again: c.again}
	dir := c.directory(t)
	due, err := r.isDue(cmd, c.settings(t), &restore.Options{Archive: store, From: "old", Dir: dir, Node: c.node})
	if !due && err == nil { // the node starts next
		testkit.NoErr(t, testkit.Must(identity.OpenDataDir(vfs.Default, dir, "", c.node)).Close())
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		return due, err.Error()
	}
	return due, out.String()
}

func (c emptyCase) directory(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if c.own == "" {
		return dir
	}
	if c.own == "downloading" {
		testkit.NoErr(t, os.MkdirAll(filepath.Join(dir, "replicas.recovered", "a replica"), 0o700))
		return dir
	}
	data := testkit.Must(identity.OpenDataDir(vfs.Default, dir, "", c.node))
	if c.own != "blank" {
		testkit.NoErr(t, data.Join("new"))
	}
	testkit.NoErr(t, data.Close())
	if c.own == "interrupted" { // just before the last step
		id := filepath.Join(dir, "store.id")
		testkit.NoErr(t, os.Link(id, id+identity.RecoveredSuffix))
	}
	return dir
}
