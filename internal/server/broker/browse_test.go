//go:build integration

package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/test/lib/harness/inproc"
)

// ask sends an HTTP request to a node and decodes the answer.
func (c *trio) ask(node int, method, path string, into any) (code int, text string) {
	c.t.Helper()
	err := c.Do(method, node, path, nil, &text)
	if refusal, ok := errors.AsType[*inproc.StatusError](err); ok {
		return refusal.Status, refusal.Text
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), into)
	}
	if err != nil {
		c.t.Fatalf("%s: %v: %s", path, err, text)
	}
	return http.StatusOK, text
}

func (c *trio) must(node int, method, path string, into any) {
	c.t.Helper()
	if code, text := c.ask(node, method, path, into); code != http.StatusOK {
		c.t.Fatalf("%s: %d %s", path, code, text)
	}
}

// TestBrowse: each node shows the records of all leaders, finds them by key and offset, and cuts long ones. It shows
// and resets consumer groups. A user has the permissions that the ACLs give.
func TestBrowse(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		cl := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"))
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(t.Context(), 6, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		const records = 60 // ten in each partition
		began := time.Now()
		for i := range records {
			r := &kgo.Record{
				Timestamp: began.Add(time.Duration(i) * time.Millisecond), // records of the same time have no order
				Partition: int32(i % 6), Key: fmt.Appendf(nil, "k%d", i),
				Value: []byte("<b>" + strings.Repeat("x", 5000)),
			}
			if i == 7 {
				r.Value, r.Headers = nil, []kgo.RecordHeader{{Key: "h", Value: []byte{0, 255}}}
			}
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}

		c.browseRecords(records)
		c.browseTopics(records)
		c.browseGroups(adm)
		c.browseLists()
		c.browseWithoutRights()
	})
}

func (c *trio) browseLists() {
	for _, path := range []string{"/v1/transactions?all=true", "/v1/quotas", "/v1/users"} {
		got := map[string][]any{}
		c.must(1, "GET", path, &got)
		if len(got) != 1 {
			c.t.Errorf("%s: %v", path, got)
		}
	}
	c.refuses(1, "GET", "/v1/acls", http.StatusForbidden)
}

func (c *trio) browseTopics(records int64) {
	var list struct{ Topics []adminapi.Topic }
	c.must(2, "GET", "/v1/topics", &list)
	if len(list.Topics) != 1 || list.Topics[0].Records != records || list.Topics[0].Silent != 0 ||
		list.Topics[0].SizeBytes == 0 {
		c.t.Errorf("%+v", list)
	}
	var detail adminapi.TopicDetail
	c.must(3, "GET", "/v1/topics/t", &detail)
	if len(detail.Partitions) != 6 || detail.Partitions[5].End != 10 || len(detail.Configs) == 0 ||
		detail.Configs[0].Source == "" {
		c.t.Errorf("%+v", detail)
	}
	if code, text := c.ask(1, "GET", "/v1/topics/none", nil); code != http.StatusNotFound {
		c.t.Errorf("%d %s", code, text)
	}
}

