//go:build integration

package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestBootstrapOfTwoClusters(t *testing.T) {
	o := newOperator(t)
	other, _ := startNode(t)
	o.shows("health --wait 30s --bootstrap " + other)

	for _, command := range []string{"topic list", "health", "produce orders"} {
		text, code := o.run(command+" --bootstrap "+o.kafka+","+other, "a\n")
		if code != 1 || !strings.Contains(text, o.kafka+" is of cluster") || !strings.Contains(text, other+" of cluster") {
			t.Errorf("%s: exit code %d: %s", command, code, text)
		}
	}
	o.shows("topic list --bootstrap "+testkit.Addr(t)+","+o.kafka+","+o.kafka, "orders")
}

func TestRequireFormat(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	mask := func(text string) string { return strings.ReplaceAll(text, dir, "<data>") }
	ports := " --kafka-addr 127.0.0.1:0 --raft-addr 127.0.0.1:0 --admin-addr 127.0.0.1:0 --set log.level=error"
	for _, c := range []struct {
		line string
		code int
	}{
		{"config check --peers 1@127.0.0.1:9192", 0},
		{"config check --peers 1@127.0.0.1:9192 --set node.require_format=false", 0},
		{"config check --peers 1@127.0.0.1:9192 --set node.require_format=true", 0},
		{"start --set node.require_format=true" + ports, 1},
		{"format", 2},
		{"format --join", 0},
		{"format --new-cluster", 1},
		{"config check --set node.require_format=true", 0},
		{"config check --node-id 5", 0},
	} {
		code, out, errs := chronik(t, append(strings.Fields(c.line), "--data-dir", dir)...)
		if code != c.code {
			t.Errorf("%s: exit code %d: %s", c.line, code, errs)
		}
		testkit.Golden(t, c.line, mask(out+errs))
	}
}
