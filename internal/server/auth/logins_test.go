package auth

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/security/oidc/oidctest"
	"chronik/internal/security/sasl"
	"chronik/internal/server/admin"
)

// Rule A33.
func TestEachTokenReplacesTheGroups(t *testing.T) {
	p, cfg := oidctest.Start(t), &config.Config{}
	cfg.OAuth = config.OAuth{
		Issuer: p.URL, Audiences: []string{oidctest.ClientID}, AudienceClaim: "aud",
		Keys: p.KeysURL(), CA: p.CAFile, Principal: "sub",
	}
	image := imageWith(config.ClusterValues{"oauth.groups": "groups"})
	l := NewLogins(cfg, image, nil, NewLoginCounts(prometheus.NewRegistry()), slog.New(slog.DiscardHandler))
	testkit.NoErr(t, l.tokens.access.Issuers[0].Keys.Read(t.Context()))

	client := &acl.Client{}
	for _, group := range []string{"shop", "guests", ""} {
		message := "n,,\x01auth=Bearer " + p.Token(oidctest.Claims{"sub": "anna", "groups": group}) + "\x01\x01"
		var err error
		_, client, err = l.Begin(client, sasl.OAuthBearer).Next(t.Context(), []byte(message))
		if err != nil || client.Groups.String() != group {
			t.Fatalf("with the group %q: %+v, %v", group, client, err)
		}
	}
}

// loggedClients returns the Clients of a starting node without users, and its audit log.
func loggedClients(t *testing.T) (*Clients, *strings.Builder) {
	lines := &strings.Builder{}
	logger := slog.New(slog.NewTextHandler(lines, nil))
	cfg, log := &config.Config{}, audit.New(logger)
	t.Cleanup(log.Close)
	return NewClients(Options{
		Self: peers.Self{Metadata: metadata.NewCache()}, Config: cfg, Audit: log,
		Logins: NewLogins(cfg, emptyImage, log, NewLoginCounts(prometheus.NewRegistry()), logger),
	}), lines
}

func TestCertificateWithoutUserIsRecorded(t *testing.T) {
	c, lines := loggedClients(t)
	_, _, fromConsole := c.OpenSession(t.Context(), admin.Credentials{Certificate: "0a", CertUser: "anna"})
	_, without := c.Login(t.Context(), admin.Credentials{})
	_, unnamed := c.Login(t.Context(), admin.Credentials{Certificate: "0b"})
	for _, err := range []error{fromConsole, without, unnamed} {
		if !errors.Is(err, admin.ErrNoLogin) {
			t.Errorf("the client gets %v", err)
		}
	}
	if got := lines.String(); strings.Count(got, "login failed") != 1 || !strings.Contains(got, "certificate 0b") {
		t.Errorf("the log has %q", got)
	}
}

// An empty Image has no ACLs, so it would allow everything to each client with a certificate.
func TestNodeWithoutMetadataAllowsNoChange(t *testing.T) {
	c, _ := loggedClients(t)
	by := admin.Credentials{Certificate: "0a", CertUser: "anna"}
	if _, err := c.Login(t.Context(), by); err != nil {
		t.Errorf("for the node's state: %v", err)
	}
	by.Privileged = true
	if _, err := c.Login(t.Context(), by); !errors.Is(err, admin.ErrNoACLsYet) {
		t.Errorf("for a change: %v", err)
	}
}

func TestStartingNodeCallsNoUserUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lines := loggedClients(t)
		by := admin.Credentials{Basic: true, User: "root", Password: "right"}

		_, err := c.Login(t.Context(), by)
		if got := lines.String(); !errors.Is(err, admin.ErrUsersNotCurrent) || !strings.Contains(got, "is starting") {
			t.Errorf("before the metadata is current: %v, and the log has %q", err, got)
		}

		c.awaitFirstUser(t.Context())
		_, err = c.Login(t.Context(), by)
		if got := lines.String(); errors.Is(err, admin.ErrUsersNotCurrent) || strings.Count(got, "unknown user") != 1 {
			t.Errorf("afterwards: %v, and the log has %q", err, got)
		}
	})
}

// Rule A42: a node of 0.10 has let a tool replace one of Chronik's two verifiers.
func TestOutdatedPasswordIsRefused(t *testing.T) {
	old := testkit.Must(sasl.NewVerifier(sasl.ScramSHA256, "old", sasl.GeneratedIterations))
	salt := []byte("the longer salt of a tool")
	salted := testkit.Must(pbkdf2.Key(sha512.New, "new", salt, sasl.GeneratedIterations, sha512.Size))
	next := testkit.Must(sasl.FromSalted(sasl.ScramSHA512, salted, salt, sasl.GeneratedIterations))
	known := users{s: &metadata.Security{Users: map[string]*metadata.User{"a": {Verifiers: map[string]metadata.Verifier{
		sasl.ScramSHA256: metadata.Verifier(old), sasl.ScramSHA512: metadata.Verifier(next),
	}}}}}

	if _, ok := known.Verifier(sasl.ScramSHA256, "a"); ok {
		t.Error("SCRAM-SHA-256 has the old password")
	}
	for _, password := range []string{"old", "new"} { // as for PLAIN and the HTTP ports
		if err := sasl.NewPasswords().Check(t.Context(), known, "", "a", password); (err == nil) != (password == "new") {
			t.Errorf("the %s password: %v", password, err)
		}
	}
}
