//go:build long

package secure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"chronik/internal/base/api"
	"chronik/internal/base/proxyproto"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/oidc/oidctest"
	"chronik/test/lib/harness"
)

// company is a cluster whose users come from an OIDC provider. The group shop may do everything with the topics and
// consumer groups that begin with shop-. The group guests may not touch shop-cards, nor create a topic.
type company struct {
	*harness.Cluster
	t        *testing.T
	provider *oidctest.Provider
}

const publicURL = "https://localhost/chronik"

func startCompany(t *testing.T) company {
	p, store := oidctest.Start(t), t.TempDir()
	c := company{t: t, provider: p, Cluster: harness.Start(t, harness.Options{Secure: true, Set: []string{
		"kafka.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "oauth.issuer=" + p.URL, "oauth.ca=" + p.CAFile,
		"oauth.keys=" + p.KeysURL(), "oauth.audience=" + oidctest.ClientID, "oauth.groups=groups",
		"oauth.client_id=" + oidctest.ClientID, "admin.url=" + publicURL, "object_store.url=file://" + store,
	}})}
	for _, topic := range []string{"shop-orders", "shop-cards", "payroll"} {
		c.CreateTopic(topic, 3)
	}
	return c
}

// TestGroupACLs uses the ACLs of groups on each way to the data, and on each node.
func TestGroupACLs(t *testing.T) {
	t.Parallel()
	c := startCompany(t)
	c.commands()
	c.kafkaClients()
	c.expression()
	c.reauthentication()
	c.bearerTokens()
	c.clone()
	c.redrive()
	c.sessions()
}

func (c company) token(groups ...string) string {
	// Further groups, of which JSON escapes each character, test the limits between the nodes.
	for i := range 200 {
		groups = append(groups, fmt.Sprint(i, strings.Repeat("<", 20), strings.Repeat("x", 50)))
	}
	return c.provider.Token(oidctest.Claims{"sub": "anna", "groups": groups})
}

func (c company) client(token func() string) *kgo.Client {
	mechanism := oauth.Oauth(func(context.Context) (oauth.Auth, error) { return oauth.Auth{Token: token()}, nil })
	client := testkit.Must(kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...), kgo.SASL(mechanism),
		kgo.DialTLSConfig(fileOf(c.t, c.ClientFile()).TLS), kgo.MetadataMinAge(50*time.Millisecond)))
	c.t.Cleanup(client.Close)
	return client
}

func (c company) member(groups ...string) *kgo.Client {
	return c.client(func() string { return c.token(groups...) })
}

func (c company) wantText(got string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			c.t.Errorf("want %q in:\n%.2000s", text, got)
		}
	}
}

func (c company) commands() {
	c.Must("acl", "create", "--principal", "Group:shop", "--operation", "All", "--topic", "shop-", "--group", "shop-",
		"--prefix")
	c.Must("acl", "create", "--principal", "Group:shop", "--consume", "dlq.shop")
	c.Must("apply", "-f", save(c.t, "acls.yaml", `acls:
  - {principal: "Group:guests", deny: All, topic: shop-cards}
  - {principal: "Group:guests", deny: Create, topic: "*"}
`))
	exported := c.Must("export")
	c.wantText(exported, "principal: 'Group:guests'", "principal: 'Group:shop'")
	c.Must("apply", "--check", "--prune=acls", "-f", save(c.t, "export.yaml", exported))

	c.Must("security", "check")

	c.explains(true, "Allow Group:shop", "shop")
	c.explains(false, "Deny Group:guests", "guests", "shop")

	// A change is authorized with current ACLs. So each node has them afterwards.
	for _, n := range c.Nodes() {
		c.send(c.http(), http.MethodPost, n.Admin, "/v1/cluster/nodes/1/drain", c.token(), "")
	}
}