func (c *trio) browseRecords(count int) {
	var got adminapi.Records
	seen := map[string]bool{}
	next := ""
	for page := 0; !got.End; page++ { // over all nodes
		got = adminapi.Records{}
		c.must(page%3+1, "GET", "/v1/topics/t/records?from=earliest&limit=7&max_bytes=10&next="+next, (*raw)(&got))
		if len(got.Errors) > 0 {
			c.t.Errorf("page %d lacks partitions: %+v", page, got.Errors)
		}
		for _, r := range got.Records {
			seen[fmt.Sprint(r.Partition, r.Offset)] = true
			if r.ValueBytes != 0 && (string(r.Value) != "<b>xxxxxxx" || r.ValueBytes != 5003) {
				c.t.Fatalf("%+v", r)
			}
		}
		var parts []string
		for p, at := range got.Next {
			parts = append(parts, fmt.Sprintf("%d:%d", p, at))
		}
		next = strings.Join(parts, ",")
		if len(got.Records) > 7 || page > 20 {
			c.t.Fatalf("%d records on page %d", len(got.Records), page)
		}
	}
	if len(seen) != count {
		c.t.Errorf("%d of %d records on all pages", len(seen), count)
	}

	c.must(2, "GET", "/v1/topics/t/records?limit=3", (*raw)(&got))
	var keys []string
	for _, r := range got.Records {
		keys = append(keys, string(r.Key))
	}
	if !slices.Equal(keys, []string{"k59", "k58", "k57"}) {
		c.t.Errorf("the latest records are %v, with errors %+v", keys, got.Errors)
	}
	c.must(3, "GET", "/v1/topics/t/records?key=k7", (*raw)(&got))
	if len(got.Records) != 1 || !got.End || got.Scanned != int64(count) {
		c.t.Fatalf("%+v", got)
	}
	if one := got.Records[0]; one.Value != nil || string(one.Headers[0].Value) != "\x00\xff" {
		c.t.Errorf("%+v", one)
	}
	c.must(1, "GET", "/v1/topics/t/records?partition=4&from=8&limit=1", (*raw)(&got))
	if len(got.Records) != 1 || got.Records[0].Offset != 8 || got.End {
		c.t.Fatalf("%+v", got)
	}
	c.must(1, "GET", "/v1/topics/t/records?from="+
		url.QueryEscape(got.Records[0].Time.Format("2006-01-02T15:04:05.000Z07:00")), (*raw)(&got))
	if len(got.Records) == 0 || len(got.Records) > 12 {
		c.t.Errorf("%d records since the time of number 52", len(got.Records))
	}
	for path, want := range map[string]int{
		"partition=6": http.StatusBadRequest, "limit=0": http.StatusBadRequest, "from=x": http.StatusBadRequest,
	} {
		if code, text := c.ask(1, "GET", "/v1/topics/t/records?"+path, nil); code != want {
			c.t.Errorf("%s: %d %s", path, code, text)
		}
	}
}

// raw decodes adminapi.Records, whose next offsets are text.
type raw adminapi.Records

func (r *raw) UnmarshalJSON(b []byte) error {
	type plain adminapi.Records
	in := struct {
		*plain
		Next string `json:"next"`
		Ends string `json:"ends"`
	}{plain: (*plain)(r)}
	*r = raw{Next: param.Offsets{}}
	if err := json.Unmarshal(b, &in); err != nil {
		return err
	}
	for one := range strings.SplitSeq(in.Next, ",") {
		var p int32
		var at int64
		if _, err := fmt.Sscanf(one, "%d:%d", &p, &at); err != nil {
			return err
		}
		r.Next[p] = at
	}
	return nil
}

