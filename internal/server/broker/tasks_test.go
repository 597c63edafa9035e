//go:build integration

package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// tasks sends the requests of a developer who frees a consumer of the topic t, which has one partition.
type tasks struct {
	*trio
	cl *kgo.Client
}

func (c tasks) commit(group string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, offset, -1)
	testkit.NoErr(c.t, kadm.NewClient(c.cl).CommitAllOffsets(c.t.Context(), group, offsets))
}

func (c tasks) place(group string) adminapi.Committed {
	c.t.Helper()
	var g adminapi.GroupDetail
	c.must(2, "GET", "/v1/groups/describe?topic=t&partition=0&group="+group, &g)
	return g.Partitions[0]
}

// posts checks the status and a part of the answer.
func (c tasks) posts(path string, status int, part string) {
	c.t.Helper()
	if code, text := c.ask(3, "POST", path, new(any)); code != status || !strings.Contains(text, part) {
		c.t.Errorf("%s: %d %s, want %d and %q", path, code, text, status, part)
	}
}

// transaction writes one record, and returns the function that ends its transaction.
func (c tasks) transaction(r *kgo.Record) func(kgo.TransactionEndTry) {
	cl := c.client(1, kgo.TransactionalID("writer"), kgo.TransactionTimeout(10*time.Minute))
	testkit.NoErr(c.t, cl.BeginTransaction())
	testkit.NoErr(c.t, cl.ProduceSync(c.t.Context(), r).FirstErr())
	return func(how kgo.TransactionEndTry) {
		testkit.NoErr(c.t, cl.EndTransaction(c.t.Context(), how))
		time.Sleep(time.Second) // for the marker
	}
}

// TestStuckGroup finds the groups that stand at a record, skips it, and removes groups and records.
func TestStuckGroup(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, trio *trio) {
		trio.Start(1, 2, 3)
		trio.serving(1, 2, 3)
		c := tasks{trio, trio.client(1)}
		for _, query := range []string{"t", "failed", "table&config=cleanup.policy=compact"} {
			c.posts("/v1/topics?partitions=1&topic="+query, http.StatusOK, "")
		}
		// The offset 0 is aborted, 2 is committed, and 1 and 3 are markers.
		poison := &kgo.Record{Topic: "t", Value: []byte{0, 255}, Headers: []kgo.RecordHeader{{Key: "h"}}}
		c.transaction(&kgo.Record{Topic: "t"})(kgo.TryAbort)
		c.transaction(poison)(kgo.TryCommit)
		c.findStuck()
		c.skip(poison)
		c.openTransaction()
		c.remove()
		c.withoutRights()
	})
}

func (c tasks) findStuck() {
	c.commit("finished", 3)
	for i := range int64(9) {
		c.commit("stuck", 0) // clients repeat their commits
		c.commit("slow", i/4)
		if i == 4 && c.place("stuck").Stuck {
			c.t.Error("the group is stuck after 40 s")
		}
		time.Sleep(10 * time.Second)
	}
	p := c.place("stuck")
	if w := p.Waiting; !p.Stuck || p.StillSeconds < 70 || w.Offset != 2 || w.AgeSeconds < 90 {
		c.t.Errorf("%+v, %+v", p, w)
	}
	if p := c.place("finished"); p.Stuck || p.Lag != 1 || p.Waiting.Offset != -1 {
		c.t.Errorf("before the last marker: %+v", p)
	}
	for _, query := range []string{"lag=true", "topic=t"} {
		var list struct{ Groups []adminapi.Group }
		c.must(1, "GET", "/v1/groups?"+query, &list)
		var got []string
		for _, g := range list.Groups {
			got = append(got, fmt.Sprint(g.Group, " ", *g.Lag, " ", g.Stuck != nil && g.Stuck.Offset == 2))
		}
		if fmt.Sprint(got) != "[finished 1 false slow 2 false stuck 4 true]" {
			c.t.Errorf("%s: %v", query, got)
		}
	}
	if _, text := c.ask(1, "GET", "/v1/groups?topic=failed", new(any)); !strings.Contains(text, "[]") {
		c.t.Errorf("the groups of a topic that nobody reads: %s", text)
	}
}

