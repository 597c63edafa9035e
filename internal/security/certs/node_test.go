package certs_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// TestNodeCheck checks that only certificates of nodes are accepted (A20), and no revoked ones (A21).
func TestNodeCheck(t *testing.T) {
	ca, foreign := certstest.New(t), certstest.New(t)
	parse := func(cert, _ string) []*x509.Certificate {
		t.Helper()
		all, err := certs.Parse(read(t, cert))
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(read(t, ca.File))
	now := time.Now()
	node, client, other := parse(ca.Node(3)), parse(ca.Client("billing")), parse(foreign.Node(3))
	old := parse(ca.Issue("old", certs.Request{Node: 3, From: now.Add(-48 * time.Hour)}))
	for _, c := range []struct {
		chain   []*x509.Certificate
		use     x509.ExtKeyUsage
		revoked string
		want    string // the nodes, or a part of an error of crypto/x509. The golden file has the other errors
	}{
		{node, x509.ExtKeyUsageClientAuth, "", "[3]"},
		{node, x509.ExtKeyUsageServerAuth, "", "[3]"},
		{node, x509.ExtKeyUsageClientAuth, certs.Serial(node[0]), ""},
		{client, x509.ExtKeyUsageClientAuth, "", ""},
		{client, x509.ExtKeyUsageServerAuth, "", "incompatible key usage"},
		{other, x509.ExtKeyUsageClientAuth, "", "unknown authority"},
		{old, x509.ExtKeyUsageClientAuth, "", "expired"},
		{nil, x509.ExtKeyUsageClientAuth, "", ""},
	} {
		check := certs.NodeCheck{
			CAs: roots, Names: []string{"*.chronik.internal"}, Revoked: map[string]bool{c.revoked: true},
		}
		nodes, err := check.Verify(c.chain, c.use, now)
		if got := fmt.Sprint(nodes, err); c.want == "" {
			if err == nil {
				t.Fatalf("accepted for the nodes %v", nodes)
			}
			testkit.GoldenStep(t, "refusal", err.Error(), testkit.MaskValue(c.revoked, "<serial>"))
		} else if !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
