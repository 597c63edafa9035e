package config

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestUnknownVariables: such a variable stops a node. The error has the nearest setting, and not its value.
func TestUnknownVariables(t *testing.T) {
	for _, name := range []string{
		"CHRONIK_VERSION", "CHRONIK_HOME", "CHRONIK_IMAGE", "CHRONIK_PASSWORD", "CHRONIK_",
		"CHRONIK_NODEID", "CHRONIK_node.id", "CHRONIK_ADVERTISED_ADR", "CHRONIK_KAFKA_SECURTY",
		"CHRONIK_DATA_DIR", "CHRONIK_AUTO_CREATE", "CHRONIK_KAFKA_ADDR",
	} {
		_, err := load(t, "", []string{name + "=a secret", "CHRONIK_NODE_ID=2", "HOME=/"}, nil)
		if err == nil || strings.Contains(err.Error(), "a secret") {
			t.Fatalf("%s: %v", name, err)
		}
		testkit.Golden(t, name, err.Error())
	}
}