func (c tasks) skip(poison *kgo.Record) {
	const skip = "/v1/groups/skip?group=stuck&topic=t&partition=0&offset="
	c.refuses(3, "POST", skip+"3", http.StatusConflict)
	c.refuses(3, "POST", skip+"2&copy=failed", http.StatusBadRequest)
	c.refuses(3, "POST", skip+"2&copy_to=none", http.StatusNotFound)
	c.refuses(3, "POST", skip+"2&copy_to=table", http.StatusBadRequest) // the record has no key
	c.refuses(3, "POST", skip+"0&copy_to=failed", http.StatusConflict)
	c.posts(skip+"0&dry_run=true", http.StatusOK, `"after":1`)
	member := c.client(1, kgo.ConsumerGroup("stuck"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	testkit.NoErr(c.t, member.PollFetches(ctx).Err())
	c.posts(skip+"2&copy_to=failed&dry_run=true", http.StatusOK, `"members":[{`)
	c.refuses(3, "POST", skip+"2&copy_to=failed", http.StatusConflict)
	c.refuses(3, "POST", "/v1/groups/delete?group=stuck&dry_run=true", http.StatusConflict)
	member.Close()
	c.posts(skip+"2&copy_to=failed", http.StatusOK, `"copy":{"topic":"failed","partition":0,"offset":0`)
	c.refuses(3, "POST", skip+"2&copy_to=failed", http.StatusConflict)
	copies := c.client(1, kgo.ConsumeTopics("failed")).PollFetches(ctx).Records()
	content := func(r *kgo.Record) []any { return []any{r.Key, r.Value, r.Headers} }
	if len(copies) != 1 || !reflect.DeepEqual(content(copies[0]), content(poison)) {
		c.t.Errorf("the copies are %+v", copies)
	}
}

func (c tasks) openTransaction() {
	end := c.transaction(&kgo.Record{Topic: "t"})
	if p := c.place("finished"); p.Stuck || p.Waiting.Offset != 4 || !p.Waiting.Open {
		c.t.Errorf("a new record after a long wait: %+v, %+v", p, p.Waiting)
	}
	c.refuses(3, "POST", "/v1/groups/skip?group=finished&topic=t&partition=0&offset=4", http.StatusConflict)
	end(kgo.TryCommit)
}

func (c tasks) remove() {
	const reset = "/v1/groups/reset?group=slow&topic=t&partitions=0&shift_by=-1"
	c.refuses(3, "POST", reset+"&to=latest", http.StatusBadRequest)
	c.posts(reset, http.StatusOK, `"before":2,"after":1`)
	c.posts("/v1/groups/delete?group=slow&dry_run=true", http.StatusOK, `"topics":["t"]`)
	c.posts("/v1/groups/delete?group=slow", http.StatusOK, "")
	c.posts("/v1/groups/delete?group=slow", http.StatusNotFound, "")
	c.posts("/v1/topics/table/empty?dry_run=true", http.StatusConflict, "compact,delete")
	c.posts("/v1/topics/t/empty?dry_run=true", http.StatusOK, `"records":6`)
	c.posts("/v1/topics/t/empty", http.StatusOK, `"before":0,"after":6`)
	c.posts("/v1/topics/t/empty", http.StatusOK, `"records":0`)
	testkit.NoErr(c.t, c.cl.ProduceSync(c.t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	if p := c.place("stuck"); p.Waiting.Offset != 6 {
		c.t.Errorf("after the removal of the records: %+v", p.Waiting)
	}
	var plan json.RawMessage
	c.must(3, "POST", "/v1/topics/t/settings?config=retention.bytes=1&dry_run=true", &plan)
	testkit.Golden(c.t, "a lower retention", string(plan), testkit.MaskPattern(`"topic_id":"[^"]*"`, `"topic_id":"<id>"`))
	c.posts("/v1/topics/t/settings?config=retention.ms=1d", http.StatusOK, `"after":"86400000"`)
	if _, text := c.ask(1, "GET", "/v1/topic-settings", new(any)); !strings.Contains(text, `["compact","delete"]`) {
		c.t.Errorf("the settings lack the choices of cleanup.policy: %s", text)
	}
}

// withoutRights turns on the ACLs. A guest may only describe, and a reader may also read.
func (c tasks) withoutRights() {
	submit(c.t, c.parts(1), metadata.UserChange{Name: "admin", Superuser: new(true)})
	var acls []acl.ACL
	for _, typ := range []acl.Resource{acl.Topic, acl.Group} {
		one := acl.ACL{Resource: typ, Name: acl.Wildcard, Pattern: acl.Literal, Host: acl.Wildcard}
		one.Permission, one.Principal, one.Operation = acl.Allow, "User:guest", acl.Describe
		acls = append(acls, one)
		one.Principal, one.Operation = "User:reader", acl.Read
		acls = append(acls, one)
	}
	c.submit(&metadata.AlterACLs{Create: acls, At: 1})
	c.submit(&metadata.SetACLMode{Mode: metadata.ACLOn, At: 1})
	time.Sleep(time.Second)
	ctx, guest, reader := c.t.Context(), c.as(1, "guest"), c.as(2, "reader")
	g, err := guest.Group(ctx, "stuck")
	testkit.NoErr(c.t, err)
	guest.AddWaiting(ctx, g)
	if p := g.Partitions[0]; p.Waiting != nil || !strings.Contains(p.WaitingUnknown, "Read") {
		c.t.Errorf("the guest sees %+v", p)
	}
	for _, dry := range []bool{true, false} {
		skip := &operate.Skip{Group: "stuck", Topic: "t", Offset: 6, CopyTo: "failed", DryRun: dry}
		_, err1 := guest.Skip(ctx, skip)
		_, err2 := reader.DeleteGroup(ctx, "stuck", dry)
		_, err3 := reader.Skip(ctx, skip)
		_, err4 := reader.EmptyTopic(ctx, "t", dry)
		for i, err := range []error{err1, err2, err3, err4} {
			want := []error{kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed}[i/2]
			if !errors.Is(err, want) {
				c.t.Errorf("action %d, dry run %v: %v", i+1, dry, err)
			}
			testkit.GoldenErr(c.t, fmt.Sprintf("action %d without rights, dry run %v", i+1, dry), err)
		}
	}
	_, err = reader.Skip(ctx, &operate.Skip{Group: "stuck", Topic: "t", Offset: 6})
	testkit.NoErr(c.t, err)
}

// Only its settings show that a topic is a mirror, which may forward the removal to its source.
func TestRemovalOfRecordsNeedsTheSettingsOfTheTopic(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, trio *trio) {
		trio.Start(1, 2, 3)
		trio.serving(1, 2, 3)
		c := tasks{trio, trio.client(1)}
		c.posts("/v1/topics?partitions=1&topic=t", http.StatusOK, "")
		testkit.NoErr(t, c.cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		submit(t, c.parts(1), metadata.UserChange{Name: "admin", Superuser: new(true)})
		allow := func(op acl.Operation) {
			c.submit(&metadata.AlterACLs{At: 1, Create: []acl.ACL{{
				Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Host: acl.Wildcard, Permission: acl.Allow,
				Principal: "User:cleaner", Operation: op,
			}}})
			time.Sleep(time.Second)
		}
		c.submit(&metadata.SetACLMode{Mode: metadata.ACLOn, At: 1})

		allow(acl.Delete)
		_, err := c.as(1, "cleaner").EmptyTopic(t.Context(), "t", false)
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Fatalf("without DescribeConfigs: %v", err)
		}

		allow(acl.DescribeConfigs)
		if got := testkit.Must(c.as(1, "cleaner").EmptyTopic(t.Context(), "t", false)); got.Records != 1 {
			t.Errorf("it has removed %d records, want the one that the refusal has left", got.Records)
		}
	})
}

// TestLossesAreAudited: each skip, reset and removal of records is in the audit log as a change. A dry run, a refusal
// and the commit of a consumer are not.
func TestLossesAreAudited(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, trio *trio) {
		trio.Start(1, 2, 3)
		trio.serving(1, 2, 3)
		c := tasks{trio, trio.client(1)}
		for _, topic := range []string{"t", "app-repartition"} {
			c.posts("/v1/topics?partitions=1&topic="+topic, http.StatusOK, "")
			testkit.NoErr(t, c.cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
		}
		seen := len(c.env.Logs())
		changes := func() (got []string) {
			logs := c.env.Logs()
			for _, line := range auditedChange.FindAllStringSubmatch(logs[seen:], -1) {
				got = append(got, line[1])
			}
			seen = len(logs)
			return got
		}
		audited := func(after string, want ...string) {
			t.Helper()
			if got := changes(); !slices.Equal(got, want) {
				t.Errorf("after %s, the audit log has %q, want %q", after, got, want)
			}
		}
		c.commit("g", 0)
		audited("a commit")
		const skip = "/v1/groups/skip?group=g&topic=t&partition=0&offset="
		c.posts(skip+"5", http.StatusConflict, "")
		c.posts("/v1/groups/reset?group=g&topic=none&to=latest", http.StatusNotFound, "")
		c.posts("/v1/groups/reset-all?group=none&to=latest", http.StatusNotFound, "")
		audited("refusals")
		for _, path := range []string{
			skip + "0", "/v1/groups/reset?group=g&topic=t&to=earliest", "/v1/groups/reset-all?group=g&to=latest",
		} {
			c.posts(path+"&dry_run=true", http.StatusOK, "")
			c.posts(path, http.StatusOK, "")
			audited(path, "POST "+path)
		}
		for _, path := range []string{"t/empty?dry_run=true", "t/empty", "t/empty", "app-repartition/empty"} {
			c.posts("/v1/topics/"+path, http.StatusOK, "")
		}
		testkit.Golden(t, "the removal of records", strings.Join(changes(), "\n"))
	})
}

var auditedChange = regexp.MustCompile(`msg=changed .*audit=true principal=User:.* change="(.*)"`)
