package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/server/admin"
)

// fakeNode answers like a node with one replica of t-0. It counts the snapshots that it takes.
type fakeNode struct {
	admin.Source
	id        int32
	role      string
	snapshots int
}

func (f *fakeNode) Node() int32               { return f.id }
func (f *fakeNode) Transfers() []api.Transfer { return nil }

func (f *fakeNode) Replicas() api.Replicas {
	return api.Replicas{
		Node: f.id,
		Replicas: []api.Replica{
			{Topic: "t", RaftGroup: "t-0", ReplicaID: uint64(f.id), Role: f.role, Term: 1, State: "running"},
		},
	}
}

func (f *fakeNode) Cluster() api.Cluster { return api.Cluster{Node: f.id} }

func (f *fakeNode) Digest(string, int32, int64, int64) (api.Digest, error) {
	return api.Digest{To: 5, Records: 5, SHA256: "same"}, nil
}

func (f *fakeNode) TakeCheckpoint(context.Context, string, int32, bool) ([]api.Checkpoint, error) {
	f.snapshots++
	return nil, nil
}

// serve returns the admin address of the node, which answers until the test ends.
func (f *fakeNode) serve(t *testing.T) string { return serveNode(t, f) }

func serveNode(t *testing.T, f admin.Source) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := admin.NewServer(admin.Options{
		Source: f, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler),
	})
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

// oldNode answers like a node of release 0.4.0: without its id in the headers.
func oldNode(t *testing.T, f *fakeNode) string {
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
		"today": func(f *fakeNode) string { return f.serve(t) },
		"0.4.0": func(f *fakeNode) string { return oldNode(t, f) },
	} {
		f := &fakeNode{id: 1, role: "leader"}
		addr := serve(f)
		cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: addr}, {ID: 2, Admin: addr}}}
		v := viewOf(t.Context(), cl)
		if len(v.Missing) != 1 || v.Missing[0] != 2 || len(v.Replicas) != 1 {
			t.Errorf("%s: missing %v, replicas %+v", name, v.Missing, v.Replicas)
		}
		_, err := digestOf(t.Context(), cl, "t", 0, 2, -1, -1)
		if err == nil || !strings.Contains(err.Error(), "at the admin address of node 2, "+addr+", node 1 answers") {
			t.Errorf("%s: verify: %v", name, err)
		}
		if _, err := digestOf(t.Context(), cl, "t", 0, 1, -1, -1); err != nil {
			t.Errorf("%s: verify of the node that answers: %v", name, err)
		}
		if err := postJSON(t.Context(), cl.Nodes[1], "/v1/snapshots", &api.CheckpointList{}); err == nil ||
			f.snapshots > 0 {
			t.Errorf("%s: a snapshot was taken on the wrong node: %v, %d", name, err, f.snapshots)
		}
	}
}

// TestSilentBroker: a node that waits for others accepts connections and answers nothing. Commands give up in time, and
// the hint of status has the address to ask.
func TestSilentBroker(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	b := bootstrap{addrs: l.Addr().String()}
	began := time.Now()
	if _, err := b.client(ctx); err == nil || time.Since(began) > 2*time.Second {
		t.Errorf("%v after %v", err, time.Since(began))
	}
	tg := target{b: bootstrap{addrs: "10.0.0.1:9092,10.0.0.1:9093,10.0.0.2:9092"}}
	if got, want := tg.adminCommand(), "'chronik status --admin 10.0.0.1:9292,10.0.0.2:9292'"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
