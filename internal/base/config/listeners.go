package config

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

// MainListener is the name of the listener that kafka.listen describes.
const MainListener = "main"

// Listener is an address at which the node accepts Kafka clients.
type Listener struct {
	Name       string // in lower case
	Accepts    Protocols
	Listen     string
	Advertised string // the address that clients get; not empty after Load
	Cert, Key  string // PEM files; empty: tls.cert and tls.key
}

// Protocols are the protocols that a listener accepts, in Kafka's words: "plaintext", "ssl", "sasl_plaintext",
// "sasl_ssl", or one without TLS and one with TLS joined by a plus.
type Protocols string

// Plaintext reports whether connections without TLS are accepted.
func (p Protocols) Plaintext() bool { return p.has("plaintext") || p.has("sasl_plaintext") }

// TLS reports whether connections with TLS are accepted.
func (p Protocols) TLS() bool { return p.has("ssl") || p.has("sasl_ssl") }

// SASL reports whether connections with TLS, or those without, must log in.
func (p Protocols) SASL(tls bool) bool {
	if tls {
		return p.has("sasl_ssl")
	}
	return p.has("sasl_plaintext")
}

func (p Protocols) has(one string) bool { return slices.Contains(strings.Split(string(p), "+"), one) }

// parseProtocols accepts Kafka's names in any case. The protocol without TLS comes first in the result.
func parseProtocols(text string) (Protocols, error) {
	parts := strings.Split(strings.ToLower(text), "+")
	for i, one := range parts {
		parts[i] = trimWhitespace(one)
		if !slices.Contains([]string{"plaintext", "ssl", "sasl_plaintext", "sasl_ssl"}, parts[i]) {
			return "", fmt.Errorf("%q is none of plaintext, ssl, sasl_plaintext, sasl_ssl", trimWhitespace(one))
		}
	}
	if len(parts) == 2 && Protocols(parts[0]).TLS() {
		slices.Reverse(parts)
	}
	p := Protocols(strings.Join(parts, "+"))
	if len(parts) > 2 || (len(parts) == 2 && !(p.Plaintext() && p.TLS())) {
		return "", fmt.Errorf("%q: only one protocol without TLS and one with TLS can share a port", text)
	}
	return p, nil
}

func protocolsSetting(name, def, doc string, at func(*Config) *Protocols) setting {
	return setting{
		name: name, kind: kindText, def: def, values: "text", doc: doc,
		parse: func(c *Config, text string) (err error) { *at(c), err = parseProtocols(text); return err },
		text:  func(c *Config) string { return string(*at(c)) },
	}
}

func listenersSetting(name, doc string, at func(*Config) *[]Listener) setting {
	return setting{
		name: name, kind: kindListeners, values: "list", doc: doc,
		parse: func(c *Config, text string) error {
			*at(c) = nil
			for _, part := range List(text) {
				if part == "" {
					continue
				}
				l, err := parseListener(part)
				if err != nil {
					return err
				}
				*at(c) = append(*at(c), l)
			}
			return nil
		},
		text: func(c *Config) string {
			var parts []string
			for _, l := range *at(c) {
				parts = append(parts, l.String())
			}
			return strings.Join(parts, ",")
		},
	}
}

