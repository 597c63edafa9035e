package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/admin"
	"chronik/internal/server/health"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// credulousNode answers like a node, but checks no header of a request. It counts the changes that it gets.
func credulousNode(t *testing.T, cl *api.Cluster, changes *atomic.Int32) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(adminapi.NodeHeader, strconv.Itoa(int(cl.Node)))
		w.Header().Set(adminapi.ClusterHeader, cl.ClusterID)
		var v any = api.Replicas{Node: cl.Node}
		switch {
		case r.Method != http.MethodGet:
			changes.Add(1)
		case r.URL.Path == "/v1/cluster":
			v = cl
		}
		_ = json.NewEncoder(w).Encode(v)
	}))
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		s.Close()
	})
	return s.Listener.Addr().String()
}

// TestNodeOfAnotherCluster: at the address of node 2, node 2 of another cluster answers. Commands neither believe it
// nor change it, whether their own node 2 has had that address or has not joined yet.
func TestNodeOfAnotherCluster(t *testing.T) {
	for name, members := range map[string][]api.PartitionReplica{
		"member":    {{Node: 1}, {Node: 2}},
		"no member": {{Node: 1}},
	} {
		var own, foreign atomic.Int32
		other := credulousNode(t, &api.Cluster{ClusterID: "original", Node: 2}, &foreign)
		first := credulousNode(t, &api.Cluster{
			ClusterID: "drill", Node: 1, Internal: []api.Partition{{RaftGroup: "__meta", Leader: 1, Replicas: members}},
			Nodes: []api.Node{{ID: 1, DirectoryID: "a", Alive: true}, {ID: 2, DirectoryID: "b", Admin: other}},
		}, &own)
		cl, err := connect.ClusterAt(t.Context(), []string{first})
		if err != nil {
			t.Fatal(err)
		}
		var status bytes.Buffer
		v := connect.ViewOf(t.Context(), cl)
		if err := printStatus(&status, &ui.Listing{}, v); err != nil || len(v.Missing) != 1 {
			t.Errorf("%s: status: %v\n%s", name, err, &status)
		}
		testkit.Golden(t, name+": status", regexp.MustCompile(`- .*node 2.*`).FindString(status.String()),
			testkit.MaskPorts)
		_, err = DigestOf(t.Context(), cl, "t", 0, 2, -1, -1)
		testkit.GoldenErr(t, name, err, testkit.MaskPorts)

		for _, n := range cl.Nodes {
			if _, err := connect.Ask(t.Context(), n, adminapi.TakeCheckpoints{}); (err == nil) != (n.ID == 1) {
				t.Errorf("%s: a change on node %d: %v", name, n.ID, err)
			}
		}
		if own.Load() != 1 || foreign.Load() != 0 {
			t.Errorf("%s: %d changes of the own cluster, %d of the other", name, own.Load(), foreign.Load())
		}
		_, err = connect.ClusterAt(t.Context(), []string{first, other})
		testkit.GoldenErr(t, "--admin with both", err, testkit.MaskPorts)
	}
}

// nodeServices are those behind the routes that the commands of this package ask.
type nodeServices interface {
	admin.State
	admin.Health
	admin.Placement
	admin.Backups
}

// fakeNode answers like a node with one replica of t-0. It counts the snapshots that it takes.
type fakeNode struct {
	nodeServices
	id        int32
	role      string
	snapshots int
	starting  string
}

func (f *fakeNode) Node() int32 { return f.id }

func (f *fakeNode) Transfers() []api.Transfer { return nil }

func (f *fakeNode) Replicas() api.Replicas {
	return api.Replicas{
		Node: f.id,
		Replicas: []api.Replica{
			{Topic: "t", RaftGroup: "t-0", ReplicaID: uint64(f.id), Role: f.role, Term: 1, State: "running"},
		},
	}
}

func (f *fakeNode) Cluster() api.Cluster { return api.Cluster{Node: f.id, Starting: f.starting} }

func (f *fakeNode) ClusterUpTo(int) api.Cluster { return f.Cluster() }

func (f *fakeNode) Digest(context.Context, string, int32, int64, int64) (api.Digest, error) {
	return api.Digest{To: 5, Records: 5, SHA256: "same"}, nil
}

func (f *fakeNode) TakeCheckpoint(context.Context, string, int32, bool) ([]api.Checkpoint, error) {
	f.snapshots++
	return nil, nil
}

// serve returns the admin address of the node, which answers until the test ends.
func (f *fakeNode) serve(t *testing.T) string { return serveNode(t, f) }

