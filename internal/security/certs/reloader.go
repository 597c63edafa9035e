package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
)

// Times of the Reloader.
const (
	// readEvery is how often the files are read. File events are not used, because one can be missed (A23).
	readEvery = 10 * time.Second
	// reportEvery is how often a lasting problem is reported.
	reportEvery = time.Hour
	// expiresSoon is how long before its end a certificate is reported, but not before the last tenth of its lifetime.
	expiresSoon = 7 * 24 * time.Hour
)

// Reloader reads certificate files now and again. Its zero value is not usable.
type Reloader struct {
	log *slog.Logger
	now func() time.Time

	mu    sync.Mutex
	files []*file
}

// NewReloader returns a Reloader. now returns the date; nil means time.Now.
func NewReloader(log *slog.Logger, now func() time.Time) *Reloader {
	if now == nil {
		now = time.Now
	}
	return &Reloader{log: log, now: now}
}

// file is one setting whose files are read again.
type file struct {
	setting string // for the log
	name    string // of the certificate's file
	read    func() error
	// firstToExpire returns the certificate in use that ends first.
	firstToExpire func() *x509.Certificate

	// The next fields are under Reloader.mu.
	problem  string // why the files are not used, or that the certificate soon expires
	ending   bool   // problem is only that the certificate soon expires
	reported time.Time
}

// Identity is the certificate that this node shows to others, with its key. Its content changes when the files do.
type Identity struct {
	current atomic.Pointer[tls.Certificate]
	warning string
}

// Warning returns why others may refuse the first certificate; empty if nothing is known against it.
func (p *Identity) Warning() string { return p.warning }

// Certificate returns the certificate to use now.
func (p *Identity) Certificate() *tls.Certificate { return p.current.Load() }

// ForServer implements tls.Config.GetCertificate.
func (p *Identity) ForServer(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return p.Certificate(), nil
}

// CAs are the certificates that sign others. Their content changes when the file does.
type CAs struct {
	file    string
	current atomic.Pointer[authorities]
	// fits returns an error if the node's own certificate needs a CA that the new ones lack. nil: nothing depends on
	// them.
	fits func(*authorities) error
	// hasSigned reports whether a CA has signed the node's own certificate. nil: the node has none.
	hasSigned func(*x509.Certificate) bool
}

// Pool returns the CAs to trust now. It returns the same pointer until the file changes.
func (c *CAs) Pool() *x509.CertPool { return c.current.Load().pool }

// StillTrust reports whether the CAs of now accept the client of a TLS connection. That is so if it has no certificate.
// The call is cheap while the CA that has accepted the handshake is among them.
func (c *CAs) StillTrust(state *tls.ConnectionState, now time.Time) bool {
	if len(state.PeerCertificates) == 0 {
		return true
	}
	cas := c.current.Load()
	for _, chain := range state.VerifiedChains {
		if slices.ContainsFunc(cas.all, chain[len(chain)-1].Equal) {
			return true
		}
	}

	// A renewed CA has another certificate, but the same key.
	return leadsTo(cas.pool, state.PeerCertificates, x509.ExtKeyUsageClientAuth, now) == nil
}

// IdentityFiles names the files of an Identity and the conditions for its use.
type IdentityFiles struct {
	Setting   string   // the name of the setting, for errors and the log
	Cert, Key string   // PEM files
	Names     []string // host names and IP addresses that the certificate must have
	// Uses are the uses that the certificate must allow.
	Uses []x509.ExtKeyUsage
	// Trust is how others check the certificate. nil: this node cannot know it.
	Trust *Trust
}

// Identity reads a certificate and its key. It returns an error if they cannot be used. An expired certificate is no
// error here:
// the node starts, reports it, and uses the next one as soon as it is there.
func (k *Reloader) Identity(f IdentityFiles) (*Identity, error) {
	p := &Identity{}
	first, err := readPair(f.Cert, f.Key)
	if err == nil {
		err = errors.Join(checkNames(first.Leaf, f), checkUses(first.Leaf, f), k.checkFirst(p, f, first))
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Setting, err)
	}
	p.current.Store(first)
	k.add(&file{
		setting: f.Setting, name: f.Cert, read: func() error { return k.renew(p, f) },
		firstToExpire: func() *x509.Certificate { return FirstToExpire(chainOf(p.Certificate())) },
	})
	if f.Trust != nil {
		f.Trust.depend(k, p, f)
	}
	return p, nil
}

// renew reads the files of an identity again. It returns an error if the new pair cannot be used, or the one in use has
// expired.
func (k *Reloader) renew(p *Identity, f IdentityFiles) error {
	next, err := readPair(f.Cert, f.Key)
	if err != nil {
		return err
	}
	old := p.Certificate()
	if slices.EqualFunc(old.Certificate, next.Certificate, slices.Equal[[]byte]) {
		return k.expired(old.Leaf)
	}
	if err := errors.Join(checkNames(next.Leaf, f), checkUses(next.Leaf, f), k.expired(next.Leaf),
		k.checkNext(f, old, next)); err != nil {
		return err
	}
	p.current.Store(next)
	k.log.Info("uses a new certificate", "setting", f.Setting, "serial", Serial(next.Leaf), "expires",
		FirstToExpire(chainOf(next)).NotAfter)
	return nil
}

