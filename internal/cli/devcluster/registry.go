package devcluster

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// DefaultBasePort is the port that Kafka's clients expect.
	DefaultBasePort = 9092
	// defaultRegistryPort is the port that the clients of a schema registry expect.
	defaultRegistryPort = 8081

	registrySetting = "registry.listen="
)

// addRegistry gives the node a schema registry, unless o.Set has its own value of the setting.
func (n *Node) addRegistry(o Options, port int) {
	for _, s := range slices.Backward(o.Set) {
		if addr, ok := strings.CutPrefix(s, registrySetting); ok {
			n.Registry = addr
			return
		}
	}
	n.Registry = loopback(port)
	n.Argv = append(n.Argv, "--set", registrySetting+o.listen(port))
}

// DropBlockedRegistries removes the registry of each node whose port is not free, and returns the reasons. Port 8081
// often belongs to another program, and the cluster works without a registry.
func (c *Cluster) DropBlockedRegistries() (reasons []error) {
	for i := range c.Nodes {
		if err := c.Nodes[i].dropBlockedRegistry(); err != nil {
			reasons = append(reasons, err)
		}
	}
	return reasons
}

// dropBlockedRegistry returns the reason if it has removed the node's registry.
func (n *Node) dropBlockedRegistry() error {
	if n.Registry == "" {
		return nil
	}
	err := checkPort(n.Registry)
	if err == nil {
		return nil
	}
	n.Registry, n.Argv = "", append(n.Argv, "--set", registrySetting) // the last value counts
	return fmt.Errorf("node %d starts without a schema registry: %w", n.ID, err)
}

// RegistryURLs returns the URLs of all schema registries, separated by commas. It is empty if there is none.
func (c *Cluster) RegistryURLs() string {
	var urls []string
	for _, n := range c.Nodes {
		if n.Registry != "" {
			urls = append(urls, c.AdminScheme()+"://"+n.Registry)
		}
	}
	return strings.Join(urls, ",")
}
