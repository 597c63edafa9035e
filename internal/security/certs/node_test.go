package certs_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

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
	named := client[0].Subject.CommonName
	for _, c := range []struct {
		chain   []*x509.Certificate
		use     x509.ExtKeyUsage
		revoked string
		want    string // the nodes, or a part of the error
	}{
		{node, x509.ExtKeyUsageClientAuth, "", "[3]"},
		{node, x509.ExtKeyUsageServerAuth, "", "[3]"},
		{node, x509.ExtKeyUsageClientAuth, certs.Serial(node[0]), "is revoked"},
		{client, x509.ExtKeyUsageClientAuth, "", "(CN=" + named + ") is not a node's"},
		{client, x509.ExtKeyUsageServerAuth, "", "incompatible key usage"},
		{other, x509.ExtKeyUsageClientAuth, "", "unknown authority"},
		{old, x509.ExtKeyUsageClientAuth, "", "expired"},
		{nil, x509.ExtKeyUsageClientAuth, "", "no certificate"},
	} {
		check := certs.NodeCheck{
			CAs: roots, Names: []string{"*.chronik.internal"}, Revoked: map[string]bool{c.revoked: true},
		}
		nodes, err := check.Verify(c.chain, c.use, now)
		if got := fmt.Sprint(nodes, err); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
