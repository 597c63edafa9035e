//go:build long

package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// selection prints only some records, with the flags that the web console shows for its searches.
func selection(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "select", "--partitions", "1")
	old := time.Now().Add(-3 * time.Hour).UnixMilli()
	must(t, c, fmt.Sprintf(`{"key":"a","value":"{\"n\":1}","timestamp_ms":%d}
		{"key":"b","value":"{\"n\":2}","headers":[{"key":"h","value":"x"}]} {"key":"","value":null} {"value":"n=2"}`, old),
		"produce", "select", "--input", "json")
	must(t, c, `{"value":"again","timestamp_ms":1}`, "produce", "select", "--input", "json", "--timestamp", "now")
	for flags, want := range map[string]string{
		"--from 2h --exit-at-end":                        "1 2 3 4",
		"--from 3 --exit-at-end":                         "3 4",
		"--from latest --exit-at-end":                    "",
		"--from 1 --contains 2 --max 2":                  "1 3",
		"--from earliest --exit-at-end --key=":           "2",
		"--from earliest --exit-at-end --field n=1":      "0",
		"--from-beginning --exit-at-end --header h=x":    "1",
		"--from-beginning --exit-at-end --regex ^(b|n=)": "1 3",
	} {
		out := must(t, c, "", append([]string{"consume", "select", "--format", "%o"}, strings.Fields(flags)...)...)
		equal(t, flags, strings.Join(strings.Fields(out), " "), want)
	}
	for _, flags := range []string{
		"--from 0 --field order_id=1",
		"--from 0 --field n=3",
		"--from 0 --contains a --contains b",
		"--from 1766599200000",
		"--from latest --key a",
	} {
		complains(t, c, 0, "", strings.Fields("consume select --exit-at-end "+flags)...)
	}
	for _, flags := range []string{
		"--regex (", "--from 2h --group g",
		"--exit-at-end --field n>1",
	} {
		complains(t, c, 2, "", strings.Fields("consume select "+flags)...)
	}
}
