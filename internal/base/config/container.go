package config

import (
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/hint"
)

// InContainer reports whether this process has the environment of the container image. It is for code without a Config.
func InContainer() bool {
	text, _ := Plain(os.Getenv("CHRONIK_NODE_CONTAINER")) // no node starts with a wrong value
	return text == "true"
}

// deriveContainer lets a container without settings run as a single node for tests, or with all nodes of a cluster, as
// in 'chronik dev'. Without it, such a node could not start, because it has no address for its clients.
func (c *Config) deriveContainer() {
	host, _, err := net.SplitHostPort(c.Kafka.Listen)
	whole := c.Node.Container && !slices.ContainsFunc(c.Cluster.Peers, func(p Peer) bool {
		host, _, _ := net.SplitHostPort(p.Addr) // Validate reports a wrong address
		return !isLoopback(host)
	})
	if err != nil || !whole || c.Kafka.Advertised != "" || !isWildcard(host) {
		return
	}

	c.guessed = readContainerNet()
	c.Kafka.Advertised, c.origins["kafka.advertised"] = c.guessed.own.String(), "from node.container"
	if len(c.Cluster.Peers) > 0 {
		return
	}

	c.FoundByDefault("from node.container")
	if c.origins["registry.listen"] == "" {
		c.Registry.Listen, c.origins["registry.listen"] = "0.0.0.0:8081", "from node.container"
	}
}

// GuessesAddress reports whether kafka.advertised is the address that the container happens to have.
func (c *Config) GuessesAddress() bool { return c.guessed != nil }

func (c *Config) warnGuessed() *hint.Error {
	if c.guessed == nil {
		return nil
	}

	port, remedy := portOf(c.Kafka.Advertised), "set CHRONIK_KAFKA_ADVERTISED"
	if len(c.Cluster.Peers) == 0 {
		remedy = "run '/chronik advertise HOST:PORT' in the container, or " + remedy +
			"; the schema registry then needs CHRONIK_REGISTRY_LISTEN=0.0.0.0:8081"
	}
	if c.Kafka.Security.TLS() {
		return &hint.Error{
			Msg:  "kafka.advertised is not set, so clients are sent to the container's address " + c.Kafka.Advertised,
			Hint: "for clients that come through a published port, " + remedy,
		}
	}
	return &hint.Error{
		Msg: "kafka.advertised is not set, so clients on the host are sent to 127.0.0.1:" + port +
			", and other containers to " + c.Kafka.Advertised,
		Hint: "that works with -p " + port + ":" + port + ". For another port or other machines, " + remedy,
	}
}

// protectiveName matches the variables of other Kafka images that keep records, or keep strangers out.
var protectiveName = regexp.MustCompile(
	`_(RETENTION|CLEANUP_POLICY|LOG_DIRS?|SASL|SSL|TLS|AUTHORIZER|SUPER_USERS|PASSWORDS?)(_|$)`)

// secureProtocol matches a list of listeners or of their protocols that has TLS or SASL.
var secureProtocol = regexp.MustCompile(`(?i)\b(SSL|SASL_SSL|SASL_PLAINTEXT)\s*(://|,|"|$)`)

// checkOtherImages looks for the variables with which other images of Kafka are set up. A container would run without
// the protection that some of them ask for, so these are an error. The others get a warning. Neither names a value,
// because that may be a secret.
func (c *Config) checkOtherImages(env []string) error {
	if !c.Node.Container {
		return nil
	}

	var names, protective []string
	for _, kv := range slices.Sorted(slices.Values(env)) {
		name, value := cutVariable(kv)
		forClients := name == "KAFKA_BOOTSTRAP_SERVERS" || serviceEnv.MatchString(envPrefix+name)
		if !strings.HasPrefix(name, "KAFKA_") || forClients {
			continue
		}
		names = append(names, name)
		if (value != "" && protectiveName.MatchString(name)) || secureProtocol.MatchString(value) {
			protective = append(protective, name)
		}
	}

	if len(protective) > 0 {
		return &hint.Error{
			Msg: "these environment variables of other Kafka images set the storage or the security, but have no " +
				"effect here: " + strings.Join(protective, ", "),
			Hint: "unset them, and use Chronik's own, such as CHRONIK_TOPIC_RETENTION, CHRONIK_NODE_DATA_DIR or " +
				"CHRONIK_KAFKA_SECURITY; docs/reference/node-settings.md lists them",
		}
	}
	if len(names) > 0 {
		c.ignored = append(c.ignored, &hint.Error{
			Msg:  "environment variables of other Kafka images have no effect: " + strings.Join(names, ", "),
			Hint: "use Chronik's own, such as CHRONIK_KAFKA_ADVERTISED; 'chronik config print -o wide' lists them",
		})
	}
	return nil
}

// CheckLateAddresses returns an error unless the running node may advertise these addresses from now on. admin may be
// empty. Only a single node whose address is a guess may, so the settings of an operator always hold.
func (c *Config) CheckLateAddresses(kafka, admin string) error {
	if c.guessed == nil || len(c.Cluster.Peers) > 0 {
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
