package config

import (
	"net"
	"slices"
	"strings"

	"chronik/internal/base/hint"
)

// deriveContainer lets a container without settings run as a single node for tests. Without it, such a node could not
// start, because it has no address for its clients.
func (c *Config) deriveContainer() {
	host, _, err := net.SplitHostPort(c.Kafka.Listen)
	single := c.Node.Container && len(c.Cluster.Peers) == 0
	if err != nil || !single || c.Kafka.Advertised != "" || !isWildcard(host) {
		return
	}
	c.guessed = true
	c.Kafka.Advertised, c.origins["kafka.advertised"] = ownAddress(), "from node.container"
	if c.origins["registry.listen"] == "" {
		c.Registry.Listen, c.origins["registry.listen"] = "0.0.0.0:8081", "from node.container"
	}
}

// ownAddress returns the first IPv4 address of this machine that other machines may reach, or else that of loopback.
func ownAddress() string {
	all, _ := net.InterfaceAddrs() // the warning about the result names the address
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}

func (c *Config) warnGuessed() *hint.Error {
	if !c.guessed {
		return nil
	}
	return &hint.Error{
		Msg: "kafka.advertised is not set, so clients are sent to the address of the container, " + c.Kafka.Advertised,
		Hint: "for clients that come through a published port, run '/chronik advertise HOST:PORT' in the container, " +
			"or set CHRONIK_KAFKA_ADVERTISED; the schema registry then needs CHRONIK_REGISTRY_LISTEN=0.0.0.0:8081",
	}
}

// noteOtherImages adds a warning if a container has the variables with which other images of Kafka are set up. It names
// no value, because that may be a secret.
func (c *Config) noteOtherImages(env []string) {
	var names []string
	for _, kv := range slices.Sorted(slices.Values(env)) {
		name, _ := cutVariable(kv)
		forClients := name == "KAFKA_BOOTSTRAP_SERVERS" || serviceEnv.MatchString(envPrefix+name)
		if strings.HasPrefix(name, "KAFKA_") && !forClients {
			names = append(names, name)
		}
	}
	if c.Node.Container && len(names) > 0 {
		c.ignored = append(c.ignored, &hint.Error{
			Msg:  "environment variables of other Kafka images have no effect: " + strings.Join(names, ", "),
			Hint: "use Chronik's own, such as CHRONIK_KAFKA_ADVERTISED; 'chronik config print -o wide' lists them",
		})
	}
}

// CheckLateAddresses returns an error unless the running node may advertise these addresses from now on. admin may be
// empty. Only a node whose address is a guess may, so the settings of an operator always hold.
func (c *Config) CheckLateAddresses(kafka, admin string) error {
	if !c.guessed {
		return c.errorf("change the setting and restart the node; only a single container without it takes an "+
			"address later", "the address of this node is fixed: %s is %s", c.at("kafka.advertised"),
			c.Kafka.Advertised)
	}
	for i, addr := range []string{kafka, admin} {
		if i == 1 && addr == "" {
			break
		}
		const how = "give one address by which clients reach the published port, for example 127.0.0.1:32768"
		if err := checkAddr(addr); err != nil {
			return hint.With(err, how)
		}
		if host, _, _ := net.SplitHostPort(addr); isWildcard(host) {
			return c.errorf(how, "no client can connect to %s", addr)
		}
	}
	return nil
}
