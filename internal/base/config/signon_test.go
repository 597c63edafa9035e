package config

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

func TestPublicURL(t *testing.T) {
	for text, want := range map[string]string{
		"":                                 "",
		"https://LocalHost:443/":           "https://localhost",
		"http://[::1]:8080/ops/Kafka-1.x/": "http://[::1]:8080/ops/Kafka-1.x",
	} {
		c, err := Load(LoadOptions{Flags: map[string]string{"admin.url": text}})
		if err != nil {
			t.Fatal(err)
		}
		if got := c.PublicURL(); got.String() != want {
			t.Errorf("%q is %q", text, got.String())
		}
	}
}

func TestSingleSignOnSettings(t *testing.T) {
	good := map[string]string{
		"kafka.security": "sasl_ssl", "raft.tls": "off",
		"admin.security": "users", "admin.url": "https://localhost/chronik", "tls.cert": "a", "tls.key": "b",
		"oauth.issuer": "https://localhost:8443/realm", "oauth.client_id": "chronik",
	}
	if _, err := Load(LoadOptions{Flags: good}); err != nil {
		t.Fatal(err)
	}
	for _, setting := range []string{
		"admin.url=localhost",
		"admin.url=https://a:hunter2@localhost",
		"admin.url=https://localhost/a/../b",
		"admin.url=https://localhost/a%2Fb",
		"admin.url=https://localhost/console/",
		"admin.url=http://localhost",
		"admin.security=open",
		"oauth.issuer=http://localhost",
		"oauth.scopes=openid email",
		"oauth.client_secret_file=hunter2",
		"oauth.ca=missing.crt",
	} {
		flags := maps.Clone(good)
		name, value, _ := strings.Cut(setting, "=")
		flags[name] = value
		_, err := Load(LoadOptions{Flags: flags})
		testkit.GoldenErr(t, setting, err)
		if strings.Contains(fmt.Sprint(err, hint.Of(err)), "hunter2") {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
