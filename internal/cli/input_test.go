//go:build integration

package cli

import (
	"net/http/httptest"
	"testing"
)

// TestInputAsPeopleWriteIt: a command understands the input, or names the error.
func TestInputAsPeopleWriteIt(t *testing.T) {
	registry := ordersRegistry()
	registry.answers["GET /subjects/money/versions/2"] = registry.answers["GET /subjects/money/versions/latest"]
	server := httptest.NewServer(registry)
	defer server.Close()
	kafka, _ := startNode(t)
	t.Setenv("CHRONIK_BOOTSTRAP", kafka)
	t.Setenv("CHRONIK_REGISTRY", server.URL)
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":"12"}`
	o := &operator{t: t}
	o.shows("health --wait 30s")
	o.shows("topic create times --partitions 1")
	o.shows("topic list --bootstrap PLAINTEXT://"+kafka, "times")
	o.fed("produce times --timestamp 1798435104", "a", 0)
	o.fed("produce o --encode value --dry-run", "[1,2]", 1)
	o.fed("schema register o-value - --format avro", decimal, 0)
	o.shows("schema list --registry "+server.Listener.Addr().String(), "o-value")
}