func (c *trio) browseGroups(adm *kadm.Client) {
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: "t", Partition: 1, At: 4, LeaderEpoch: -1})
	if err := adm.CommitAllOffsets(c.t.Context(), "a/../b ?", offsets); err != nil {
		c.t.Fatal(err)
	}
	name := url.QueryEscape("a/../b ?")
	var list struct {
		Groups []adminapi.Group
		Error  string
	}
	c.must(3, "GET", "/v1/groups", &list)
	if len(list.Groups) != 1 || list.Groups[0].Group != "a/../b ?" || list.Error != "" {
		c.t.Errorf("%+v", list)
	}
	var withLag struct{ Groups []adminapi.Group }
	var detail adminapi.GroupDetail
	c.must(2, "GET", "/v1/groups?lag=true", &withLag)
	c.must(2, "GET", "/v1/groups/describe?group="+name, &detail)
	if lag := withLag.Groups[0].Lag; list.Groups[0].Lag != nil || lag == nil || *lag != detail.Lag || *lag < 6 {
		c.t.Errorf("the list has the lag %v, the group %d", lag, detail.Lag)
	}
	if code, text := c.ask(1, "GET", "/v1/groups?lag=yes", nil); code != http.StatusBadRequest {
		c.t.Errorf("%d %s", code, text)
	}
	committed := func() int64 {
		c.t.Helper()
		var g adminapi.GroupDetail
		c.must(2, "GET", "/v1/groups/describe?group="+name, &g)
		for _, p := range g.Partitions {
			if p.Partition == 1 && p.End == 10 && p.Lag == 10-p.Committed {
				return p.Committed
			}
		}
		c.t.Fatalf("%+v", g)
		return 0
	}
	if at := committed(); at != 4 {
		c.t.Errorf("committed %d", at)
	}
	for _, dry := range []bool{true, false} {
		var done adminapi.ResetResult
		c.must(1, "POST", fmt.Sprintf("/v1/groups/reset?group=%s&topic=t&to=2&partitions=1&dry_run=%v", name, dry),
			&done)
		if len(done.Partitions) != 1 || done.Partitions[0].Before != 4 || done.Partitions[0].After != 2 ||
			done.DryRun != dry {
			c.t.Errorf("%+v", done)
		}
		if at := committed(); at != map[bool]int64{true: 4, false: 2}[dry] {
			c.t.Errorf("dry run %v: committed %d", dry, at)
		}
	}
	if code, text := c.ask(1, "GET", "/v1/groups/describe?group=none", nil); code != http.StatusNotFound {
		c.t.Errorf("%d %s", code, text)
	}
}

// browseWithoutRights turns on the ACLs. Requests without a login then see nothing, on any node.
func (c *trio) browseWithoutRights() {
	s := c.parts(1)
	submit(c.t, s, metadata.UserChange{Name: "admin", Superuser: new(true)})
	if _, err := s.controller.Submit(c.t.Context(), &metadata.SetACLMode{Mode: metadata.ACLOn, At: 1}); err != nil {
		c.t.Fatal(err)
	}
	for node := 1; node <= 3; node++ {
		eventually(c.t, "the ACLs take effect", func() error {
			if code, text := c.ask(node, "GET", "/v1/topics/t/records",
				new(map[string]any)); code != http.StatusForbidden {
				return fmt.Errorf("%d %s", code, text)
			}
			return nil
		})
		var list struct{ Topics []adminapi.Topic }
		c.must(node, "GET", "/v1/topics", &list)
		if len(list.Topics) > 0 {
			c.t.Errorf("%+v", list)
		}
		cl, err := c.broker(node).Source().Kafka(&acl.Client{User: "admin"})
		if err != nil {
			c.t.Fatal(err)
		}
		as := operate.New(cl, c.broker(node).Source().Sizes)
		users, err1 := as.Users(c.t.Context())
		acls, err2 := as.ACLs(c.t.Context())
		found, err3 := as.Records.Search(c.t.Context(), &records.Query{Topic: "t", Partition: -1, Limit: 500})
		cl.Close()
		if err := errors.Join(err1, err2, err3); err != nil {
			c.t.Fatal(err)
		}
		if len(users) != 1 || !users[0].Superuser || len(acls) > 0 || len(found.Records) != 60 {
			c.t.Errorf("the superuser sees %+v, %+v and %d records", users, acls, len(found.Records))
		}
	}
}

// TestBrowseChanges: the admin address of each node changes the settings of topics and aborts transactions. The user
// needs the same permissions as a Kafka client.
func TestBrowseChanges(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		if _, err := kadm.NewClient(c.client(1)).CreateTopic(t.Context(), 3, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		c.changeSettings()
		c.abortTransactions()
		c.changeWithoutRights()
	})
}

