package admin

import (
	"strings"
	"testing"

	"chronik/internal/base/api"
)

// TestUnprotected checks which settings leave a way without TLS or without authentication.
func TestUnprotected(t *testing.T) {
	safe := api.Security{
		Listeners: []api.Listener{
			{Name: "main", Accepts: "sasl_ssl"}, {Name: "certs", Accepts: "ssl", ClientCert: "required"},
		},
		RaftTLS:       "required",
		AdminSecurity: "users",
		ACLMode:       "on",
		Tokens:        &api.TokenSecurity{Findings: []api.TokenFinding{{Text: "only a warning"}}},
	}
	if got := safe.Unprotected(); len(got) != 0 {
		t.Errorf("a protected node: %q", got)
	}
	for want, change := range map[string]func(*api.Security){
		"listener main accepts clients without TLS and without authentication (plaintext+sasl_ssl)": func(s *api.Security) {
			s.Listeners = []api.Listener{{Name: "main", Accepts: "plaintext+sasl_ssl"}}
		},
		"listener main accepts clients without TLS (sasl_plaintext)": func(s *api.Security) {
			s.Listeners = []api.Listener{{Name: "main", Accepts: "sasl_plaintext"}}
		},
		"listener main accepts clients without authentication": func(s *api.Security) {
			s.Listeners = []api.Listener{{Name: "main", Accepts: "ssl", ClientCert: "optional"}}
		},
		"it is unknown": func(s *api.Security) { s.Tokens = nil },
		"any issuer": func(s *api.Security) {
			s.Tokens = &api.TokenSecurity{Findings: []api.TokenFinding{{Text: "any issuer", Unsafe: true}}}
		},
		"raft.tls is optional":   func(s *api.Security) { s.RaftTLS = "optional" },
		"admin.security is open": func(s *api.Security) { s.AdminSecurity = "open" },
		"the ACL mode is audit":  func(s *api.Security) { s.ACLMode = "audit" },
	} {
		s := safe
		change(&s)
		if got := s.Unprotected(); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
