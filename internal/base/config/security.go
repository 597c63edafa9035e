package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
)

// mechanisms are the SASL mechanisms that kafka.mechanisms may name.
var mechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN", "OAUTHBEARER"}

// checkSecurity finds combinations of settings with which no client or node could connect.
func (c *Config) checkSecurity() error {
	for _, check := range []func() error{c.checkMechanisms, c.checkClientCert, c.checkOtherIssuers, c.checkSingleSignOn} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

// checkMechanisms finds listeners on which clients must log in and have no way to do so.
func (c *Config) checkMechanisms() error {
	m := c.Kafka.Mechanisms
	for _, l := range c.AllListeners() {
		switch where := c.listenerAt(l); {
		case !l.Accepts.SASL(true) && !l.Accepts.SASL(false):
		case len(m) == 0:
			return c.errorf("set it to "+strings.Join(mechanisms[:2], ","),
				"%s accepts SASL authentication, but %s is empty", where, c.at("kafka.mechanisms"))
		case l.Accepts.SASL(false) && !slices.ContainsFunc(m, func(one string) bool { return one != "PLAIN" }):
			return c.errorf("use sasl_ssl, or add SCRAM-SHA-512 to kafka.mechanisms",
				"%s accepts SASL authentication without TLS, but %s has only PLAIN, which needs TLS", where,
				c.at("kafka.mechanisms"))
		}
	}
	if slices.Contains(m, "OAUTHBEARER") && c.OAuth.Keys == "" {
		return c.errorf("set it to a JWKS file or an https URL", "%s has OAUTHBEARER, but oauth.keys is empty",
			c.at("kafka.mechanisms"))
	}
	return nil
}

// checkClientCert finds a kafka.client_cert without effect.
func (c *Config) checkClientCert() error {
	if c.Kafka.ClientCert != "none" &&
		!slices.ContainsFunc(c.AllListeners(), func(l Listener) bool { return l.Accepts.TLS() }) {
		return c.errorf("set kafka.security to ssl or sasl_ssl", "%s is %s, but no listener accepts TLS",
			c.at("kafka.client_cert"), c.Kafka.ClientCert)
	}
	return nil
}

// checkCertificates finds settings that need a certificate file and have none.
func (c *Config) checkCertificates() error {
	const how = "'chronik cert node' creates the files and prints the settings"
	for _, l := range c.AllListeners() {
		if l.Accepts.TLS() && (l.Cert == "" || l.Key == "") {
			if l.Cert != "" || l.Key != "" {
				return c.errorf(how, "%s has only one of certificate and key", c.listenerAt(l))
			}
			return c.errorf(how, "%s accepts TLS, but tls.cert and tls.key are empty", c.listenerAt(l))
		}
	}
	for _, n := range []struct {
		setting string
		needs   bool
		files   []string
	}{
		{"raft.tls", c.Raft.TLS != "off", []string{"tls.cert", "tls.key", "tls.ca"}},
		{"admin.security", c.Admin.Security == "users", []string{"tls.cert", "tls.key"}},
		{"tls.cert", c.TLS.Cert != "", []string{"tls.key"}},
		{"tls.key", c.TLS.Key != "", []string{"tls.cert"}},
	} {
		for _, file := range n.files {
			if n.needs && find(file).text(c) == "" {
				return c.errorf(how, "%s is %s, but %s is empty", c.at(n.setting), find(n.setting).text(c), file)
			}
		}
	}
	if c.Kafka.ClientCert != "none" && c.ClientCA() == "" {
		return c.errorf("set tls.client_ca to the certificates of the CAs that sign the clients' certificates",
			"%s is %s, but tls.client_ca and tls.ca are empty", c.at("kafka.client_cert"), c.Kafka.ClientCert)
	}
	return c.checkOAuthFiles()
}

// listenerAt names the setting of a listener, for errors.
func (c *Config) listenerAt(l Listener) string {
	if l.Name == MainListener {
		return c.at("kafka.security")
	}
	return c.at("kafka.listeners") + ": listener " + l.Name
}

// ClientCA returns the file with the CAs that sign the clients' certificates.
func (c *Config) ClientCA() string {
	return cmp.Or(c.TLS.ClientCA, c.TLS.CA)
}

// fileSetting is the name of a PEM file.
func fileSetting(name, doc string, at func(*Config) *string) setting {
	return textSetting(name, "", doc, at).check(notContent)
}

// mechanism accepts the names of SASL mechanisms in any case.
func mechanismsSetting(name, def, doc string, at func(*Config) *[]string) setting {
	s := listSetting(name, def, doc, at)
	parse := s.parse
	s.parse = func(c *Config, text string) error {
		if err := parse(c, strings.ToUpper(text)); err != nil {
			return err
		}
		for _, m := range *at(c) {
			if !slices.Contains(mechanisms, m) {
				return fmt.Errorf("%q is none of %s", m, strings.Join(mechanisms, ", "))
			}
		}
		return nil
	}
	return s
}

// firstUser refuses a password where the name of its file is wanted. Its error does not contain the text.
func firstUser(text string) error {
	if !strings.Contains(text, ":") {
		return nil
	}
	if _, err := os.Stat(text); err != nil {
		return errors.New("there is no such file; want the name of a file that contains name:password, not the " +
			"password")
	}
	return nil
}

// oauthKeys checks the place of the keys for tokens. Its errors do not contain it, because it may contain a password.
func oauthKeys(text string) error {
	if !strings.Contains(text, "://") {
		return notContent(text)
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Host == "":
		return errors.New("it is no URL")
	case u.User != nil:
		return errors.New("a URL with a password is not possible, because settings are shown")
	case u.Scheme != "https":
		return errors.New("want a file or an https URL")
	}
	return nil
}