// CAs reads the certificates of CAs.
func (k *Reloader) CAs(setting, name string) (*CAs, error) {
	c := &CAs{file: name}
	read := func() error {
		all, err := readFile(name, Parse)
		if err != nil {
			return err
		}
		old := c.current.Load()
		if old != nil && slices.EqualFunc(all, old.all, (*x509.Certificate).Equal) {
			return nil
		}
		next := newAuthorities(all)
		if old != nil && c.fits != nil {
			if err := c.fits(next); err != nil {
				return err
			}
		}
		c.current.Store(next)
		if old != nil {
			k.log.Info("trusts new CAs", "setting", setting, "count", len(all))
		}
		return nil
	}
	if err := read(); err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	k.add(&file{setting: setting, name: name, read: read, firstToExpire: c.firstToExpire})
	return c, nil
}

func (k *Reloader) add(f *file) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.files = append(k.files, f)
}

// Run reads the files until ctx ends. It returns at once if there are none.
func (k *Reloader) Run(ctx context.Context) {
	if len(k.Status()) == 0 {
		return
	}
	k.Read()
	for range task.Every(ctx, readEvery) {
		k.Read()
	}
}

// Read reads all files once. A file that cannot be used changes nothing and is reported.
func (k *Reloader) Read() {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.now()
	for _, f := range k.files {
		problem := ""
		wasEnding := f.ending
		f.ending = false
		err := f.read()
		first := f.firstToExpire()
		left := first.NotAfter.Sub(now)
		switch {
		case err != nil:
			problem = oneLine(err)
		case left < 0: // a CA
			problem = k.expired(first).Error()
		case left < min(expiresSoon, first.NotAfter.Sub(first.NotBefore)/10):
			problem = fmt.Sprintf("%s expires in %s", nameOf(first), left.Round(time.Minute))
			f.ending = true
		}
		switch {
		case problem == "":
			f.reported = time.Time{}
		case f.reported.IsZero() || now.Sub(f.reported) >= reportEvery || f.problem == "" || wasEnding != f.ending:
			f.reported = now
			text := "certificate needs attention"
			if err != nil && left >= 0 {
				text += "; the node uses the last good one"
			}
			k.log.Error(text, "setting", f.setting, "reason", problem)
		}
		f.problem = problem
	}
}

// Status is the state of one setting, for metrics.
type Status struct {
	Setting string
	File    string
	Expires time.Time // of the certificate in use, or of a CA above it that ends earlier
	CA      string    // the subject of the certificate that ends then, if it is that of a CA
	Problem string    // why the files are not used, or that the certificate soon expires; empty if all is well
	Ending  bool      // Problem is only that the certificate soon expires
}

// Status returns the state of all settings.
func (k *Reloader) Status() []Status {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := make([]Status, len(k.files))
	for i, f := range k.files {
		first := f.firstToExpire()
		all[i] = Status{Setting: f.setting, File: f.name, Expires: first.NotAfter, Problem: f.problem, Ending: f.ending}
		if first.IsCA {
			all[i].CA = first.Subject.String()
		}
	}
	return all
}

func (k *Reloader) expired(c *x509.Certificate) error {
	switch now := k.now(); {
	case now.After(c.NotAfter):
		return fmt.Errorf("%s expired at %s", nameOf(c), c.NotAfter.Format(time.RFC3339))
	case now.Before(c.NotBefore):
		return fmt.Errorf("the certificate is valid from %s, and this machine's date is %s",
			c.NotBefore.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return nil
}

// nameOf names a certificate in a message.
func nameOf(c *x509.Certificate) string {
	if c.IsCA && !selfSigned(c) {
		return "the certificate of the intermediate CA " + c.Subject.String()
	}
	return "the certificate"
}

// checkNames returns an error if the certificate lacks a name under which others connect.
func checkNames(c *x509.Certificate, f IdentityFiles) error {
	var missing []string
	for _, name := range f.Names {
		if c.VerifyHostname(name) != nil {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the certificate in %s is not for %s, which clients use to connect, but for %s", f.Cert,
		strings.Join(missing, ", "), namesOf(c))
}

// checkUses returns an error if the certificate must not be used as the node needs it.
func checkUses(c *x509.Certificate, f IdentityFiles) error {
	if (len(c.ExtKeyUsage) == 0 && len(c.UnknownExtKeyUsage) == 0) ||
		slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny) {
		return nil
	}
	texts := map[x509.ExtKeyUsage]string{x509.ExtKeyUsageServerAuth: "server", x509.ExtKeyUsageClientAuth: "client"}
	for _, use := range f.Uses {
		if !slices.Contains(c.ExtKeyUsage, use) {
			return fmt.Errorf("the certificate in %s does not allow use by a %s (extended key usage)", f.Cert,
				texts[use])
		}
	}
	return nil
}

// namesOf lists the host names and addresses of a certificate.
func namesOf(c *x509.Certificate) string {
	if all := Names(c); len(all) > 0 {
		return strings.Join(all, ", ")
	}
	return "no name at all: it needs subject alternative names"
}

func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }
