package config

import (
	"fmt"
	"testing"
)

func TestConnectionOverrides(t *testing.T) {
	got, err := parseOverrides(List("127.0.0.7:5, [::1]:0,::ffff:127.0.0.8:6"))
	if err != nil || fmt.Sprint(got) != "map[::1:0 127.0.0.7:5 127.0.0.8:6]" {
		t.Errorf("%v, %v", got, err)
	}
	for _, bad := range []string{"127.0.0.7", "localhost:5", "127.0.0.7:-1", "::1", "127.0.0.7:1,127.0.0.7:2"} {
		if _, err := load(t, "", nil, map[string]string{"kafka.max_connections_per_ip_overrides": bad}); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}

func TestConnectionsFollowFilesAndMemory(t *testing.T) {
	var c Config
	c.Node.Memory = 2 << 30
	if few, many := c.MaxConnections(1000), c.MaxConnections(1<<20); few != 750 || many != 16384 {
		t.Errorf("%d and %d", few, many)
	}
	if c.Kafka.MaxConnections = 50_000; c.MaxConnections(1000) != 50_000 {
		t.Error("the setting does not hold")
	}
}
