package config

import "testing"

// TestUnknownVariables: such a variable does not stop a node. Its warning has the nearest setting, and not its value.
func TestUnknownVariables(t *testing.T) {
	for name, near := range map[string]string{
		"CHRONIK_VERSION": "", "CHRONIK_HOME": "", "CHRONIK_IMAGE": "", "CHRONIK_PASSWORD": "", "CHRONIK_": "",
		"CHRONIK_NODEID":         "CHRONIK_NODE_ID",
		"CHRONIK_node.id":        "CHRONIK_NODE_ID",
		"CHRONIK_ADVERTISED_ADR": "CHRONIK_ADVERTISED_ADDR",
		"CHRONIK_KAFKA_SECURTY":  "CHRONIK_KAFKA_SECURITY",
		"CHRONIK_DATA_DIR":       "CHRONIK_NODE_DATA_DIR",
		"CHRONIK_AUTO_CREATE":    "CHRONIK_TOPIC_AUTO_CREATE",
		"CHRONIK_KAFKA_ADDR":     "CHRONIK_KAFKA_LISTEN",
	} {
		c, err := load(t, "", []string{name + "=a secret", "CHRONIK_NODE_ID=2", "HOME=/"}, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		want := "the environment variable " + name + " is no setting and has no effect"
		if near != "" {
			want += "; did you mean " + near + "?"
		}
		if got := c.Warnings(); len(got) != 1 || got[0].Msg != want || c.Node.ID != 2 {
			t.Errorf("%s: node %d with the warnings %v, want %q", name, c.Node.ID, got, want)
		}
	}
}
