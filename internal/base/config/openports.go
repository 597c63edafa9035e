package config

import (
	"net"
	"slices"
	"strings"
)

// neededWithAuthentication ends the documentation of the settings that guard a port.
const neededWithAuthentication = " Once clients must authenticate, the node " +
	"[starts only if this is set](authentication.md#no-port-is-open-by-default)."

// authenticates reports whether each client of the listener must authenticate.
func (c *Config) authenticates(l Listener) bool {
	return !l.Accepts.has("plaintext") && (!l.Accepts.has("ssl") || c.Kafka.ClientCert == "required")
}

// AuthenticatesAll reports whether no Kafka listener admits anonymous clients.
func (c *Config) AuthenticatesAll() bool {
	return !slices.ContainsFunc(c.AllListeners(), func(l Listener) bool { return !c.authenticates(l) })
}

// portGuard is a setting whose default lets everybody use a port.
type portGuard struct {
	setting, listen string
	// closed is the usual value that requires credentials, and open is the default.
	closed, open string
}

// portGuards returns the guards of all ports. The schema registry has none, because it admits only those clients
// without credentials that a Kafka listener admits.
func (c *Config) portGuards() []portGuard {
	all := []portGuard{
		{"kafka.security", c.Kafka.Listen, "sasl_ssl", "plaintext"},
		{"raft.tls", c.Raft.Listen, "required", "off"},
		{"admin.security", c.Admin.Listen, "users", "open"},
	}
	for _, l := range c.AllListeners() {
		if l.Accepts.has("ssl") {
			all = append(all, portGuard{"kafka.client_cert", l.Listen, "required", "none"})
		}
	}
	return all
}

// requiresAuthentication names a setting that makes clients authenticate, or returns "". With onlyFurther, they must do
// so only at a listener of kafka.listeners.
func (c *Config) requiresAuthentication() (cause string, onlyFurther bool) {
	listeners := c.AllListeners()
	switch at := slices.IndexFunc(listeners, c.authenticates); {
	case at == 0:
		return c.at("kafka.security"), false
	case c.Admin.Security == "users":
		return c.at("admin.security"), false
	case at > 0:
		return c.listenerAt(listeners[at]), true
	}
	return "", false
}

// checkOpenPorts refuses a node on which clients must authenticate while another port is open only because its setting
// is missing. Whoever reaches such a port gets around the authentication.
func (c *Config) checkOpenPorts() error {
	cause, onlyFurther := c.requiresAuthentication()
	if cause == "" {
		return c.checkSecuredPeer()
	}

	var names, closed, open []string
	for _, g := range c.portGuards() {
		// A further listener is for another network, from which nobody reaches a port on loopback.
		host, _, _ := net.SplitHostPort(g.listen)
		if c.origins[g.setting] != "" || (onlyFurther && isLoopback(host)) || slices.Contains(names, g.setting) {
			continue
		}
		names = append(names, g.setting)
		closed = append(closed, g.setting+"="+g.closed)
		open = append(open, g.setting+"="+g.open)
	}
	if len(names) == 0 {
		return nil
	}

	return c.errorf("set "+strings.Join(closed, " and ")+"; for a running cluster, follow "+
		"docs/operate/security.md#secure-a-running-cluster. To keep a port open, name its value: "+
		strings.Join(open, ", "),
		"%s requires authentication, but a port stays open to everybody for each of these missing settings: %s",
		cause, strings.Join(names, ", "))
}

// checkSecuredPeer refuses a node that a secured cluster would admit, and that would then serve everybody because its
// file has lost the settings for clients.
func (c *Config) checkSecuredPeer() error {
	if c.Raft.TLS != "required" || c.origins["kafka.security"] != "" {
		return nil
	}
	return c.errorf("set kafka.security=sasl_ssl and admin.security=users. To keep the clients' ports open, name the "+
		"value: kafka.security=plaintext",
		"%s requires authentication, but a port stays open to everybody for each of these missing settings: "+
			"kafka.security", c.at("raft.tls"))
}
