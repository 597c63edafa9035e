package certs_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// own are the files of a node's certificate and CAs, as a Reloader reads them.
type own struct {
	t             *testing.T
	k             *certs.Reloader
	log           *bytes.Buffer
	cert, key, ca string
	trust         certs.Trust
	id            *certs.Identity
	cas           *certs.CAs
}

func newOwn(t *testing.T) *own {
	k, _, log := reloader()
	dir := t.TempDir()
	return &own{
		t:     t,
		k:     k,
		log:   log,
		cert:  filepath.Join(dir, "node.crt"),
		key:   filepath.Join(dir, "node.key"),
		ca:    filepath.Join(dir, "ca.crt"),
		trust: certs.Trust{Node: 1, Nodes: true},
	}
}

// put replaces the files of the pair. The certificate's file gets the further certificates, too.
func (o *own) put(cert, key string, further ...string) {
	o.t.Helper()
	text := read(o.t, cert)
	for _, f := range further {
		text = append(text, read(o.t, f)...)
	}
	if err := os.WriteFile(o.cert, text, 0o600); err != nil {
		o.t.Fatal(err)
	}
	copyFile(o.t, key, o.key)
}

// putCAs replaces tls.ca.
func (o *own) putCAs(files ...string) {
	o.t.Helper()
	var text []byte
	for _, f := range files {
		text = append(text, read(o.t, f)...)
	}
	if err := os.WriteFile(o.ca, text, 0o600); err != nil {
		o.t.Fatal(err)
	}
}

// start reads the files as a node does at its start.
func (o *own) start() (err error) {
	o.t.Helper()
	if o.cas, err = o.k.CAs("tls.ca", o.ca); err != nil {
		o.t.Fatal(err)
	}
	o.trust.CAs = o.cas
	o.id, err = o.k.Identity(certs.IdentityFiles{Setting: "tls.cert", Cert: o.cert, Key: o.key, Trust: &o.trust})
	return err
}

func (o *own) mustStart() {
	o.t.Helper()
	if err := o.start(); err != nil {
		o.t.Fatal(err)
	}
}

// problem returns the problem of a setting after the files were read again.
func (o *own) problem(setting string) string {
	o.t.Helper()
	o.k.Read()
	for _, s := range o.k.Status() {
		if s.Setting == setting && !s.Ending {
			return s.Problem
		}
	}
	return ""
}

// A node does not start with a certificate that cannot work between nodes. It starts if the other nodes may accept it:
// it may have worked with an older release.
func TestFirstCertificateMustLeadToCA(t *testing.T) {
	ca, foreign := certstest.New(t), certstest.New(t)
	inter, root := certstest.NewIntermediate(t)
	cert, key := ca.Node(1)
	other, otherKey := ca.Node(2)
	strange, strangeKey := foreign.Node(1)
	leaf, leafKey := inter.Node(1)
	expired, expiredKey := ca.Issue("expired",
		certs.Request{Node: 1, From: time.Now().Add(-48 * time.Hour), Until: time.Now().Add(-time.Hour)})
	unnamed, unnamedKey := ca.Named("kafka-1")
	for name, tc := range map[string]struct {
		files   []string // certificate, key, further certificates
		cas     []string
		trust   certs.Trust
		refused bool
		warns   bool
	}{
		"good":                             {files: []string{cert, key}, cas: []string{ca.File}},
		"a bundle of two CAs":              {files: []string{cert, key}, cas: []string{foreign.File, ca.File}},
		"with its intermediate CA":         {files: []string{leaf, leafKey, inter.File}, cas: []string{root}},
		"the intermediate CA is in tls.ca": {files: []string{leaf, leafKey}, cas: []string{inter.File}},
		"without its intermediate CA": {
			files:   []string{leaf, leafKey},
			cas:     []string{root},
			refused: true,
		},
		"another CA with the same name": {
			files: []string{strange, strangeKey}, cas: []string{ca.File}, refused: true,
		},
		"another CA": {
			files: []string{strange, strangeKey}, cas: []string{root}, refused: true,
		},
		"another node": {
			files: []string{other, otherKey}, cas: []string{ca.File}, refused: true,
		},
		"another CA, and no other node": {
			files: []string{strange, strangeKey},
			cas:   []string{root},
			trust: certs.Trust{Alone: true},
			warns: true,
		},
		"another CA, and only clients see it": {
			files: []string{strange, strangeKey},
			cas:   []string{root},
			trust: certs.Trust{Node: -1},
			warns: true,
		},
		"expired": {files: []string{expired, expiredKey}, cas: []string{ca.File}},
		"signed by itself": {
			files: []string{ca.File, ca.Key()}, cas: []string{root}, warns: true,
		},
		"a name that only others know": {
			files: []string{unnamed, unnamedKey}, cas: []string{ca.File}, warns: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOwn(t)
			o.trust.Alone, o.trust.Nodes = tc.trust.Alone, tc.trust.Node == 0
			o.put(tc.files[0], tc.files[1], tc.files[2:]...)
			o.putCAs(tc.cas...)
			err := o.start()
			if tc.refused {
				testkit.GoldenErr(t, "error", err)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := o.id.Warning(); (got != "") != tc.warns {
				t.Errorf("the warning is %q", got)
			} else if tc.warns {
				testkit.Golden(t, "warning", got)
			}
		})
	}
}

