package config

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestContainer: only a container that could not start otherwise guesses its address, opens the registry, and takes
// another address later.
func TestContainer(t *testing.T) {
	image := []string{"CHRONIK_NODE_CONTAINER=true", "CHRONIK_KAFKA_LISTEN=0.0.0.0:9092"}
	for _, c := range []struct {
		set      map[string]string
		late     bool
		registry string
	}{
		{late: true, registry: "0.0.0.0:8081"},
		{set: map[string]string{"registry.listen": ""}, late: true},
		{set: map[string]string{"kafka.advertised": "broker"}},
		{set: map[string]string{"kafka.listen": "10.0.0.1:9092"}},
	} {
		cfg, err := load(t, "", image, c.set)
		if err != nil {
			t.Fatalf("%v: %v", c.set, err)
		}
		err = cfg.CheckLateAddresses("localhost:32768", "")
		if (err == nil) != c.late || (len(cfg.Warnings()) == 1) != c.late || cfg.Registry.Listen != c.registry {
			t.Errorf("%v: %v, the registry %q, the warnings %v", c.set, err, cfg.Registry.Listen, cfg.Warnings())
		}
		if cfg.CheckLateAddresses("localhost:32768", "0.0.0.0:1") == nil {
			t.Errorf("%v: an admin address that nobody reaches is accepted", c.set)
		}
	}
	for _, set := range []map[string]string{{"cluster.peers": "1@a:1,2@b:1"}, {"node.container": "false"}} {
		_, err := load(t, "", image, set)
		testkit.GoldenErr(t, fmt.Sprint(set), err)
	}
}

// TestContainerHint: kafka.advertised closes the registry, so the hint that proposes it must say how to open it.
func TestContainerHint(t *testing.T) {
	cfg, err := load(t, "", []string{"CHRONIK_NODE_CONTAINER=true", "CHRONIK_KAFKA_LISTEN=0.0.0.0:9092"}, nil)
	if err != nil || !strings.Contains(cfg.Warnings()[0].Hint, "CHRONIK_REGISTRY_LISTEN=0.0.0.0:8081") {
		t.Errorf("the hint does not name the variable of the registry: %v", err)
	}
}

func TestVariablesOfOtherImages(t *testing.T) {
	harmless := []string{
		"KAFKA_BOOTSTRAP_SERVERS=a", "KAFKA_PORT=a", "KAFKA_SERVICE_HOST=a", "KAFKA_SERVICE_PORT_CLIENT=a",
		"KAFKA_PORT_9092_TCP_ADDR=a", "KAFKA_UI_SERVICE_PORT=a", "MY_KAFKA_HOME=a",
	}
	foreign := []string{"KAFKA_CFG_NODE_ID=a secret", "KAFKA_ADVERTISED_LISTENERS=a secret"}
	for _, c := range []struct {
		env       []string
		container string
		ignored   int
	}{{harmless, "true", 0}, {foreign, "false", 0}, {append(foreign, harmless...), "true", 1}} {
		cfg, err := load(t, "", c.env, map[string]string{"node.container": c.container})
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.Ignored(); len(got) != c.ignored || len(cfg.Warnings()) != c.ignored {
			t.Errorf("%v: got %q, want %d warnings", c.env, got, c.ignored)
		} else if c.ignored > 0 {
			testkit.Golden(t, "warning", got[0])
		}
	}
}
