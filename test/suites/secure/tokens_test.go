//go:build long

package secure

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/oidc/oidctest"
)

const (
	cards  = "/v1/topics/shop-cards/records"
	orders = "/v1/topics/shop-orders/records"
)

// TestTokensFailClosed sends tokens about which a node knows too little.
func TestTokensFailClosed(t *testing.T) {
	t.Parallel()
	c := startCompany(t)
	c.denyContractors()
	c.unknownGroups()
	c.namesakes()
	c.explainedTokens()
	c.missingKeys()
}

func (c company) denyContractors() {
	c.Must("acl", "create", "--user", "*", "--operation", "All", "--topic", "shop-", "--prefix")
	c.Must("acl", "create", "--principal", "Group:contractors", "--operation", "All", "--topic", "shop-cards", "--deny")
	c.syncMetadata()
}

// syncMetadata sends each node a change without credentials, for which it reads the current users and ACLs.
func (c company) syncMetadata() {
	for _, n := range c.Nodes() {
		c.send(c.http(), http.MethodPost, n.Admin, "/v1/cluster/nodes/1/drain", "none", "")
	}
}

func (c company) wantStatus(status string, client *http.Client, node int, path, token string) string {
	c.t.Helper()
	got := c.send(client, http.MethodGet, c.Node(node).Admin, path, token, "")
	if !strings.HasPrefix(got, status) {
		c.t.Errorf("node %d: %s: %.500s, want %s", node, path, got, status)
	}
	return got
}

func (c company) holder(token string) *kgo.Client { return c.client(func() string { return token }) }

func (c company) wantProduce(client *kgo.Client, topic string, want error) {
	c.t.Helper()
	if err := client.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
		c.t.Errorf("produce to %s: %v, want %v", topic, err, want)
	}
}

// wantFinding checks the exit code of 'security check', and that a node reports a kind of finding.
func (c company) wantFinding(exitCode int, kind string) {
	c.t.Helper()
	r, code := checkSecurity(c.Cluster)
	if code != exitCode || !slices.ContainsFunc(r.Nodes, func(s api.Security) bool {
		return slices.ContainsFunc(s.Tokens.Findings, func(f api.TokenFinding) bool { return f.Kind == kind })
	}) {
		out, _ := c.CLI("security", "check")
		c.t.Errorf("want the exit code %d and %s, got %d: %s", exitCode, kind, code, out)
	}
}

// explain returns the verdict on which all nodes agree.
func (c company) explain(token string, flags ...string) api.TokenVerdict {
	c.t.Helper()
	var all []api.TokenVerdict
	code := c.CLIJSON(&all, append([]string{"security", "token", save(c.t, "token", token)}, flags...)...)
	if len(all) != 1 || (all[0].Accepted && !all[0].Unsafe) != (code == 0) {
		c.t.Fatalf("exit code %d: %+v", code, all)
	}
	return all[0]
}

// Rule A33.
func (c company) unknownGroups() {
	carl := oidctest.Claims{"sub": "carl"}
	token, browser, groupless := c.provider.Token(carl), c.http(), c.http()
	c.wantProduce(c.member(), "shop-cards", nil)
	c.wantProduce(c.holder(token), "shop-orders", nil)
	c.wantProduce(c.holder(token), "shop-cards", kerr.TopicAuthorizationFailed)
	testkit.Must(kadm.NewClient(c.holder(token)).CreateTopic(c.t.Context(), 1, 3, nil, "shop-new"))

	c.wantText(c.signIn(browser, carl), `"groups_unknown":true`)
	c.signIn(groupless, oidctest.Claims{"sub": "dora", "groups": []string{}})
	for _, n := range c.Nodes() {
		c.wantStatus("200", groupless, n.ID, cards, "")
		c.wantStatus("200", browser, n.ID, orders, "")
		c.wantStatus("403", browser, n.ID, cards, "")
		for topic, want := range map[string]string{"shop-orders": "200 ", "shop-cards": "403 "} {
			path := "/subjects/" + topic + "-value/versions"
			c.wantText(c.send(c.http(), "POST", n.Registry, path, token, `{"schema":"\"string\""}`), want)
		}
	}
	testkit.Golden(c.t, "refusal", c.wantStatus("403", c.http(), 1, cards, token))
	testkit.Golden(c.t, "acl explain", failure(c.t, c.Cluster, c.ClientFile(),
		"acl", "explain", "--user", "carl", "--consume", "shop-cards", "--consume", "payroll"))

	// A user who may describe the topic gets the refusal for each partition.
	c.Must("acl", "create", "--principal", "Group:contractors", "--consume", "shop-orders", "--deny")
	c.syncMetadata()
	c.wantText(c.wantStatus("200", browser, 1, orders, ""), `"records":[]`, acl.UnknownGroupsReason)
	c.wantText(c.Must("acl", "denied", "--json"), acl.UnknownGroupsReason)
	c.wantFinding(0, api.UnknownGroups)
}