// explains checks the decision about a member of the groups who reads shop-cards, and the beginning of its ACL.
func (c company) explains(allowed bool, by string, groups ...string) {
	c.t.Helper()
	args := []string{"acl", "explain", "--user", "anna", "--consume", "shop-cards"}
	for _, group := range groups {
		args = append(args, "--principal", "Group:"+group)
	}
	type decision struct {
		Principal, Operation, Resource, Name, By string
		Groups                                   []string
		Allowed                                  bool
	}
	var all []decision
	code := c.CLIJSON(&all, args...)

	found := slices.ContainsFunc(all, func(d decision) bool {
		return d.Principal == "User:anna" && slices.Equal(d.Groups, groups) && d.Operation == "Read" &&
			d.Resource == "Topic" && d.Name == "shop-cards" && d.Allowed == allowed && strings.HasPrefix(d.By, by)
	})
	if !found || (code == 0) != allowed {
		c.t.Errorf("as a member of %v: exit code %d: %+v", groups, code, all)
	}
}

func (c company) kafkaClients() {
	ctx := c.t.Context()
	shop, guest := c.member("shop"), c.member("shop", "guests")
	for _, one := range []struct {
		client *kgo.Client
		topic  string
		want   error
	}{
		{shop, "shop-cards", nil},
		{shop, "payroll", kerr.TopicAuthorizationFailed},
		{guest, "shop-orders", nil},
		{guest, "shop-cards", kerr.TopicAuthorizationFailed},
	} {
		if err := one.client.ProduceSync(ctx, &kgo.Record{Topic: one.topic}).FirstErr(); !errors.Is(err, one.want) {
			c.t.Errorf("produce to %s: %v, want %v", one.topic, err, one.want)
		}
	}

	if _, err := kadm.NewClient(shop).CreateTopic(ctx, 1, 3, nil, "shop-new"); err != nil {
		c.t.Errorf("a member creates a topic: %v", err)
	}
	_, err := kadm.NewClient(guest).CreateTopic(ctx, 1, 3, nil, "shop-b")
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		c.t.Errorf("a guest creates a topic: %v", err)
	}
	c.wantText(c.Must("acl", "denied", "--json"), "Deny Group:guests All Topic shop-cards", `"groups"`)
	c.wantText(c.Logs(), "principal=User:anna groups=")
}

// expression joins a consumer group whose coordinator matches the topics, with the permissions of the member.
func (c company) expression() {
	guest := c.member("shop", "guests")
	beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = "shop-readers", "m", 60_000
	beat.SubscribedTopicRegex = new("shop-orders|shop-cards|payroll")
	beat.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	orders := testkit.Must(kadm.NewClient(guest).ListTopics(c.t.Context(), "shop-orders"))["shop-orders"].ID

	var assigned []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic
	c.Eventually(15*time.Second, "the member has an assignment", func() error {
		resp, err := beat.RequestWith(c.t.Context(), guest)
		if err != nil || resp.ErrorCode != 0 {
			return fmt.Errorf("%+v, %w", resp, err)
		}
		beat.MemberEpoch = resp.MemberEpoch
		if resp.Assignment == nil || len(resp.Assignment.Topics) == 0 {
			return errors.New("it has none")
		}
		assigned = resp.Assignment.Topics
		return nil
	})
	if len(assigned) != 1 || assigned[0].TopicID != orders {
		c.t.Errorf("the member gets %+v", assigned)
	}
}

// reauthentication takes a group away from a client whose connections stay open.
func (c company) reauthentication() {
	var left atomic.Bool
	client := kadm.NewClient(c.client(func() string {
		claims := oidctest.Claims{"sub": "bert", "exp": time.Now().Unix() + 4}
		if !left.Load() {
			claims["groups"] = "shop"
		}
		return c.provider.Token(claims)
	}))
	sees := func(want error) {
		c.Eventually(15*time.Second, fmt.Sprint("the client gets ", want), func() error {
			if _, err := client.DescribeTopicConfigs(c.t.Context(), "shop-orders"); !errors.Is(err, want) {
				return fmt.Errorf("it gets %w", err)
			}
			return nil
		})
	}
	sees(nil)
	left.Store(true)
	sees(kerr.TopicAuthorizationFailed)
}

func (c company) http() *http.Client {
	client := fileOf(c.t, c.ClientFile()).HTTP()
	client.Jar = testkit.Must(cookiejar.New(nil))
	c.t.Cleanup(client.CloseIdleConnections)
	return client
}