func serveNode(t *testing.T, f nodeServices) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := admin.NewServer(admin.Options{NodeID: f.Node(), Log: slog.New(slog.DiscardHandler)})
	s.SetNode(admin.Node{Routes: slices.Concat(
		admin.StateRoutes(f), admin.HealthRoutes(f), admin.PlacementRoutes(f), admin.BackupRoutes(f),
	)})
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		if err := errors.Join(s.Close(context.Background()), <-served); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// proxiedNode answers like a node behind a proxy that drops the header with its id.
func proxiedNode(t *testing.T, f *fakeNode) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var v any
		switch r.URL.Path {
		case "/v1/cluster":
			v = f.Cluster()
		case "/v1/replicas":
			v = f.Replicas()
		case "/v1/transfers":
			v = map[string]any{"transfers": f.Transfers()}
		}
		_ = json.NewEncoder(w).Encode(v)
	}))
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		s.Close()
	})
	return s.Listener.Addr().String()
}

// TestSharedAdminAddress: when several nodes are registered with one admin address, only the node that answers there
// counts. No command takes its answer for that of another node.
func TestSharedAdminAddress(t *testing.T) {
	for name, serve := range map[string]func(*fakeNode) string{
		"direct":  func(f *fakeNode) string { return f.serve(t) },
		"proxied": func(f *fakeNode) string { return proxiedNode(t, f) },
	} {
		f := &fakeNode{id: 1, role: "leader"}
		addr := serve(f)
		cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: addr}, {ID: 2, Admin: addr}}}
		v := connect.ViewOf(t.Context(), cl)
		if len(v.Missing) != 1 || v.Missing[0] != 2 || len(v.Replicas) != 1 {
			t.Errorf("%s: missing %v, replicas %+v", name, v.Missing, v.Replicas)
		}
		_, err := DigestOf(t.Context(), cl, "t", 0, 2, -1, -1)
		testkit.GoldenErr(t, name, err, testkit.MaskValue(addr, "<address>"))
		if _, err := DigestOf(t.Context(), cl, "t", 0, 1, -1, -1); err != nil {
			t.Errorf("%s: verify of the node that answers: %v", name, err)
		}
		if _, err := connect.Ask(t.Context(), cl.Nodes[1], adminapi.TakeCheckpoints{}); err == nil ||
			f.snapshots > 0 {
			t.Errorf("%s: a snapshot was taken on the wrong node: %v, %d", name, err, f.snapshots)
		}
	}
}

// TestAdminCommand: the hint of status has the admin addresses to ask.
func TestAdminCommand(t *testing.T) {
	tg := target{b: connect.Bootstrap{Addrs: "10.0.0.1:9092,10.0.0.1:9093,10.0.0.2:9092"}}
	if got, want := tg.adminCommand(), "'chronik status --admin 10.0.0.1:9292,10.0.0.2:9292'"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	tg.b.Addrs = connect.DefaultBootstrap
	testkit.Golden(t, "at the default address", tg.silenceHint(true))
}

// Status is the verdict in a cluster of three nodes, of which node 1 is cut off.
func (f *fakeNode) Status(bool) api.Status {
	cl := api.Cluster{Node: f.id, Nodes: []api.Node{{ID: 1}, {ID: 2}, {ID: 3}}}
	answers := []health.Answer{{}, {State: &api.State{}}, {State: &api.State{}}}
	if f.id == 1 {
		answers = []health.Answer{{State: &api.State{}}, {}, {}}
	}
	return api.Status{Cluster: cl, Health: health.Look(&cl, answers).Health}
}

// TestVerdictOfTheMajority: in a large cluster, a node that is cut off does not judge, and is not called down.
func TestVerdictOfTheMajority(t *testing.T) {
	cl := &api.Cluster{Node: 1, OmittedPartitions: 1000}
	for id := int32(1); id <= 3; id++ {
		cl.Nodes = append(cl.Nodes, api.Node{ID: id, Admin: (&fakeNode{id: id}).serve(t)})
	}
	v, err := connect.Verdict(t.Context(), cl, false)
	if err != nil {
		t.Fatal(err)
	}
	if v.Healthy || len(v.Problems) != 1 {
		t.Fatalf("%+v", v.Health)
	}
	testkit.Golden(t, "isolated", v.Problems[0].Text)
	cl.Nodes[0].Admin = (&fakeNode{id: 1, starting: "registering"}).serve(t)
	if v, err = connect.Verdict(t.Context(), cl, false); err != nil {
		t.Fatal(err)
	}
	testkit.Golden(t, "starting", v.Problems[0].Text)
	if v.Nodes[0].State != api.NodeStarting {
		t.Errorf("a node that starts: %+v", v.Health)
	}
}
