package certs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
)

// Trust is how other nodes and clients check the certificate of this node, as far as its own settings show it.
type Trust struct {
	// CAs are those of tls.ca. The nodes of a cluster usually have the same.
	CAs *CAs
	// Node is this node, and Names are the setting raft.names.
	Node  ident.NodeID
	Names []string
	// Nodes: other nodes see the certificate. Otherwise only clients do, and they may trust other CAs.
	Nodes bool
	// Alone: the settings name no other node.
	Alone bool
	// Accepted asks the other nodes whether one accepts the certificate. Their tls.ca may have other CAs than that of
	// this node, for example while a CA is replaced. nil: they are not asked.
	Accepted func(*tls.Certificate) bool
}

// refused reports whether the node must not start, because no other node accepts its certificate.
func (t *Trust) refused(pair *tls.Certificate, m *misfit) bool {
	return m.certain && !t.Alone && (t.Accepted == nil || !t.Accepted(pair))
}

// authorities are the certificates of a file with CAs.
type authorities struct {
	all  []*x509.Certificate
	pool *x509.CertPool
}

func newAuthorities(all []*x509.Certificate) *authorities {
	a := &authorities{all: all, pool: x509.NewCertPool()}
	for _, c := range all {
		a.pool.AddCert(c)
	}
	return a
}

// misfit is the reason why others would refuse a certificate.
type misfit struct {
	text string
	// certain: the certificate cannot work between nodes. Otherwise the settings of the other nodes decide.
	certain bool
}

func misfitf(certain bool, format string, args ...any) *misfit {
	return &misfit{text: fmt.Sprintf(format, args...), certain: certain}
}

func (m *misfit) Error() string { return m.text }

// check returns why others would refuse the pair in file if they trusted these CAs; nil if they would accept it.
func (t *Trust) check(pair *tls.Certificate, file string, cas *authorities, now time.Time) *misfit {
	chain := chainOf(pair)
	leaf := chain[0]
	err := leadsTo(cas.pool, chain, x509.ExtKeyUsageServerAuth, within(leaf, now))
	if err == nil && t.Nodes {
		err = leadsTo(cas.pool, chain, x509.ExtKeyUsageClientAuth, within(leaf, now))
	}
	if err != nil {
		var invalid x509.CertificateInvalidError
		switch {
		case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
			return misfitf(false, "a CA that has signed the certificate in %s has expired: %s", file,
				invalid.Cert.Subject)
		case selfSigned(leaf): // the others may have this very certificate in tls.ca
			return misfitf(false, "the certificate in %s is signed by itself, and tls.ca (%s) lacks it", file,
				t.CAs.file)
		}
		return misfitf(t.Nodes, "the certificate in %s %s", file, t.leadsWhere(chain, cas, err))
	}
	if !t.Nodes {
		return nil
	}
	nodes, err := (&NodeCheck{Names: t.Names}).nodes(leaf)
	switch {
	case err != nil: // the other nodes may have other names in raft.names
		return misfitf(false, "%v", err)
	case len(nodes) > 0 && !slices.Contains(nodes, t.Node):
		return misfitf(true, "the certificate in %s is for node %v, and this is node %d", file, nodes, t.Node)
	}
	return nil
}

// leadsWhere names the CA that is missing.
func (t *Trust) leadsWhere(chain []*x509.Certificate, cas *authorities, err error) string {
	if !errors.As(err, new(x509.UnknownAuthorityError)) {
		return fmt.Sprintf("does not lead to a CA in tls.ca (%s): %v", t.CAs.file, err)
	}
	last := signedBy(chain)[0]
	if slices.ContainsFunc(cas.all, func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawSubject, last.RawIssuer)
	}) {
		return fmt.Sprintf("leads to another CA with the name %s than the one in tls.ca (%s)", last.Issuer, t.CAs.file)
	}
	return fmt.Sprintf("leads to the CA %s, which tls.ca (%s) lacks; "+
		"if that is an intermediate CA, its certificate belongs into the same file", last.Issuer, t.CAs.file)
}