// send returns the status and the body of the response.
func (c company) send(client *http.Client, method, addr, path, token, body string) string {
	c.t.Helper()
	r := testkit.Must(http.NewRequestWithContext(c.t.Context(), method, "https://"+addr+path, strings.NewReader(body)))
	r.Host = "localhost" // as behind a load balancer
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(r)
	testkit.NoErr(c.t, err)
	defer func() { _ = resp.Body.Close() }()
	return fmt.Sprintf("%d %s", resp.StatusCode, testkit.Must(io.ReadAll(resp.Body)))
}

// bearerTokens asks each node, so that some requests are passed on to the leaders of partitions and of the registry.
func (c company) bearerTokens() {
	client, guest := c.http(), c.token("shop", "guests")
	const schema = `{"schema":"\"string\""}`
	for _, n := range c.Nodes() {
		for _, one := range []struct{ method, addr, path, body, want string }{
			{"POST", n.Admin, "/v1/topics/shop-orders/records?partition=0", `{"value":"a"}`, "200 "},
			{"GET", n.Admin, "/v1/topics/shop-orders/records?partition=0", "", "200 "},
			{"GET", n.Admin, "/v1/topics/shop-cards/records", "", "403 "},
			{"GET", n.Admin, "/v1/cluster", "", "403 User:anna (groups: "},
			{"POST", n.Registry, "/subjects/shop-orders-value/versions", schema, "200 "},
			{"POST", n.Registry, "/subjects/shop-cards-value/versions", schema, "403 "},
			{"GET", n.Admin, "/v1/registry/subjects", "", `200 ["shop-orders-value"]`},
		} {
			got := c.send(client, one.method, one.addr, one.path, guest, one.body)
			if !strings.HasPrefix(got, one.want) {
				c.t.Errorf("node %d: %s %s: %.300s", n.ID, one.method, one.path, got)
			}
		}
	}
}

// clone needs the groups at the leader of the metadata, which creates the topic with the client's permissions.
func (c company) clone() {
	const path = "/v1/topics/shop-orders/clone?as=shop-copy"
	client, addr := c.http(), c.Node(1).Admin
	testkit.Golden(c.t, "a guest clones", c.send(client, "POST", addr, path, c.token("shop", "guests"), ""))
	c.wantText(c.send(client, "POST", addr, path, c.token("shop"), ""), "200 ")
}

// redrive needs the groups at the coordinator, which reads and writes with the client's permissions.
func (c company) redrive() {
	c.CreateTopic("dlq.shop", 1, "errors.deadletterqueue.group.enable=true")
	c.Must("group", "reset", "shop-workers", "--topic", "shop-cards", "--create", "--share", "--to", "earliest")
	c.Must("group", "alter", "shop-workers", "--config", "errors.deadletterqueue.topic.name=dlq.shop")
	producer, job := c.Client(), &kgo.Record{Topic: "shop-cards", Value: []byte("failed")}
	testkit.NoErr(c.t, producer.ProduceSync(c.t.Context(), job).FirstErr())
	deadLetter := &kgo.Record{Topic: "dlq.shop", Value: job.Value}
	for key, value := range map[string]any{
		api.DeadLetterHeaderGroup: "shop-workers", api.DeadLetterHeaderTopic: job.Topic,
		api.DeadLetterHeaderPartition: job.Partition, api.DeadLetterHeaderOffset: job.Offset,
	} {
		deadLetter.Headers = append(deadLetter.Headers, kgo.RecordHeader{Key: key, Value: fmt.Append(nil, value)})
	}
	testkit.NoErr(c.t, producer.ProduceSync(c.t.Context(), deadLetter).FirstErr())

	const path = "/v1/groups/retry?group=shop-workers&topic=dlq.shop&all=true"
	client, addr := c.http(), c.Node(1).Admin
	for copies, groups := range [][]string{{"shop", "guests"}, {"shop"}} {
		got := c.send(client, "POST", addr, path, c.token(groups...), "")
		out := c.Must("consume", job.Topic, "--from-beginning", "--exit-at-end")
		if strings.Count(out, "failed") != 1+copies {
			c.t.Errorf("after the redrive of a member of %v, the topic has %q: %.500s", groups, out, got)
		}
	}
}

