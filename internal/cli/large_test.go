//go:build integration

package cli

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// notedRequests notes the paths of HTTP requests.
type notedRequests struct {
	mu    sync.Mutex
	paths []string
}

func (n *notedRequests) RoundTrip(r *http.Request) (*http.Response, error) {
	n.mu.Lock()
	n.paths = append(n.paths, r.URL.RequestURI())
	n.mu.Unlock()
	return http.DefaultTransport.RoundTrip(r)
}

// TestLookAtLargeCluster: only the commands that show all partitions or replicas ask for them.
func TestLookAtLargeCluster(t *testing.T) {
	c := inproc.Real(t, testnode.Start).Cluster("node", 1, nil)
	t.Setenv("CHRONIK_BOOTSTRAP", c.Addr(1))
	t.Cleanup(func() {
		http.DefaultClient.Transport = nil
		http.DefaultClient.CloseIdleConnections()
	})
	for _, step := range []struct {
		line, want string
		all        bool
	}{
		{"topic create many --partitions 201", "many", false},
		{"health --wait 1m", " 201 ", false},
		{"health --json --admin " + c.AdminAddr(1), `"healthy": true`, false},
		{"status", c.AdminAddr(1), false},
		{"status -o wide", "many-200", true},
		{"status --json", "many-200", true},
	} {
		noted := &notedRequests{}
		http.DefaultClient.Transport = noted
		var out strings.Builder
		code := Run(t.Context(), strings.Fields(step.line), strings.NewReader(""), &out, &out)
		all := slices.Contains(noted.paths, "/v1/replicas") || slices.Contains(noted.paths, "/v1/cluster")
		if code != 0 || !strings.Contains(out.String(), step.want) || all != step.all {
			t.Errorf("chronik %s: exit code %d after %v: %.500s", step.line, code, noted.paths, &out)
		}
	}
}
