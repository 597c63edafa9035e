package cluster

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

func TestOnlyShownLossesAreAccepted(t *testing.T) {
	var accepted atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(adminapi.NodeHeader, r.Header.Get(adminapi.NodeHeader))
		accepted.Store(r.FormValue("dry_run") != "true")
		_ = json.NewEncoder(w).Encode(adminapi.AcceptedLoss{Nodes: []adminapi.LossesOfNode{{Losses: []string{"a", "b"}}}})
	}))
	defer server.Close()
	cl := &api.Cluster{Nodes: []api.Node{{ID: 1, Admin: server.Listener.Addr().String(), Alive: true}}}

	if _, err := acceptOnly(t.Context(), cl, []string{"a"}); err == nil || accepted.Load() {
		t.Errorf("a new note is accepted: %v", err)
	}
	if _, err := acceptOnly(t.Context(), cl, []string{"a", "b"}); err != nil || !accepted.Load() {
		t.Errorf("the notes stay: %v", err)
	}
}
