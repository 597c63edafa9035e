package api

import (
	"testing"

	"chronik/internal/base/testkit"
)

// TestUnprotected checks which settings leave a way without TLS or without authentication.
func TestUnprotected(t *testing.T) {
	safe := Security{
		Listeners: []Listener{
			{Name: "main", Accepts: "sasl_ssl"}, {Name: "certs", Accepts: "ssl", ClientCert: "required"},
		},
		RaftTLS:       "required",
		AdminSecurity: "users",
		ACLMode:       "on",
		Tokens:        &TokenSecurity{Findings: []TokenFinding{{Text: "only a warning"}}},
	}
	if got := safe.Unprotected(); len(got) != 0 {
		t.Errorf("a protected node: %q", got)
	}
	for name, change := range map[string]func(*Security){
		"plaintext": func(s *Security) {
			s.Listeners = []Listener{{Name: "main", Accepts: "plaintext+sasl_ssl"}}
		},
		"SASL without TLS": func(s *Security) {
			s.Listeners = []Listener{{Name: "main", Accepts: "sasl_plaintext"}}
		},
		"optional certificate": func(s *Security) {
			s.Listeners = []Listener{{Name: "main", Accepts: "ssl", ClientCert: "optional"}}
		},
		"unknown tokens": func(s *Security) { s.Tokens = nil },
		"unsafe tokens": func(s *Security) {
			s.Tokens = &TokenSecurity{Findings: []TokenFinding{{Text: "any issuer", Unsafe: true}}}
		},
		"raft.tls":       func(s *Security) { s.RaftTLS = "optional" },
		"admin.security": func(s *Security) { s.AdminSecurity = "open" },
		"ACL mode":       func(s *Security) { s.ACLMode = "audit" },
	} {
		s := safe
		change(&s)
		got := s.Unprotected()
		if len(got) != 1 {
			t.Fatalf("%s: %q, want one finding", name, got)
		}
		testkit.Golden(t, name, got[0])
	}
}