// A node keeps its certificate if the other nodes would refuse the next one, and names the reason.
func TestNextCertificateMustLeadToCA(t *testing.T) {
	inter, root := certstest.NewIntermediate(t)
	foreign := certstest.New(t)
	first, firstKey := inter.Node(1)
	o := newOwn(t)
	o.put(first, firstKey, inter.File)
	o.putCAs(root)
	o.mustStart()
	was := o.id.Certificate()
	next, nextKey := inter.Issue("next", certs.Request{Node: 1})
	strange, strangeKey := foreign.Node(1)
	other, otherKey := inter.Node(2)
	for name, files := range map[string][]string{
		"without its intermediate CA": {next, nextKey},
		"another CA":                  {strange, strangeKey},
		"another node":                {other, otherKey, inter.File},
	} {
		o.put(files[0], files[1], files[2:]...)
		testkit.Golden(t, name, o.problem("tls.cert"))
		if o.id.Certificate() != was {
			t.Errorf("%s: the certificate is used", name)
		}
	}
	o.put(next, nextKey, inter.File)
	if got := o.problem("tls.cert"); got != "" || o.id.Certificate() == was {
		t.Errorf("a good certificate is not used: %s", got)
	}
}

// A certificate that only clients see may be from another CA than those of tls.ca. It needs its intermediate CA, if it
// had one.
func TestNextCertificateForClients(t *testing.T) {
	own1, public := certstest.New(t), certstest.New(t)
	inter, _ := certstest.NewIntermediate(t)
	o := newOwn(t)
	o.trust.Nodes = false
	cert, key := own1.Node(1)
	o.put(cert, key, own1.File) // also with the certificate of its CA, which clients have anyway
	o.putCAs(own1.File)
	o.mustStart()
	use := func(name string, files ...string) {
		t.Helper()
		was := o.id.Certificate()
		o.put(files[0], files[1], files[2:]...)
		if got := o.problem("tls.cert"); got != "" || o.id.Certificate() == was {
			t.Errorf("%s: not used: %s", name, got)
		}
	}
	cert, key = own1.Issue("next", certs.Request{Node: 1})
	use("the next one of the same CA, without the CA", cert, key)
	cert, key = public.Node(1)
	use("a public CA", cert, key)
	warnings := regexp.MustCompile(`level=WARN .*\n`).FindAllString(o.log.String(), -1)
	testkit.Golden(t, "warnings", strings.Join(warnings, ""))
	cert, key = inter.Node(1)
	use("a public CA with an intermediate one", cert, key, inter.File)
	cert, key = inter.Issue("next", certs.Request{Node: 1})
	o.put(cert, key)
	testkit.Golden(t, "without the intermediate CA", o.problem("tls.cert"))
}

// The steps of docs/operate/security.md to replace a CA work in their order. Wrong CAs are not used, because this node's own
// certificate does not lead to them.
func TestReplacedCAMustHaveSignedOwnCertificate(t *testing.T) {
	old, next := certstest.New(t), certstest.New(t)
	o := newOwn(t)
	oldCert, oldKey := old.Node(1)
	o.put(oldCert, oldKey)
	o.putCAs(old.File)
	o.mustStart()
	was := o.cas.Pool()
	o.putCAs(next.File)
	testkit.Golden(t, "another CA", o.problem("tls.ca"))
	if o.cas.Pool() != was {
		t.Error("another CA is used")
	}
	o.putCAs(old.File, next.File)
	if got := o.problem("tls.ca"); got != "" || o.cas.Pool() == was {
		t.Errorf("both CAs are not used: %s", got)
	}
	nextCert, nextKey := next.Node(1)
	o.put(nextCert, nextKey)
	if got := o.problem("tls.cert"); got != "" {
		t.Error(got)
	}
	was = o.cas.Pool()
	o.putCAs(next.File)
	if got := o.problem("tls.ca"); got != "" || o.cas.Pool() == was {
		t.Errorf("the new CA alone is not used: %s", got)
	}
	// Both are replaced at the same time.
	pair, certificate := o.cas.Pool(), o.id.Certificate()
	o.put(oldCert, oldKey)
	o.putCAs(old.File)
	if got := o.problem("tls.ca") + o.problem("tls.cert"); got != "" || o.cas.Pool() == pair ||
		o.id.Certificate() == certificate {
		t.Errorf("the new files fit together and are not used: %s", got)
	}
}

// The end of a CA is that of the one that has signed the node's certificate, also in a bundle with a newer one.
func TestEndOfCA(t *testing.T) {
	short, long := certstest.NewUntil(t, time.Now().Add(5*24*time.Hour)), certstest.New(t)
	o := newOwn(t)
	cert, key := short.Node(1)
	o.put(cert, key)
	o.putCAs(long.File, short.File)
	o.mustStart()
	o.k.Read()
	for _, s := range o.k.Status() {
		if s.Setting == "tls.ca" && (time.Until(s.Expires) > 6*24*time.Hour || s.File != o.ca) {
			t.Errorf("%+v", s)
		}
	}
}
