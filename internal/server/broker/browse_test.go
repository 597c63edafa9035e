package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
)

// ask sends an HTTP request to a node and decodes the answer.
func (c *trio) ask(node int, method, path string, into any) (code int, text string) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.cfg[node].Admin.Listen+path, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	if resp.StatusCode == http.StatusOK {
		if err := json.Unmarshal(b, into); err != nil {
			c.t.Fatalf("%s: %v: %s", path, err, b)
		}
	}
	return resp.StatusCode, string(b)
}

func (c *trio) must(node int, method, path string, into any) {
	c.t.Helper()
	if code, text := c.ask(node, method, path, into); code != http.StatusOK {
		c.t.Fatalf("%s: %d %s", path, code, text)
	}
}

// TestBrowse: each node shows the records of all leaders, finds them by key and offset, and cuts long ones. It shows
// and resets consumer groups. A user has the rights that the ACLs give.
func TestBrowse(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	cl := client(t, c.cfg[1], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(t.Context(), 6, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	const records = 60 // ten in each partition
	began := time.Now()
	for i := range records {
		r := &kgo.Record{
			Timestamp: began.Add(time.Duration(i) * time.Millisecond), // records of the same time have no order
			Partition: int32(i % 6), Key: fmt.Appendf(nil, "k%d", i), Value: []byte("<b>" + strings.Repeat("x", 5000)),
		}
		if i == 7 {
			r.Value, r.Headers = nil, []kgo.RecordHeader{{Key: "h", Value: []byte{0, 255}}}
		}
		if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	run := func(name string, f func()) {
		t.Run(name, func(sub *testing.T) {
			c.t = sub
			defer func() { c.t = t }()
			f()
		})
	}
	run("records", func() { c.browseRecords(records) })
	run("topics", func() { c.browseTopics(records) })
	run("groups", func() { c.browseGroups(adm) })
	run("lists", func() {
		for _, path := range []string{"/v1/transactions?all=true", "/v1/quotas", "/v1/users"} {
			got := map[string][]any{}
			c.must(1, "GET", path, &got)
			if len(got) != 1 {
				c.t.Errorf("%s: %v", path, got)
			}
		}
		if code, text := c.ask(1, "GET", "/v1/acls", nil); code != http.StatusForbidden ||
			!strings.Contains(text, "ACL mode is off") {
			c.t.Errorf("/v1/acls: %d %s", code, text)
		}
	})
	run("rights", c.browseWithoutRights)
}

func (c *trio) browseTopics(records int64) {
	var list struct{ Topics []operate.Topic }
	c.must(2, "GET", "/v1/topics", &list)
	if len(list.Topics) != 1 || list.Topics[0].Records != records || list.Topics[0].Silent != 0 ||
		list.Topics[0].SizeBytes == 0 {
		c.t.Errorf("%+v", list)
	}
	var detail operate.TopicDetail
	c.must(3, "GET", "/v1/topics/t", &detail)
	if len(detail.Partitions) != 6 || detail.Partitions[5].End != 10 || len(detail.Configs) == 0 ||
		detail.Configs[0].Source == "" {
		c.t.Errorf("%+v", detail)
	}
	if code, text := c.ask(1, "GET", "/v1/topics/none", nil); code != http.StatusNotFound {
		c.t.Errorf("%d %s", code, text)
	}
}

func (c *trio) browseRecords(records int) {
	var got operate.Records
	seen := map[string]bool{}
	next := ""
	for page := 0; !got.End; page++ { // over all nodes
		got = operate.Records{}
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
	if len(seen) != records {
		c.t.Errorf("%d of %d records on all pages", len(seen), records)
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
	if len(got.Records) != 1 || !got.End || got.Scanned != int64(records) {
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

// raw decodes operate.Records, whose next offsets are text.
type raw operate.Records

func (r *raw) UnmarshalJSON(b []byte) error {
	type plain operate.Records
	in := struct {
		*plain
		Next string `json:"next"`
	}{plain: (*plain)(r)}
	*r = raw{Next: operate.Offsets{}}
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
		Groups []operate.Group
		Error  string
	}
	c.must(3, "GET", "/v1/groups", &list)
	if len(list.Groups) != 1 || list.Groups[0].Group != "a/../b ?" || list.Error != "" {
		c.t.Errorf("%+v", list)
	}
	var withLag struct{ Groups []operate.Group }
	var detail operate.GroupDetail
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
		var g operate.GroupDetail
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
		var done operate.ResetResult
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
	s := c.b[1].session()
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
		var list struct{ Topics []operate.Topic }
		c.must(node, "GET", "/v1/topics", &list)
		if len(list.Topics) > 0 {
			c.t.Errorf("%+v", list)
		}
		cl, err := c.b[node].Source().Kafka(&acl.Client{User: "admin"})
		if err != nil {
			c.t.Fatal(err)
		}
		as := operate.New(cl, c.b[node].Source().Sizes)
		users, err1 := as.Users(c.t.Context())
		acls, err2 := as.ACLs(c.t.Context())
		found, err3 := as.Records(c.t.Context(), &operate.Search{Topic: "t", Partition: -1, Limit: 500})
		cl.Close()
		if err := errors.Join(err1, err2, err3); err != nil {
			c.t.Fatal(err)
		}
		if len(users) != 1 || !users[0].Superuser || len(acls) > 0 || len(found.Records) != 60 {
			c.t.Errorf("the superuser sees %+v, %+v and %d records", users, acls, len(found.Records))
		}
	}
}
