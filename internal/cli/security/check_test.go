package security

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// TestEndingCertificates checks that the output of 'security check' ends with the certificates and CAs that end within
// 30 days.
func TestEndingCertificates(t *testing.T) {
	now := time.Now()
	soon, late := now.Add(4*24*time.Hour+time.Hour), now.Add(90*24*time.Hour)
	first := api.Security{
		CertificateFiles: []api.CertificateFile{{File: "node.crt", Expires: late}, {File: "ca.crt", Expires: soon}},
	}
	second := api.Security{CertificateFiles: []api.CertificateFile{{File: "ca.crt", Expires: soon}}}
	r := &securityReport{}
	for i, s := range []api.Security{first, second} {
		for _, text := range endings(&s, now) {
			r.Ending = add(r.Ending, int32(i+1), text)
		}
	}
	var out bytes.Buffer
	if err := r.print(&out, now); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(out.String(), "node.crt") {
		t.Error(out.String())
	}
	testkit.Golden(t, "output", out.String(), testkit.MaskValue(soon.Format(time.DateOnly), "<soon>"))
}

func TestNodesWithDifferentClaims(t *testing.T) {
	for claim, findings := range map[string]int{"sub": 0, "email": 2} {
		r := securityReport{Nodes: []api.Security{
			{Node: 1, Tokens: &api.TokenSecurity{
				Access: &api.IdentityClaims{UserClaim: "sub"}, SignOn: &api.IdentityClaims{UserClaim: "oid"},
			}},
			{Node: 2, Tokens: &api.TokenSecurity{Access: &api.IdentityClaims{UserClaim: claim}}},
			{Node: 3},
		}}
		r.compareClaims()
		if len(r.Unprotected) != findings {
			t.Errorf("%s: %+v", claim, r.Unprotected)
		}
	}
}
