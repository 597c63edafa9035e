package admin

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/audit"
)

// services are those of a fake, or of a type that replaces some of its methods.
type services interface {
	Readiness
	State
	Backups
	Placement
	Permissions
	Audit() *audit.Log
	plain() *fake
}

func (f *fake) plain() *fake { return f }

// fixture has the options of a server, with its node.
type fixture struct {
	Options
	Access Access
	node   services
}

func optionsOf(node services) fixture {
	return fixture{
		Options: Options{NodeID: 1, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler)}, node: node,
	}
}

func newServer(node services) *Server { return optionsOf(node).server() }

func (x fixture) server() *Server {
	node, f := x.node, x.node.plain()
	n := Node{Access: x.Access, Permissions: node, Audit: node.Audit(), Routes: slices.Concat(
		ReadinessRoutes(node), StateRoutes(node), BackupRoutes(node), PlacementRoutes(node), HealthRoutes(f),
		MetricsRoutes(f.WriteReplicaMetrics), StopCheckRoutes(f.MayStop), UpkeepRoutes(f.Compact, f.Release),
		CloneRoutes(f.Clone), UpgradeRoutes(f.Upgrade), MirrorRoutes(f.Mirrors), SecurityRoutes(f),
		TrafficRoutes(f.History, f.Clients), ComplaintRoutes(f.Complain), DebugRoutes(f),
		PendingGroupRoutes(f.PendingGroups), RegistryRoutes(f.AskRegistry, f.Registry),
		KafkaRoutes(Gateway{
			Kafka: f.Kafka, Storage: f, ReadRegistry: f.AskRegistry, LagHistory: f.LagHistory, Clients: f.Clients,
		}),
	)}

	// The handlers that components bring along are not here, but the tests of permissions and audits cover their
	// routes.
	served := n.Operations()
	for _, request := range adminapi.Declared {
		name := adminapi.OperationOf(request).Name
		if !slices.ContainsFunc(served, func(op *adminapi.Operation) bool { return op.Name == name }) {
			answer := func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, struct{}{}) }
			n.Routes = append(n.Routes, static(request, answer))
		}
	}

	s := NewServer(x.Options)
	s.SetNode(n)
	return s
}

// A node with a new identity brings its own routes and its own cluster id.
func TestSetNodeReplacesAllRoutes(t *testing.T) {
	s := newServer(&fake{t})
	s.SetNode(Node{ClusterID: func() string { return "next" }, Routes: []Route{
		Handle(func(context.Context, adminapi.GetHealth) (adminapi.Verdict, error) {
			return adminapi.Verdict{}, api.ErrUnavailable
		}),
	}})

	for path, want := range map[string]int{
		"/v1/health": http.StatusServiceUnavailable, "/v1/replicas": http.StatusNotFound, "/healthz": http.StatusOK,
	} {
		w := httptest.NewRecorder()
		s.http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		if cluster := w.Header().Get(adminapi.ClusterHeader); w.Code != want || cluster != "next" {
			t.Errorf("%s: %d of cluster %q, want %d", path, w.Code, cluster, want)
		}
	}
}
