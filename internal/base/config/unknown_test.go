package config

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestUnknownVariables: such a variable does not stop a node. Its warning has the nearest setting, and not its value.
func TestUnknownVariables(t *testing.T) {
	for _, name := range []string{
		"CHRONIK_VERSION", "CHRONIK_HOME", "CHRONIK_IMAGE", "CHRONIK_PASSWORD", "CHRONIK_",
		"CHRONIK_NODEID", "CHRONIK_node.id", "CHRONIK_ADVERTISED_ADR", "CHRONIK_KAFKA_SECURTY",
		"CHRONIK_DATA_DIR", "CHRONIK_AUTO_CREATE", "CHRONIK_KAFKA_ADDR",
	} {
		c, err := load(t, "", []string{name + "=a secret", "CHRONIK_NODE_ID=2", "HOME=/"}, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got := c.Warnings()
		if len(got) != 1 || strings.Contains(got[0].Msg, "a secret") || c.Node.ID != 2 {
			t.Fatalf("%s: node %d with the warnings %v", name, c.Node.ID, got)
		}
		testkit.Golden(t, name, got[0].Msg)
	}
}
