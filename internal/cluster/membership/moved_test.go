package membership

import (
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

func TestWhichAddressIsAMove(t *testing.T) {
	onLoopback := &metadata.Broker{RaftAddr: "127.0.0.1:9192", KafkaHost: "127.0.0.1", KafkaPort: 9092}
	onMachine := &metadata.Broker{RaftAddr: "127.0.0.1:9192", KafkaHost: "192.0.2.1", KafkaPort: 9092}
	withPeers := &metadata.Broker{RaftAddr: "192.0.2.1:9192", KafkaHost: "192.0.2.1", KafkaPort: 9092}
	const otherPort, otherHost = "raft.listen=127.0.0.1:9193", "kafka.advertised=192.0.2.2:9092"
	single, withStore := location{alone: true}, location{alone: true, hasOutside: true}

	for _, c := range []struct {
		name     string
		was      *metadata.Broker
		settings string
		here     location
		want     bool
	}{
		{"a restart", onLoopback, "", single, false},
		{"another Raft port", onLoopback, otherPort, single, true},
		{"a free port", onLoopback, otherPort, location{alone: true, freePort: true}, false},
		{"a free port, with a store", onLoopback, otherPort, location{alone: true, freePort: true, hasOutside: true}, true},
		{"a local node opens to the network", onLoopback, otherHost, single, false},
		{"a single node on another machine", onMachine, otherHost, single, true},
		{"a single node on a laptop", onMachine, "", single, true},
		{"another port for clients", onMachine, "kafka.advertised=192.0.2.1:9093", single, false},
		{"other ports on the same machine", onMachine, otherPort + " kafka.advertised=192.0.2.1:9093", single, true},
		{"a node grows", onMachine, "raft.listen=192.0.2.1:9192 kafka.advertised=192.0.2.1:9092", single, false},
		{"a new container", onMachine, "node.container=true kafka.listen=0.0.0.0:9092", withStore, false},
		{"a container gets an address", onMachine, "node.container=true " + otherHost, single, false},
		{"such a container with a store", onMachine, "node.container=true " + otherHost, withStore, true},
		{"a member gets a new address for clients", withPeers, "raft.listen=192.0.2.1:9192 " + otherHost, location{}, false},
		{"a member on another machine", withPeers, "raft.listen=192.0.2.2:9192 " + otherHost, location{}, true},
	} {
		flags := map[string]string{}
		for setting := range strings.FieldsSeq(c.settings) {
			name, value, _ := strings.Cut(setting, "=")
			flags[name] = value
		}
		c.here.cfg = testkit.Must(config.Load(config.LoadOptions{Flags: flags}))
		if from, to := c.here.changeSince(c.was); (from != to) != c.want {
			t.Errorf("%s: from %s to %s", c.name, from, to)
		}
	}
}
