package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// chainMaker makes certificates that may outlive their CA, as those of other tools do. Each name has one key.
type chainMaker struct {
	now  time.Time
	keys map[string]ed25519.PrivateKey
}

func (m chainMaker) key(name string) ed25519.PrivateKey {
	if m.keys[name] == nil {
		m.keys[name] = ed25519.NewKeyFromSeed([]byte(rand.Text() + rand.Text())[:ed25519.SeedSize])
	}
	return m.keys[name]
}

func (m chainMaker) cert(name, issuer string, days int) string {
	own := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: name != "node", BasicConstraintsValid: true,
		NotBefore: m.now.AddDate(-1, 0, 0), NotAfter: m.now.AddDate(0, 0, days),
	}
	above := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	der := testkit.Must(x509.CreateCertificate(rand.Reader, own, above, m.key(name).Public(), m.key(issuer)))
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

func TestEndOfAnyCertificateInTheChain(t *testing.T) {
	m := chainMaker{time.Now().UTC().Truncate(time.Second), map[string]ed25519.PrivateKey{}}
	node, root := m.cert("node", "middle", 365), m.cert("root", "root", 900)
	ending, renewed := m.cert("middle", "root", 2), m.cert("middle", "root", 500)
	for name, c := range map[string]struct {
		cert, ca, setting string
		problem           bool
		days              int
	}{
		"it ends":         {node + ending, root, "tls.cert", true, 2},
		"it has ended":    {node + m.cert("middle", "root", -1), root, "tls.cert", true, -1},
		"it was renewed":  {node + ending + renewed, root, "tls.cert", false, 365},
		"another CA ends": {node + renewed + m.cert("other", "root", 2), root, "tls.cert", false, 365},
		"the root ends":   {node, renewed + m.cert("root", "root", 3), "tls.ca", true, 3},
	} {
		t.Run(name, func(t *testing.T) {
			save := func(text string) string {
				path := filepath.Join(t.TempDir(), "file.pem")
				testkit.NoErr(t, os.WriteFile(path, []byte(text), 0o600))
				return path
			}
			key := &pem.Block{Type: "PRIVATE KEY", Bytes: testkit.Must(x509.MarshalPKCS8PrivateKey(m.key("node")))}
			var log strings.Builder
			now := m.now
			k := NewReloader(slog.New(slog.NewTextHandler(&log, nil)), func() time.Time { return now })
			testkit.Must(k.Identity(IdentityFiles{
				Setting: "tls.cert", Cert: save(c.cert), Key: save(string(pem.EncodeToMemory(key))),
				Trust: &Trust{CAs: testkit.Must(k.CAs("tls.ca", save(c.ca)))},
			}))
			k.Read()
			all := map[string]Status{}
			for _, s := range k.Status() {
				all[s.Setting] = s
			}
			s := all[c.setting]
			if want := m.now.AddDate(0, 0, c.days); !s.Expires.Equal(want) {
				t.Errorf("it expires at %s, want %s", s.Expires, want)
			}
			if (s.Problem != "") != c.problem {
				t.Errorf("the problem is %q", s.Problem)
			}
			testkit.Golden(t, "problem", s.Problem, testkit.MaskTimes)

			for _, after := range []time.Duration{-time.Second, time.Second} {
				log.Reset()
				now = s.Expires.Add(after)
				k.Read()
			}
			testkit.Golden(t, "log at the end", log.String(), testkit.MaskTimes)
		})
	}
}
