//go:build long

package upgrade

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/internal/security/oidc/oidctest"
	"chronik/test/lib/harness"
)

// TestUnknownGroupsBesideTheLastRelease asks an upgraded node for data of older leaders, with a token that lacks the
// claim of the groups (rule A33).
func TestUnknownGroupsBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	p, older := oidctest.Start(t), programOf(t, lastRelease().version)
	c := harness.Start(t, harness.Options{Exe: older, Secure: true, Set: []string{
		"oauth.issuer=" + p.URL, "oauth.ca=" + p.CAFile, "oauth.keys=" + p.KeysURL(),
		"oauth.audience=" + oidctest.ClientID, "oauth.groups=groups",
	}})
	client := testkit.Must(clientconfig.Read(c.ClientFile())).HTTP()
	client.Jar = testkit.Must(cookiejar.New(nil))
	defer client.CloseIdleConnections()
	send := func(method, address, token, body string) string {
		r := testkit.Must(http.NewRequest(method, "https://"+address, strings.NewReader(body)))
		r.Host = "localhost" // so that all nodes get the same cookie
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		resp := testkit.Must(client.Do(r))
		defer func() { _ = resp.Body.Close() }()
		return string(testkit.Must(io.ReadAll(resp.Body)))
	}

	const records, versions = "/v1/topics/cards/records", "/subjects/cards-value/versions"
	anna, carl := p.Token(oidctest.Claims{"sub": "anna", "groups": "staff"}), p.Token(oidctest.Claims{"sub": "carl"})
	c.CreateTopic("cards", 1)
	c.Must("acl", "create", "--user", "*", "--operation", "All", "--topic", "cards")
	c.Must("acl", "create", "--principal", "Group:guests", "--consume", "cards", "--produce", "cards", "--deny")
	const schema = `{"schema":"\"string\""}`
	send("POST", c.Node(2).Admin+records, anna, `{"value":"4711"}`)
	send("POST", c.Node(2).Registry+"/subjects/cards-key/versions", anna, schema)
	send("POST", c.Node(2).Admin+"/v1/login", carl, "")

	c.Must("cluster", "maintenance", "1") // it leads nothing
	c.Swap(1, harness.Binary(t))
	c.Restart(1)
	c.Eventually(time.Minute, "node 1 is ready", func() error { return c.Ready(1) })

	// Anna comes last, because the schema that she has registered needs no permission to write.
	tokens := map[string]string{"anna": anna, "carl": carl}
	for _, who := range []string{"carl", "carl's session", "anna"} {
		token := tokens[who]
		if got := send("GET", c.Node(1).Admin+records, token, ""); strings.Contains(got, `"value"`) != (who == "anna") {
			t.Errorf("%s reads: %s", who, got)
		}
		got := send("POST", c.Node(1).Admin+"/v1/registry"+versions, token, schema)
		if strings.Contains(got, `"id"`) != (who == "anna") {
			t.Errorf("%s registers: %s", who, got)
		}
	}
	if got := send("GET", c.Node(1).Admin+"/v1/login", "", ""); !strings.Contains(got, `"groups_unknown":true`) {
		t.Errorf("the session of the older node: %s", got)
	}
}

// A configuration without an audience admits no token, in a cluster of any age.
func TestEmptyAudience(t *testing.T) {
	t.Parallel()
	p := oidctest.Start(t)
	for _, founder := range []string{programOf(t, "0.8.0"), harness.Binary(t)} {
		c := harness.Start(t, harness.Options{Exe: founder, Nodes: 1, Secure: true, Set: []string{
			"oauth.issuer=" + p.URL, "oauth.ca=" + p.CAFile, "oauth.keys=" + p.KeysURL(),
		}})
		c.Swap(1, harness.Binary(t))
		c.Restart(1)
		c.Eventually(time.Minute, "node 1 is ready", func() error { return c.Ready(1) })

		r := testkit.Must(http.NewRequest(http.MethodGet, "https://"+c.Node(1).Admin+"/v1/login", http.NoBody))
		r.Close = true
		r.Header.Set("Authorization", "Bearer "+p.Token(oidctest.Claims{"sub": "anna", "aud": "another"}))
		resp := testkit.Must(testkit.Must(clientconfig.Read(c.ClientFile())).HTTP().Do(r))
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("founded by %s: %s", founder, resp.Status)
		}
	}
}