func (c *trio) changeSettings() {
	c.t.Helper()
	value := func() (value, source string) {
		c.t.Helper()
		var detail adminapi.TopicDetail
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
			for _, b := range c.brokers() {
				configs := partsOf(b).meta.Image().Topic("t").Configs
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
	}{
		{"t/settings?config=retention.ms=soon&dry_run=true", http.StatusBadRequest},
		{"t/settings?config=retention.ms=soon", http.StatusBadRequest},
		{"t/settings?config=retention=1", http.StatusBadRequest},
		{"t/settings?config=retention.ms", http.StatusBadRequest},
		{"t/settings", http.StatusBadRequest},
		{"none/settings?config=retention.ms=1", http.StatusNotFound},
	} {
		c.refuses(1, "POST", "/v1/topics/"+bad.path, bad.code)
	}
}

// begin begins a transaction with a record, and returns it as node 1 shows it.
func (c *trio) begin(id string) adminapi.Transaction {
	c.t.Helper()
	cl := c.client(1, kgo.TransactionalID(id))
	if err := cl.BeginTransaction(); err != nil {
		c.t.Fatal(err)
	}
	if err := cl.ProduceSync(c.t.Context(), &kgo.Record{Topic: "t", Value: []byte("open")}).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
	var list struct{ Transactions []adminapi.Transaction }
	c.must(1, "GET", "/v1/transactions", &list)
	for _, t := range list.Transactions {
		if t.ID == id && t.State == "open" && t.Since != nil {
			return t
		}
	}
	c.t.Fatalf("%q is not open: %+v", id, list)
	return adminapi.Transaction{}
}

func (c *trio) abortTransactions() {
	c.t.Helper()
	for node := 1; node <= 3; node++ { // the coordinator is one of them
		id := fmt.Sprintf("a/%d ?", node)
		begun := c.begin(id)
		path := "/v1/transactions/abort?transactional_id=" + url.QueryEscape(id)
		earlier := "&since=" + url.QueryEscape(begun.Since.Add(-time.Minute).Format(time.RFC3339Nano))
		code, text := c.ask(node, "POST", path+earlier, nil)
		if code != http.StatusConflict {
			c.t.Errorf("abort of an earlier transaction: %d %s", code, text)
		}
		testkit.Golden(c.t, "abort of an earlier transaction "+id, text, testkit.MaskTimes)
		var done adminapi.Aborted
		c.must(node, "POST", path+"&since="+url.QueryEscape(begun.Since.Format(time.RFC3339Nano)), &done)
		if done.ID != id || len(done.Partitions) != 1 || !strings.HasPrefix(done.Partitions[0], "t-") {
			c.t.Errorf("%+v", done)
		}
		eventually(c.t, "the transaction is aborted", func() error {
			var list struct{ Transactions []adminapi.Transaction }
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
	c.refuses(1, "POST", "/v1/transactions/abort", http.StatusBadRequest)
}

// as returns the cluster as a user sees it at a node.
func (c *trio) as(node int, user string) *operate.Cluster {
	c.t.Helper()
	cl, err := c.broker(node).Source().Kafka(&acl.Client{User: user})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(cl.Close)
	return operate.New(cl, c.broker(node).Source().Sizes)
}

// changeWithoutRights turns on the ACLs and checks that a change needs the permission to make it. A guest may only see
// topics and transactions.
func (c *trio) changeWithoutRights() {
	c.begin("mine")
	submit(c.t, c.parts(1), metadata.UserChange{Name: "admin", Superuser: new(true)})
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
			if !errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
				return fmt.Errorf("abort by a guest: %w", err)
			}
			testkit.GoldenErr(c.t, "abort by a guest", err)
			return nil
		})
	}
	for _, user := range []string{"guest", "stranger"} {
		err := alter(2, user, false)
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			c.t.Errorf("settings changed by a %s: %v", user, err)
		}
		testkit.GoldenErr(c.t, "settings changed by a "+user, err)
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

// refuses sends a request that must fail with this status. The answer is in the test's golden file.
func (c *trio) refuses(node int, method, path string, status int) {
	c.t.Helper()
	code, text := c.ask(node, method, path, new(any))
	if code != status {
		c.t.Errorf("%s %s: %d %s, want %d", method, path, code, text, status)
	}
	testkit.GoldenStep(c.t, method+" "+path, text)
}
