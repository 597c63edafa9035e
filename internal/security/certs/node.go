package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/ident"
)

// NodeCheck decides which certificates belong to nodes.
type NodeCheck struct {
	// CAs are those that sign certificates of nodes.
	CAs *x509.CertPool
	// Names are the setting raft.names. They may begin with "*.", which stands for one label.
	Names []string
	// Revoked are the serial numbers that are not accepted.
	Revoked map[string]bool
}

// Verify checks the certificates of the other end of a connection between nodes. The first one must allow use. at is
// the date of the check. It returns the nodes that the URIs chronik://node/N name. It returns none if raft.names has a
// name of the certificate: then any node may have it.
func (n *NodeCheck) Verify(chain []*x509.Certificate, use x509.ExtKeyUsage, at time.Time) ([]ident.NodeID, error) {
	if len(chain) == 0 {
		return nil, fmt.Errorf("the other end has no certificate")
	}
	if err := leadsTo(n.CAs, chain, use, at); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(chain, func(c *x509.Certificate) bool { return n.Revoked[Serial(c)] }); i >= 0 {
		return nil, fmt.Errorf("the certificate %s (%s) is revoked", Serial(chain[i]), chain[i].Subject)
	}
	return n.nodes(chain[0])
}

// leadsTo returns an error if the first certificate of the chain does not lead to one of the CAs, or does not allow
// use.
func leadsTo(cas *x509.CertPool, chain []*x509.Certificate, use x509.ExtKeyUsage, at time.Time) error {
	opt := x509.VerifyOptions{
		Roots: cas, Intermediates: x509.NewCertPool(), CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{use},
	}
	for _, c := range chain[1:] {
		opt.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(opt)
	return err
}

func (n *NodeCheck) nodes(c *x509.Certificate) ([]ident.NodeID, error) {
	var ids []ident.NodeID
	for _, u := range c.URIs {
		if u.Scheme != nodeScheme || u.Host != nodeHost {
			continue
		}
		id, err := strconv.ParseInt(strings.TrimPrefix(u.Path, "/"), 10, 32)
		if err != nil || id < 1 {
			return nil, fmt.Errorf("the certificate (%s) has the URI %s, which names no node: want %s", c.Subject, u,
				NodeURI(1))
		}
		ids = append(ids, ident.NodeID(id))
	}
	if len(ids) > 0 {
		return ids, nil
	}
	names := Names(c)
	for _, name := range names {
		if slices.ContainsFunc(n.Names, func(pattern string) bool { return matchName(pattern, name) }) {
			return nil, nil
		}
	}
	return nil, fmt.Errorf("the certificate (%s) is not a node's: it has no URI such as %s, and none of its names "+
		"(%s) is in raft.names",
		c.Subject, NodeURI(1), strings.Join(names, ", "))
}

// matchName reports whether name is the pattern, or the star at the beginning of the pattern stands for its first
// label.
func matchName(pattern, name string) bool {
	if strings.EqualFold(pattern, name) {
		return true
	}
	rest, ok := strings.CutPrefix(pattern, "*.")
	_, parent, more := strings.Cut(name, ".")
	return ok && more && strings.EqualFold(rest, parent)
}
