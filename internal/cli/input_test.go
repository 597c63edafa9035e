//go:build integration

package cli

import (
	"net/http/httptest"
	"strings"
	"testing"
)

// TestInputAsPeopleWriteIt: a command understands the input, or names the mistake.
func TestInputAsPeopleWriteIt(t *testing.T) {
	registry := ordersRegistry()
	registry.answers["GET /subjects/money/versions/2"] = registry.answers["GET /subjects/money/versions/latest"]
	server := httptest.NewServer(registry)
	defer server.Close()
	kafka, _ := startNode(t)
	t.Setenv("CHRONIK_BOOTSTRAP", kafka)
	t.Setenv("CHRONIK_REGISTRY", server.URL)
	const decimal = `{"type":"bytes","logicalType":"decimal","precision":"12"}`
	for _, c := range []struct{ in, line, want string }{
		{"", "health --wait 30s", ""},
		{"", "topic create times --partitions 1", ""},
		{"", "topic list --bootstrap PLAINTEXT://" + kafka, "times"},
		{"a", "produce times --timestamp 1798435104", "the time is in the year 1970"},
		{"[1,2]", "produce o --encode value --dry-run", "jq -c '.[]'"},
		{decimal, "schema register o-value - --format avro", "warning: readers ignore the logical type"},
		{"", "schema list --registry " + server.Listener.Addr().String(), "o-value"},
	} {
		var out strings.Builder
		Run(t.Context(), strings.Fields(c.line), strings.NewReader(c.in), &out, &out)
		if got := out.String(); !strings.Contains(got, c.want) || strings.Contains(got, "retention.ms=-1") {
			t.Errorf("%s: %s, want %s", c.line, got, c.want)
		}
	}
}
