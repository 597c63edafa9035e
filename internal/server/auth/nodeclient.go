package auth

import (
	"crypto/x509"

	"chronik/internal/security/certs"
)

// IsNode reports whether a client of the admin port has a certificate with which it could also connect as a node.
func (c *Certificates) IsNode(chain []*x509.Certificate) bool {
	if !tlsBetweenNodes(c.cfg) {
		return false
	}
	check := certs.NodeCheck{CAs: c.cas.Pool(), Names: c.cfg.Raft.Names, Revoked: c.image().Security().Revoked}
	_, err := check.Verify(chain, x509.ExtKeyUsageClientAuth, c.wall())
	return err == nil
}
