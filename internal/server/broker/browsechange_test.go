package broker

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
)

// TestBrowseChanges: the admin address of each node changes the settings of topics and aborts transactions. The user
// needs the same rights as a Kafka client.
func TestBrowseChanges(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	if _, err := kadm.NewClient(client(t, c.cfg[1])).CreateTopic(t.Context(), 3, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	c.changeSettings()
	c.abortTransactions()
	c.changeWithoutRights()
}

func (c *trio) changeSettings() {
	c.t.Helper()
	value := func() (value, source string) {
		c.t.Helper()
		var detail operate.TopicDetail
		c.must(2, "GET", "/v1/topics/t", &detail)
		for _, one := range detail.Configs {
			if one.Name == "retention.ms" && one.Doc != "" {
				return one.Value, one.Source
			}
		}
		c.t.Fatalf("%+v", detail)
		return "", ""
	}
	for i, step := range []struct{ query, before, after, then, source string }{
		{"config=retention.ms=+60000&dry_run=true", "604800000", "60000", "604800000", "default"},
		{"config=retention.ms=+60000", "604800000", "60000", "60000", "topic"},
		{"delete_config=retention.ms&dry_run=true", "60000", "604800000", "60000", "topic"},
		{"delete_config=retention.ms", "60000", "604800000", "604800000", "default"},
	} {
		var done struct{ Configs []api.ConfigChange }
		c.must(i%3+1, "POST", "/v1/topics/t/settings?"+step.query, &done)
		if len(done.Configs) != 1 || done.Configs[0] != (api.ConfigChange{
			Name: "retention.ms", Before: step.before, After: step.after,
		}) {
			c.t.Errorf("%s: %+v", step.query, done)
		}
		eventually(c.t, "all nodes have the settings", func() error { // any of them may answer the next request
			for _, b := range c.b[1:4] {
				configs := b.session().meta.Image().Topic("t").Configs
				want := map[string]string{"topic": step.then}[step.source]
				if got := configs["retention.ms"]; got != want {
					return fmt.Errorf("%s: a node has %q", step.query, got)
				}
			}
			if now, source := value(); now != step.then || source != step.source {
				return fmt.Errorf("%s: %s from %s", step.query, now, source)
			}
			return nil
		})
	}
	for _, bad := range []struct {
		path string
		code int
		text string
	}{
		{
			"t/settings?config=retention.ms=7d&dry_run=true", http.StatusBadRequest,
			`retention.ms: "7d" is not a number from -1`,
		},
		{"t/settings?config=retention.ms=7d", http.StatusBadRequest, `retention.ms: "7d" is not a number from -1`},
		{"t/settings?config=retention=1", http.StatusBadRequest, `topics have no setting "retention"`},
		{"t/settings?config=retention.ms", http.StatusBadRequest, "want a setting and its value"},
		{"t/settings", http.StatusBadRequest, "config or delete_config is needed"},
		{"none/settings?config=retention.ms=1", http.StatusNotFound, "topic none"},
	} {
		if code, text := c.ask(1, "POST", "/v1/topics/"+bad.path, nil); code != bad.code ||
			!strings.Contains(text, bad.text) {
			c.t.Errorf("%s: %d %s", bad.path, code, text)
		}
	}
}

// begin begins a transaction with a record, and returns it as node 1 shows it.
func (c *trio) begin(id string) operate.Transaction {
	c.t.Helper()
	cl := client(c.t, c.cfg[1], kgo.TransactionalID(id))
	if err := cl.BeginTransaction(); err != nil {
		c.t.Fatal(err)
	}
	if err := cl.ProduceSync(c.t.Context(), &kgo.Record{Topic: "t", Value: []byte("open")}).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
	var list struct{ Transactions []operate.Transaction }
	c.must(1, "GET", "/v1/transactions", &list)
	for _, t := range list.Transactions {
		if t.ID == id && t.State == "open" && t.Since != nil {
			return t
		}
	}
	c.t.Fatalf("%q is not open: %+v", id, list)
	return operate.Transaction{}
}

func (c *trio) abortTransactions() {
	c.t.Helper()
	for node := 1; node <= 3; node++ { // the coordinator is one of them
		id := fmt.Sprintf("a/%d ?", node)
		begun := c.begin(id)
		path := "/v1/transactions/abort?transactional_id=" + url.QueryEscape(id)
		earlier := "&since=" + url.QueryEscape(begun.Since.Add(-time.Minute).Format(time.RFC3339Nano))
		if code, text := c.ask(node, "POST", path+earlier, nil); code != http.StatusConflict ||
			!strings.Contains(text, "another one has begun") {
			c.t.Errorf("abort of an earlier transaction: %d %s", code, text)
		}
		var done operate.Aborted
		c.must(node, "POST", path+"&since="+url.QueryEscape(begun.Since.Format(time.RFC3339Nano)), &done)
		if done.ID != id || len(done.Partitions) != 1 || !strings.HasPrefix(done.Partitions[0], "t-") {
			c.t.Errorf("%+v", done)
		}
		eventually(c.t, "the transaction is aborted", func() error {
			var list struct{ Transactions []operate.Transaction }
			c.must(node, "GET", "/v1/transactions?all=true", &list)
			for _, t := range list.Transactions {
				if t.ID == id && t.State == "aborted" {
					return nil
				}
			}
			return fmt.Errorf("%+v", list)
		})
		if code, text := c.ask(node, "POST", path, nil); code != http.StatusNotFound {
			c.t.Errorf("without an open transaction: %d %s", code, text)
		}
	}
	if code, text := c.ask(1, "POST", "/v1/transactions/abort", nil); code != http.StatusBadRequest ||
		!strings.Contains(text, "transactional_id is needed") {
		c.t.Errorf("%d %s", code, text)
	}
}

// as returns the cluster as a user sees it at a node.
func (c *trio) as(node int, user string) *operate.Cluster {
	c.t.Helper()
	cl, err := c.b[node].Source().Kafka(&acl.Client{User: user})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return operate.New(cl, c.b[node].Source().Sizes)
}

// changeWithoutRights turns on the ACLs and checks that a change needs the right to make it. A guest may only see
// topics and transactions.
func (c *trio) changeWithoutRights() {
	c.begin("mine")
	submit(c.t, c.b[1].session(), metadata.UserChange{Name: "admin", Superuser: new(true)})
	see := func(typ acl.Resource, op acl.Operation) acl.ACL {
		return acl.ACL{
			Resource:   typ,
			Name:       acl.Wildcard,
			Pattern:    acl.Literal,
			Principal:  "User:guest",
			Host:       acl.Wildcard,
			Operation:  op,
			Permission: acl.Allow,
		}
	}
	c.submit(&metadata.AlterACLs{
		Create: []acl.ACL{
			see(acl.Topic, acl.Describe), see(acl.Topic, acl.DescribeConfigs), see(acl.TransactionalID, acl.Describe),
		},
		At: 1,
	})
	c.submit(&metadata.SetACLMode{Mode: metadata.ACLOn, At: 1})
	seconds := "1000"
	alter := func(node int, user string, dryRun bool) error {
		changes := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: &seconds}}
		_, err := c.as(node, user).AlterTopic(c.t.Context(), "t", changes, dryRun)
		return err
	}
	for node := 1; node <= 3; node++ {
		eventually(c.t, "the ACLs take effect", func() error {
			// the node itself decides
			if err := alter(node, "guest", true); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				return fmt.Errorf("settings changed by a guest: %w", err)
			}
			_, err := c.as(node, "guest").Abort(c.t.Context(), "mine", time.Time{})
			if !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) ||
				!strings.Contains(err.Error(), `needs the operation Write on the transactional id "mine"`) {
				return fmt.Errorf("abort by a guest: %w", err)
			}
			return nil
		})
	}
	for _, user := range []string{"guest", "stranger"} {
		err := alter(2, user, false)
		if !errors.Is(err, kerr.TopicAuthorizationFailed) ||
			!strings.Contains(err.Error(), `needs the operation AlterConfigs on the topic "t"`) {
			c.t.Errorf("settings changed by a %s: %v", user, err)
		}
	}
	if err := alter(1, "admin", false); err != nil {
		c.t.Error(err)
	}
	if _, err := c.as(2, "stranger").Abort(c.t.Context(), "mine", time.Time{}); !errors.Is(err,
		kerr.TransactionalIDNotFound) {
		c.t.Errorf("abort by a user who does not see the transaction: %v", err)
	}
	if _, err := c.as(3, "admin").Abort(c.t.Context(), "mine", time.Time{}); err != nil {
		c.t.Error(err)
	}
}
