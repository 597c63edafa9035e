package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs"
	"chronik/internal/server/wire"
)

// ForClients returns how the node accepts clients on each of config.AllListeners.
func (c *Certificates) ForClients() ([]*wire.Listener, error) {
	var all []*wire.Listener
	for _, l := range c.cfg.AllListeners() {
		accepts := &wire.Listener{Name: l.Name, Plaintext: l.Accepts.Plaintext(), Explain: certs.Explain}
		all = append(all, accepts)
		if !l.Accepts.TLS() {
			continue
		}
		own := c.Identity
		if l.Cert != c.cfg.TLS.Cert {
			host, _, _ := net.SplitHostPort(l.Advertised) // valid after Load
			var err error
			own, err = c.Reloader.Identity(certs.IdentityFiles{
				Setting: "kafka.listeners, " + l.Name,
				Cert:    l.Cert,
				Key:     l.Key,
				Names:   []string{host},
				Uses:    []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
			})
			if err != nil {
				return nil, hint.With(err, "the certificate needs the name that the listener advertises")
			}
		}
		accepts.TLS = c.serverTLS(own)
		if c.cfg.Kafka.ClientCert != "none" && !l.Accepts.SASL(true) {
			accepts.User = c.named
		}
	}
	return all, nil
}

// serverTLS returns the TLS settings of a listener with this certificate.
func (c *Certificates) serverTLS(own *certs.Identity) *tls.Config {
	// Small first records help web pages, not Kafka clients.
	base := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: own.ForServer, DynamicRecordSizingDisabled: true}
	switch c.cfg.Kafka.ClientCert {
	case "optional":
		base.ClientAuth = tls.VerifyClientCertIfGiven
	case "required":
		base.ClientAuth = tls.RequireAndVerifyClientCert
	default:
		return base
	}
	// A21: a session that goes on by a ticket would not check the certificate again.
	base.SessionTicketsDisabled = true
	base.VerifyConnection = c.refuseRevoked
	var current atomic.Pointer[tls.Config] // with the CAs of now
	base.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		conf, pool := current.Load(), c.clientCAs.Pool()
		if conf == nil || conf.ClientCAs != pool {
			conf = base.Clone()
			conf.ClientCAs = pool
			current.Store(conf)
		}
		return conf, nil
	}
	return base
}

// named returns the user that a client's certificate names. It returns an error if no rule in auth.principal matches.
func (c *Certificates) named(cert *x509.Certificate) (string, error) {
	name, err := certs.Name(cert)
	if err != nil {
		return "", err
	}
	return c.mapping.User(name)
}

// ForAdmin returns the TLS configuration of the admin port, nil if the node has no certificate. Clients may present
// certificates.
func (c *Certificates) ForAdmin() *tls.Config {
	if c.Identity == nil {
		return nil
	}
	conf := &tls.Config{
		MinVersion: tls.VersionTLS12, GetCertificate: c.Identity.ForServer, NextProtos: []string{"http/1.1"},
		SessionTicketsDisabled: true, VerifyConnection: c.refuseRevoked, // in each handshake (A21)
	}
	if c.clientCAs == nil {
		return conf
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			now := conf.Clone()
			now.ClientAuth, now.ClientCAs = tls.VerifyClientCertIfGiven, c.clientCAs.Pool()
			return now, nil
		},
	}
}

// refuseRevoked returns an error if the client's certificate is revoked.
func (c *Certificates) refuseRevoked(state tls.ConnectionState) error {
	for _, cert := range state.PeerCertificates {
		if serial := certs.Serial(cert); c.image().Security().Revoked[serial] {
			return api.Mark(errors.New("the client's certificate "+serial+" is revoked"), acl.ErrCredentialsRevoked)
		}
	}
	return nil
}

// Trusts reports whether a CA of now has signed the certificate of a connection's client, if that has one (rule A44).
func (c *Certificates) Trusts(state *tls.ConnectionState) bool {
	return c.clientCAs == nil || c.clientCAs.StillTrust(state, c.wall())
}

// User returns the user that a client's certificate names; empty if the rules in auth.principal find none.
func (c *Certificates) User(cert *x509.Certificate) string {
	user, _ := c.named(cert)
	return user
}

// ForNodes returns the protection of the connections between nodes; nil if raft.tls is off.
func (c *Certificates) ForNodes(meta *metadata.Cache) *transport.TLS {
	if !tlsBetweenNodes(c.cfg) {
		return nil
	}
	return &transport.TLS{
		Required:    c.cfg.Raft.TLS == "required",
		Certificate: c.Identity.Certificate,
		Verify: func(chain []*x509.Certificate, use x509.ExtKeyUsage, at time.Time) ([]ident.NodeID, error) {
			check := certs.NodeCheck{
				CAs: c.cas.Pool(), Names: c.cfg.Raft.Names, Revoked: meta.Image().Security().Revoked,
			}
			return check.Verify(chain, use, at)
		},
		Explain: certs.Explain,
	}
}

// WatchNodes closes the connections to nodes whose certificates are revoked, or whose CA is not trusted any more.
func (c *Certificates) WatchNodes(ctx context.Context, tr *transport.Transport, meta *metadata.Cache) {
	if !tlsBetweenNodes(c.cfg) {
		return
	}
	revoked := make(chan struct{}, 1)
	stop := meta.Watch(func(old, cur *metadata.Image) {
		if maps.Equal(old.Security().Revoked, cur.Security().Revoked) {
			return
		}
		task.Nudge(revoked)
	})
	defer stop()
	tr.CheckCertificates() // the Image may have changed before Watch
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for cas := c.cas.Pool(); ; {
		select {
		case <-ctx.Done():
			return
		case <-revoked:
		case <-tick.C:
			if cas == c.cas.Pool() {
				continue
			}
			cas = c.cas.Pool()
		}
		tr.CheckCertificates()
	}
}