// Rule A40.
func (c company) namesakes() {
	admin, root := oidctest.Claims{"sub": "admin"}, oidctest.Claims{"sub": "root"}
	c.wantStatus("401", c.http(), 1, "/v1/login", c.provider.Token(admin))
	testkit.Golden(c.t, "a superuser's name", c.signIn(c.http(), admin))

	// This superuser is newer than the session and the connection.
	browser, client := c.http(), c.holder(c.provider.Token(root)).SeedBrokers()[0]
	c.wantText(c.signIn(browser, root), "200 ")
	testkit.Must(client.Request(c.t.Context(), kmsg.NewPtrMetadataRequest()))
	c.Must("user", "create", "root", "--superuser")
	c.syncMetadata()
	c.wantStatus("401", browser, 1, "/v1/login", "")
	c.Eventually(15*time.Second, "the connection is closed, and a new one is refused", func() error {
		_, err := client.Request(c.t.Context(), kmsg.NewPtrMetadataRequest())
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			return fmt.Errorf("the client gets %w", err)
		}
		return nil
	})

	c.Must("user", "alter", "ops", "--superuser")
	c.syncMetadata()
	c.wantText(c.signIn(browser, oidctest.Claims{"sub": "ops"}), `"superuser":true`)
}

func (c company) explainedTokens() {
	const end = 4102444800
	for _, one := range []struct {
		name, status string
		claims       oidctest.Claims
	}{
		{"no claim", "200", oidctest.Claims{"sub": "carl", "exp": end}},
		{"a path", "200", oidctest.Claims{"sub": "carl", "exp": end, "groups": "/contractors"}},
		{"another audience", "401", oidctest.Claims{"sub": "carl", "exp": end, "aud": "account"}},
		{"admin", "401", oidctest.Claims{"sub": "admin", "exp": end}},
	} {
		token := c.provider.Token(one.claims)
		c.wantStatus(one.status, c.http(), 1, "/v1/login", token)
		for _, flag := range []string{"--console=false", "--console"} {
			if v := c.explain(token, flag); v.Accepted != (one.status == "200") {
				c.t.Errorf("%s %s: %+v", one.name, flag, v)
			}
		}
		out, _ := c.CLIInput(token+"\n", "security", "token", "-")
		testkit.Golden(c.t, one.name, out, testkit.MaskPorts)
	}

	c.wantFinding(1, api.SimilarGroup)
	out, _ := c.CLI("security", "check")
	testkit.Golden(c.t, "security check", out, testkit.MaskPattern(`(?s)NODE .*\n(Unprotected:)`, "${1}"))
}

// Rule A41.
func (c company) missingKeys() {
	c.provider.Behave(oidctest.Behaviour{Down: true})
	c.Restart(1)
	c.Eventually(time.Minute, "only the keys forbid the next stop", func() error {
		var check api.StopCheck
		err := c.Get(2, "/v1/cluster/may-stop?node=2", &check)
		if r := check.Risks; err != nil || len(r) != 2 || r[0].Kind != api.WouldNotReturn || r[1].Kind != api.NoOAuthKeys {
			return fmt.Errorf("%+v, %w", check, err)
		}
		return nil
	})
	c.Must("cluster", "may-stop", "1", "--wait", "30s")
	c.wantStatus("503", c.http(), 1, "/readyz", "")
	c.wantStatus("503", c.http(), 1, "/v1/login", c.token())
	c.wantText(c.send(c.http(), "GET", c.Node(1).Registry, "/subjects", c.token(), ""), "500 ")
	node := c.member().SeedBrokers()[0]
	_, err := node.Request(c.t.Context(), kmsg.NewPtrMetadataRequest())
	if err == nil || errors.Is(err, kerr.SaslAuthenticationFailed) {
		c.t.Errorf("a valid token gets %v, and not a closed connection", err)
	}

	c.provider.Behave(oidctest.Behaviour{})
	testkit.Must(node.Request(c.t.Context(), kmsg.NewPtrMetadataRequest()))
	c.Must("cluster", "may-stop", "2", "--wait", "30s")
}