// signIn begins at node 1, and finishes at node 2, which then has the session.
func (c company) signIn(browser *http.Client, claims oidctest.Claims) string {
	c.t.Helper()
	return c.signInAt(browser, func(address string) url.Values { return c.provider.SignIn(address, claims) })
}

func (c company) signInAt(browser *http.Client, provider func(address string) url.Values) string {
	c.t.Helper()
	path := "/chronik/v1/login/oidc/begin?redirect_uri=" + url.QueryEscape(publicURL+"/console/")
	got := c.send(browser, "POST", c.Node(1).Admin, path, "", "")
	var begun adminapi.SingleSignOn
	if json.Unmarshal([]byte(got[len("200 "):]), &begun) != nil {
		return got
	}
	back := provider(begun.AuthorizationURL)
	return c.send(browser, "POST", c.Node(2).Admin, "/chronik/v1/login/oidc/finish?"+back.Encode(), "", "")
}

// Rule A38.
func (c company) sessions() {
	browser, carl := c.http(), oidctest.Claims{"sub": "carl", "groups": []string{"shop"}}
	everywhere := func(path string, texts ...string) {
		c.t.Helper()
		for _, n := range c.Nodes() {
			c.wantText(c.send(browser, "GET", n.Admin, path, "", ""), texts...)
		}
	}
	signedOut := func(name string) {
		c.t.Helper()
		for _, n := range c.Nodes() {
			testkit.Golden(c.t, name, c.send(browser, "GET", n.Admin, "/v1/login", "", ""))
		}
	}

	c.provider.Behave(oidctest.Behaviour{Down: true})
	testkit.Golden(c.t, "the provider is down", c.signIn(browser, carl), testkit.MaskPorts)
	c.provider.Behave(oidctest.Behaviour{})
	testkit.Golden(c.t, "another audience", c.signIn(browser, oidctest.Claims{"sub": "carl", "aud": "another"}))
	everywhere("/v1/login", "401 ")
	c.wantText(c.Logs(), `mechanism=OIDC`, `ID token is \"another\", but oauth.client_id is \"chronik\"`)

	c.wantText(c.signIn(browser, oidctest.Claims{"sub": "dora", "roles": "shop"}), "200 ")
	c.wantText(c.NodeLog(2), `principal=User:dora name=groups hint="its claims are aud, exp, iss, nonce, roles, sub"`)
	everywhere("/v1/topics", `200 {"topics":[],"restricted":true}`)

	c.wantText(c.signIn(browser, carl), `200 {"required":true,"user":"carl"`)
	everywhere("/v1/topics", "200 ", "shop-orders")
	at := testkit.Must(url.Parse("https://localhost/"))
	copied := slices.Clone(browser.Jar.Cookies(at))
	c.send(browser, "POST", c.Node(3).Admin, "/v1/logout", "", "")
	browser.Jar.SetCookies(at, copied)
	signedOut("after a sign-out")

	c.disconnectsByPrincipal(browser)
	signedOut("after user disconnect")

	c.signIn(browser, carl)
	c.Must("acl", "delete", "--principal", "Group:shop")
	for _, n := range c.Nodes() {
		c.wantText(c.send(browser, "POST", n.Admin, "/v1/topics?topic=shop-late", "", ""), "403 ")
	}
	c.Kill(2)
	testkit.Golden(c.t, "the node has stopped", c.send(browser, "GET", c.Node(1).Admin, "/v1/login", "", ""))
}

// restartWithClaim restarts nodes one by one with a new value of oauth.groups.
func (c company) restartWithClaim(claim string, nodes ...int) {
	c.t.Helper()
	for _, id := range nodes {
		c.Set(id, "oauth.groups="+claim)
		c.Restart(id)
		c.Eventually(time.Minute, "the node is ready", func() error { return c.Ready(id) })
	}
}