// parseListener reads name=protocols://host:port?advertised=host:port&cert=FILE&key=FILE. A comma, an ampersand or a
// percent sign in a file's name is written as in a URL.
func parseListener(text string) (l Listener, err error) {
	name, rest, ok := strings.Cut(text, "=")
	protocols, rest, found := strings.Cut(rest, "://")
	if !ok || !found || strings.Contains(name, "://") {
		return l, fmt.Errorf("%q: want name=protocol://host:port", text)
	}
	l.Name = strings.ToLower(trimWhitespace(name))
	if l.Name == "" || strings.Trim(l.Name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != "" {
		return l, fmt.Errorf("%q: the name may have letters, digits, hyphens, dots and underscores", text)
	}
	if l.Accepts, err = parseProtocols(protocols); err != nil {
		return l, fmt.Errorf("listener %s: %w", l.Name, err)
	}
	addr, parameters, _ := strings.Cut(rest, "?")
	l.Listen = strings.TrimSuffix(addr, "/")
	if err := checkListen(l.Listen); err != nil {
		return l, fmt.Errorf("listener %s: %w", l.Name, err)
	}
	for _, parameter := range strings.Split(parameters, "&") {
		if err := l.parameter(parameter); err != nil {
			return l, fmt.Errorf("listener %s: %w", l.Name, err)
		}
	}
	return l, nil
}

// parameter stores one parameter of a listener.
func (l *Listener) parameter(text string) error {
	if text == "" {
		return nil
	}
	name, value, _ := strings.Cut(text, "=")
	fields := map[string]*string{"advertised": &l.Advertised, "cert": &l.Cert, "key": &l.Key}
	field := fields[name]
	if field == nil {
		return fmt.Errorf("%q is no parameter: want advertised, cert or key", name)
	}
	value, err := url.PathUnescape(value)
	switch {
	case err != nil:
		return fmt.Errorf("%s: a percent sign is written as %%25", name)
	case value == "":
		return fmt.Errorf("%s has no value", name)
	case *field != "":
		return fmt.Errorf("%s is set twice", name)
	}
	if name != "advertised" {
		if err := notContent(value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	*field = value
	return nil
}

// String returns the listener in the form that parseListener reads.
func (l Listener) String() string {
	escape := strings.NewReplacer("%", "%25", "&", "%26", ",", "%2C", ";", "%3B", "\n", "%0A").Replace
	text := l.Name + "=" + string(l.Accepts) + "://" + l.Listen
	separator := "?"
	for _, p := range [][2]string{{"advertised", l.Advertised}, {"cert", l.Cert}, {"key", l.Key}} {
		if p[1] != "" {
			text += separator + p[0] + "=" + escape(p[1])
			separator = "&"
		}
	}
	return text
}

// AllListeners returns the listener of kafka.listen and those of kafka.listeners. Each one that accepts TLS has its
// certificate and key.
func (c *Config) AllListeners() []Listener {
	all := append([]Listener{{
		Name: MainListener, Accepts: c.Kafka.Security, Listen: c.Kafka.Listen, Advertised: c.Kafka.Advertised,
	}}, c.Kafka.Listeners...)
	for i := range all {
		if l := &all[i]; l.Accepts.TLS() && l.Cert == "" {
			l.Cert, l.Key = c.TLS.Cert, c.TLS.Key
		}
	}
	return all
}

// deriveListeners fills in the advertised addresses of kafka.listeners.
func (c *Config) deriveListeners() {
	for i := range c.Kafka.Listeners {
		l := &c.Kafka.Listeners[i]
		host, port, _ := net.SplitHostPort(l.Listen) // valid since parseListener
		switch {
		case l.Advertised == "" && !isWildcard(host):
			l.Advertised = l.Listen
		case l.Advertised != "" && !hasPort(l.Advertised):
			l.Advertised = net.JoinHostPort(trimBrackets(l.Advertised), port)
		}
	}
}

// checkListeners checks the names and addresses of kafka.listeners.
func (c *Config) checkListeners() error {
	all := c.AllListeners()
	for i, l := range all[1:] {
		for _, other := range all[:i+1] {
			if l.Name == other.Name {
				return c.errorf("the listener main is that of kafka.listen; give each other one its own name",
					"%s: two listeners have the name %s", c.at("kafka.listeners"), l.Name)
			}
		}
		how := fmt.Sprintf("add the address by which clients reach this node: "+
			"%s=%s://%s?advertised=broker-1.example.com:%s", l.Name, l.Accepts, l.Listen, portOf(l.Listen))
		if l.Advertised == "" {
			return c.errorf(how, "%s: listener %s is at %s, and no client can connect to that address",
				c.at("kafka.listeners"), l.Name, l.Listen)
		}
		if err := checkAdvertisedFor(l.Listen, l.Advertised); err != nil {
			return c.errorf(how, "%s: listener %s: advertised: %v", c.at("kafka.listeners"), l.Name, err)
		}
		if host, _, _ := net.SplitHostPort(l.Advertised); isWildcard(host) {
			return c.errorf(how, "%s: listener %s advertises %s, and no client can connect to that address",
				c.at("kafka.listeners"), l.Name, l.Advertised)
		}
	}
	return nil
}

// notContent refuses the text of a PEM file where the name of the file is wanted. Its error does not contain the text,
// which may be a private key.
func notContent(text string) error {
	if strings.Contains(text, "-----BEGIN") {
		return errors.New("this is the content of a file: want its name")
	}
	return nil
}
