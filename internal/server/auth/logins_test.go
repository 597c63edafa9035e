package auth

import (
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/oidc/oidctest"
	"chronik/internal/security/sasl"
)

// Rule A33.
func TestEachTokenReplacesTheGroups(t *testing.T) {
	p, cfg := oidctest.Start(t), &config.Config{}
	cfg.OAuth = config.OAuth{Keys: p.KeysURL(), CA: p.CAFile, Principal: "sub", Groups: "groups"}
	l := NewLogins(cfg, emptyImage, nil, NewLoginCounts(prometheus.NewRegistry()), slog.New(slog.DiscardHandler))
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