// TestClaimChangesWithTheLastNode keeps a connection to node 1 open while the last node restarts.
func TestClaimChangesWithTheLastNode(t *testing.T) {
	t.Parallel()
	c := startCompany(t)
	c.Must("acl", "create", "--principal", "Group:shop", "--consume", "shop-orders")
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("shop-orders")}}
	member := c.member("shop")
	wantCode := func(want int16) func() error {
		return func() error {
			resp, err := req.RequestWith(t.Context(), member.Broker(1))
			if err == nil && resp.Topics[0].ErrorCode != want {
				err = fmt.Errorf("the error code is %d", resp.Topics[0].ErrorCode)
			}
			return err
		}
	}

	c.restartWithClaim("roles", 1, 2)
	c.Eventually(time.Minute, "the stored claim holds", wantCode(0))
	c.restartWithClaim("roles", 3)
	c.Eventually(20*time.Second, "the old groups are gone", wantCode(kerr.TopicAuthorizationFailed.Code))
}

// TestGroupACLsWithoutClaim creates ACLs for groups on a node without oauth.groups.
func TestGroupACLsWithoutClaim(t *testing.T) {
	t.Parallel()
	c := company{t: t, Cluster: harness.Start(t, harness.Options{Secure: true, Nodes: 1})}
	c.Must("topic", "create", "cards", "--partitions", "1")
	c.Must("acl", "create", "--user", "bert", "--consume", "cards", "--deny")
	c.Must("acl", "create", "--principal", "Group:shop", "--consume", "cards")
	r, code := checkSecurity(c.Cluster)
	if code != 0 || len(r.Warnings) != 1 || len(r.Unprotected) > 0 || r.Nodes[0].UnmatchedAllows == 0 {
		t.Errorf("with an ACL that allows nobody: exit code %d: %+v", code, r)
	}

	c.Must("acl", "create", "--principal", "Group:guests", "--consume", "cards", "--deny")
	r, code = checkSecurity(c.Cluster)
	if code != 1 || len(r.Unprotected) != 1 || r.Nodes[0].UnmatchedDenies == 0 {
		t.Errorf("with an ACL that denies nobody: exit code %d: %+v", code, r)
	}
	tables := testkit.MaskPattern(`(?s)NODE .*\n(Unprotected:)`, "${1}")
	testkit.Golden(t, "security check", failure(t, c.Cluster, c.ClientFile(), "security", "check"), tables)
}

// TestProxyHeaders connects to each port of a node as a load balancer with the PROXY protocol does.
func TestProxyHeaders(t *testing.T) {
	t.Parallel()
	headers := []string{
		"PROXY TCP4 127.0.0.1 127.0.0.1 5000 9092\r\n",
		"\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\x7f\x00\x00\x01\x7f\x00\x00\x01\x13\x88\x23\x84",
	}
	for _, secure := range []bool{false, true} {
		// A port logs few such lines, so each version gets a node of its own.
		c := harness.Start(t, harness.Options{Secure: secure, Nodes: len(headers)})
		for i, n := range c.Nodes() {
			for _, addr := range []string{n.Kafka, n.Raft, n.Admin, n.Registry} {
				awaitProxyLine(c, n.ID, sendProxyHeader(t, addr, headers[i]))
			}
		}
	}
}

// sendProxyHeader returns the address of a connection that has begun with the header.
func sendProxyHeader(t *testing.T, addr, header string) string {
	conn := testkit.Must(net.Dial("tcp", addr))
	_, err := conn.Write([]byte(header))
	testkit.NoErr(t, errors.Join(err, conn.Close()))
	return conn.LocalAddr().String()
}

// awaitProxyLine waits until the node has logged the header of this sender.
func awaitProxyLine(c *harness.Cluster, node int, sender string) {
	c.Eventually(15*time.Second, "the log names the header of "+sender, func() error {
		for line := range strings.Lines(c.NodeLog(node)) {
			if strings.Contains(line, proxyproto.Refusal) && strings.Contains(line, sender) {
				return nil
			}
		}
		return errors.New("it does not")
	})
}
