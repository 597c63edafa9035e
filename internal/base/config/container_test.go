package config

import (
	"encoding/binary"
	"fmt"
	"net/netip"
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

// TestClusterInOneContainer: the nodes of 'chronik dev' guess their address, too. They take no other one later.
func TestClusterInOneContainer(t *testing.T) {
	image := []string{"CHRONIK_NODE_CONTAINER=true", "CHRONIK_KAFKA_LISTEN=0.0.0.0:9092"}
	cfg, err := load(t, "", image, map[string]string{"cluster.peers": "1@127.0.0.1:9192,2@127.0.0.1:9193"})
	testkit.NoErr(t, err)
	if cfg.guessed == nil || cfg.Registry.Listen != "" || cfg.CheckLateAddresses("localhost:32768", "") == nil {
		t.Errorf("the guess is %v, and the registry %q", cfg.guessed, cfg.Registry.Listen)
	}
	if advice := cfg.warnGuessed().Hint; strings.Contains(advice, "chronik advertise") {
		t.Errorf("the hint names a command that the node refuses: %s", advice)
	}
}

func TestHiddenHost(t *testing.T) {
	gateway := binary.NativeEndian.Uint32([]byte{172, 17, 0, 1})
	routes := fmt.Sprintf("Iface\tDestination\tGateway\neth0\t00000000\t%08X\neth0\t000011AC\t00000000\n\n", gateway)
	for _, c := range []struct {
		own, client string
		published   bool
	}{
		{"172.17.0.2", "172.17.0.1", true},
		{"172.17.0.2", "172.17.0.2", true},
		{"172.17.0.2", "127.0.0.1", true},
		{"172.17.0.2", "::1", true},
		{"172.17.0.2", "192.168.65.1", true},
		{"172.17.0.2", "203.0.113.9", true},
		{"172.17.0.2", "172.17.0.3", false},
		{"172.17.0.2", "10.244.1.7", false}, // a pod on another machine
		{"172.17.0.2", "100.64.0.7", false},
		{"172.17.0.2", "2001:db8::3", false},
		{"172.17.0.2", "", false}, // the local socket
		{"192.168.65.2", "192.168.65.3", false},
		{"203.0.113.2", "203.0.113.9", false},
	} {
		client, _ := netip.ParseAddr(c.client)
		cfg := Config{guessed: &containerNet{own: netip.MustParseAddr(c.own), gateways: gatewaysOf(routes)}}
		if got := cfg.HiddenHost(client); (got == c.own) != c.published || (got == "") == c.published {
			t.Errorf("from %s to %s: %q", c.client, c.own, got)
		}

		cfg.Kafka.Security = "plaintext+ssl"
		if got := cfg.HiddenHost(client) + (&Config{}).HiddenHost(client); got != "" {
			t.Errorf("from %s with TLS, or without a guess: %q", c.client, got)
		}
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

// TestVariablesOfOtherImagesThatProtectData: without their effect, records would expire or strangers would get in.
func TestVariablesOfOtherImagesThatProtectData(t *testing.T) {
	inContainer := map[string]string{"node.container": "true"}
	for _, variable := range []string{
		"KAFKA_LOG_RETENTION_HOURS=-1", "KAFKA_CFG_LOG_CLEANUP_POLICY=compact", "KAFKA_LOG_DIRS=/kafka",
		"KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", "KAFKA_SSL_KEY_PASSWORD=secret", "KAFKA_CLIENT_PASSWORDS=secret",
		"KAFKA_AUTHORIZER_CLASS_NAME=a", "KAFKA_LISTENERS=PLAINTEXT://:9092,ssl://:9093",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:SASL_PLAINTEXT",
	} {
		name, _, _ := strings.Cut(variable, "=")
		_, err := load(t, "", []string{variable, "KAFKA_NODE_ID=1"}, inContainer)
		if err == nil || !strings.HasSuffix(err.Error(), ": "+name) {
			t.Errorf("%s: %v", variable, err)
		}
		if _, err := load(t, "", []string{variable}, nil); err != nil {
			t.Errorf("%s outside of a container: %v", variable, err)
		}
	}

	_, err := load(t, "", []string{
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092",
		"KAFKA_SASL_SERVICE_HOST=127.0.0.1", "KAFKA_LOG_RETENTION_MS=",
	}, inContainer)
	testkit.NoErr(t, err)
}