// depend lets the CAs stay as they are while the node's own certificate needs them.
func (t *Trust) depend(k *Reloader, p *Identity, f IdentityFiles) {
	t.CAs.hasSigned = func(ca *x509.Certificate) bool {
		path := signedBy(chainOf(p.Certificate()))
		return slices.ContainsFunc(path, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
	}
	if !t.Nodes {
		return
	}
	t.CAs.fits = func(next *authorities) error {
		own := p.Certificate()
		lost := t.check(own, f.Cert, next, k.now())
		if lost == nil || t.check(own, f.Cert, t.CAs.current.Load(), k.now()) != nil {
			return nil
		}
		if pair, err := readPair(f.Cert, f.Key); err == nil && t.check(pair, f.Cert, next, k.now()) == nil {
			return nil // the certificate is replaced at the same time
		}
		return fmt.Errorf("%s: other nodes would refuse this node: %w", t.CAs.file, lost)
	}
}

// checkFirst returns an error if the first pair of an identity cannot work between nodes. Another fault is only
// reported: the node may have worked with this pair before.
func (k *Reloader) checkFirst(p *Identity, f IdentityFiles, pair *tls.Certificate) error {
	if f.Trust == nil {
		return nil
	}
	m := f.Trust.check(pair, f.Cert, f.Trust.CAs.current.Load(), k.now())
	switch {
	case m == nil:
		return nil
	case f.Trust.refused(pair, m):
		return fmt.Errorf("the other nodes would refuse this node: %w", m)
	}
	p.warning = f.Trust.warning(m)
	k.log.Warn("the certificate may not be accepted", "setting", f.Setting, "reason", p.warning)
	return nil
}

// checkNext returns an error if others accept the old pair and would refuse the next one.
func (k *Reloader) checkNext(f IdentityFiles, old, next *tls.Certificate) error {
	if lacksIssuer(old, next) {
		return fmt.Errorf("%s lacks the certificate of the CA %s, which the file before had: "+
			"clients would refuse this node", f.Cert, next.Leaf.Issuer)
	}
	if f.Trust == nil {
		return nil
	}
	cas := f.Trust.CAs.current.Load()
	m := f.Trust.check(next, f.Cert, cas, k.now())
	switch {
	case m == nil:
		return nil
	case f.Trust.Nodes && f.Trust.check(old, f.Cert, cas, k.now()) == nil:
		return fmt.Errorf("the other nodes would refuse this node: %w", m)
	}
	k.log.Warn("the certificate may not be accepted", "setting", f.Setting, "reason", f.Trust.warning(m))
	return nil
}

func (t *Trust) warning(m *misfit) string {
	if t.Nodes {
		return "other nodes may refuse this node: " + m.text
	}
	return "clients that trust only tls.ca refuse this node: " + m.text
}

// lacksIssuer reports whether the next pair lacks the certificate of its intermediate CA, which the old pair had.
func lacksIssuer(old, next *tls.Certificate) bool {
	had := slices.ContainsFunc(chainOf(old)[1:], func(c *x509.Certificate) bool {
		return bytes.Equal(c.RawSubject, next.Leaf.RawIssuer) && !selfSigned(c) // clients have the highest CA
	})
	return had && len(signedBy(chainOf(next))) == 1
}

func selfSigned(c *x509.Certificate) bool { return bytes.Equal(c.RawIssuer, c.RawSubject) }

func chainOf(pair *tls.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{pair.Leaf}
	for _, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil { // readPair has parsed it
			chain = append(chain, c)
		}
	}
	return chain
}

// signedBy returns the first certificate after those that have signed it, as far as the chain has them: the highest
// comes first.
func signedBy(chain []*x509.Certificate) []*x509.Certificate {
	path := chain[:1:1]
	for len(path) < len(chain) {
		i := slices.IndexFunc(chain, func(c *x509.Certificate) bool {
			return !slices.Contains(path, c) && path[0].CheckSignatureFrom(c) == nil
		})
		if i < 0 {
			break
		}
		path = slices.Insert(path, 0, chain[i])
	}
	return path
}

// within returns now, or the nearest time at which the certificate is valid.
func within(c *x509.Certificate, now time.Time) time.Time {
	switch {
	case now.Before(c.NotBefore):
		return c.NotBefore
	case now.After(c.NotAfter):
		return c.NotAfter
	}
	return now
}

// FirstToExpire returns the certificate that limits the life of chain[0]: that one, or a CA above it that ends earlier.
// If the chain has several certificates of one CA, the one that ends last counts.
func FirstToExpire(chain []*x509.Certificate) *x509.Certificate {
	chain = slices.Clone(chain)
	slices.SortStableFunc(chain[1:], func(a, b *x509.Certificate) int { return b.NotAfter.Compare(a.NotAfter) })
	first := chain[0]
	for _, c := range slices.Backward(signedBy(chain)) {
		if c.NotAfter.Before(first.NotAfter) {
			first = c
		}
		if selfSigned(c) {
			break
		}
	}
	return first
}

// firstToExpire is FirstToExpire for the CA that has signed the node's own certificate. If none of the CAs has, it
// takes the CA that ends last.
func (c *CAs) firstToExpire() *x509.Certificate {
	all := c.current.Load().all
	var signer, last *x509.Certificate
	for _, ca := range all {
		if last == nil || ca.NotAfter.After(last.NotAfter) {
			last = ca
		}
		if c.hasSigned != nil && c.hasSigned(ca) && (signer == nil || ca.NotAfter.After(signer.NotAfter)) {
			signer = ca
		}
	}
	return FirstToExpire(append([]*x509.Certificate{cmp.Or(signer, last)}, all...))
}
