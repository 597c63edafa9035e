package config

import (
	"strings"
	"testing"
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
		if _, err := load(t, "", image, set); err == nil || !strings.Contains(err.Error(), "no client can connect") {
			t.Errorf("%v: %v", set, err)
		}
	}
}
