//go:build integration

package cli

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// outcome is the exit code of a command or the status of a route, and a part of the output.
type outcome struct {
	code int
	text string
}

// outageRow has a command line or a path, and its outcomes in the two outages of TestOutage.
type outageRow struct {
	ask                 string
	oneDown, noMajority outcome
}

const incomplete = "the list is not complete"

var outageCommands = []outageRow{
	{"topic list --json", outcome{0, `"offline_partitions": 1`}, outcome{0, `"offline_partitions": 2`}},
	{"topic describe single", outcome{1, incomplete + ": single-"}, outcome{1, ""}},
	{"topic delete single --dry-run", outcome{0, "single 3 unknown unknown"}, outcome{1, "nothing was"}},
	{"topic empty single --dry-run", outcome{1, "nothing was removed"}, outcome{1, ""}},
	{"topic delete-records single --before latest --dry-run", outcome{1, "nothing was removed"}, outcome{1, ""}},
	{"topic alter single --config retention.ms=1 --dry-run", outcome{0, "not be counted"}, outcome{0, "not be checked"}},
	{"consume single --from-beginning --exit-at-end", outcome{1, "LEADER_NOT_AVAILABLE"}, outcome{1, ""}},
	{"group list", outcome{0, "billing"}, outcome{1, incomplete}},
	{"group list --topic single --json", outcome{0, `"lag_is_partial": true`}, outcome{1, incomplete}},
	{"group describe billing", outcome{1, "unknown: single:"}, outcome{1, ""}},
	{"group delete --match b* --dry-run", outcome{0, "billing"}, outcome{1, incomplete}},
	{"group reset billing --all-topics --to latest --dry-run", outcome{1, "LEADER_NOT_AVAILABLE"}, outcome{1, ""}},
	{"group delete-offsets billing --topic single --dry-run", outcome{0, "3 offsets"}, outcome{1, ""}},
	{"group dead-letters jobs --topic single", outcome{1, ""}, outcome{1, ""}},
	{"txn list", outcome{0, "pay"}, outcome{1, incomplete}},
	{"txn describe pay", outcome{1, "is unknown"}, outcome{1, incomplete}},
	{"txn abort other", outcome{1, "TRANSACTIONAL_ID_NOT_FOUND"}, outcome{1, incomplete}},
	{"schema list", outcome{0, "orders-value"}, outcome{1, ""}},
	{"export", outcome{0, "single"}, outcome{1, ""}},
	{"apply -f FILE --dry-run", outcome{0, "orders"}, outcome{1, ""}},
	{"status", outcome{0, "2 of 3 up"}, outcome{0, "1 of 3 up"}},
	{"health", outcome{1, "2 of 3 up"}, outcome{1, "1 of 3 up"}},
	{"clients --json", outcome{1, `"missing"`}, outcome{1, `"missing"`}},
	{"verify single", outcome{1, "not all replicas"}, outcome{1, "not all replicas"}},
	{"cluster may-stop 1", outcome{1, "may not stop"}, outcome{1, "not known"}},
	{"cluster upgrade status", outcome{0, "3 unknown"}, outcome{1, ""}},
	{"cluster rebalance --dry-run", outcome{0, "node 3 does not answer"}, outcome{1, ""}},
	{"backup status", outcome{1, "not known"}, outcome{1, "not known"}},
	{"snapshot list --json", outcome{1, incomplete}, outcome{1, incomplete}},
	{"user list", outcome{0, "USER"}, outcome{1, ""}},
	{"user sessions", outcome{1, "incomplete"}, outcome{1, "incomplete"}},
	{"acl denied", outcome{1, "incomplete"}, outcome{1, "incomplete"}},
	{"quota list", outcome{0, "anna"}, outcome{1, ""}},
	{"security check", outcome{1, "does not answer"}, outcome{1, "does not answer"}},
	{"debug log-level", outcome{1, "node 3"}, outcome{1, "node 2"}},
}

// notInOutage has the other commands, by the reason. A name stands for all commands below it that have no row.
var notInOutage = map[string][]string{
	"it needs no cluster, or brings its own": {
		"dev", "demo", "start", "profile", "config", "format", "cert", "bench", "completion", "version", "help", "man",
		"debug raftlog", "debug segment", "debug snapshot", "security token",
	},
	"it acts on what it names, and fails without an answer": {
		"topic create", "topic clone", "topic compact", "produce", "group alter", "group skip", "group redrive",
		"topic erase", "group dismiss", "schema", "cluster", "snapshot create", "user", "acl", "quota",
	},
	"it reads the object store":              {"backup", "snapshot"},
	"it asks only the node on this machine":  {"ready", "advertise"},
	"it shows a node's copy of the metadata": {"group settings", "topic erasures"},
	"this test lacks its set-up":             {"mirror", "probe", "debug bundle"},
}

var outageRoutes = []outageRow{
	{"/v1/groups?lag=true", outcome{200, `"lag_is_partial":true`}, outcome{200, incomplete}},
	{"/v1/groups/describe?group=billing", outcome{200, `"state":"unknown"`}, outcome{503, ""}},
	{"/v1/groups/history", outcome{200, `"silent_nodes":[3]`}, outcome{200, `"silent_nodes":[2,3]`}},
	{"/v1/groups/dead-letters/counts", outcome{200, `{"groups":[]}`}, outcome{200, incomplete}},
	{"/v1/transactions", outcome{200, `"pay"`}, outcome{200, incomplete}},
	{"/v1/topics", outcome{200, `"silent_partitions":1`}, outcome{200, `"silent_partitions":2`}},
	{"/v1/topics/single", outcome{200, `"high_watermark":-1`}, outcome{200, `"high_watermark":-1`}},
	{"/v1/topics/single/storage", outcome{200, `"silent_nodes":[3]`}, outcome{200, `"silent_nodes":[2,3]`}},
	{"/v1/topics/single/records", outcome{200, `"errors":[`}, outcome{200, `"errors":[`}},
	{"/v1/topics/orders/schemas", outcome{200, "orders-value"}, outcome{200, `"warnings":[`}},
	{"/v1/registry/subjects", outcome{200, "orders-value"}, outcome{500, ""}},
	{"/v1/clients", outcome{200, `"missing":[`}, outcome{200, `"missing":[`}},
	{"/v1/sessions", outcome{200, `"silent":[3]`}, outcome{200, `"silent":[2,3]`}},
	{"/v1/cluster/denied", outcome{200, `"silent":[3]`}, outcome{200, `"silent":[2,3]`}},
	{"/v1/users", outcome{200, `"users"`}, outcome{503, ""}},
	{"/v1/quotas", outcome{200, "anna"}, outcome{503, ""}},
	{"/v1/history", outcome{200, `{"node":3,"error"`}, outcome{200, `{"node":2,"error"`}},
	{"/v1/overview", outcome{200, `"healthy":false`}, outcome{200, `"healthy":false`}},
	{"/v1/cluster/settings", outcome{200, `"unknown":[{"node":3`}, outcome{200, `"unknown":[{"node":2`}},
	{"/v1/cluster/upgrade", outcome{200, `"error"`}, outcome{503, ""}},
}

// routesNotInOutage has the other routes with the method GET, by the reason.
var routesNotInOutage = map[string][]string{
	"it is about one node": {
		"/{$}", "/console/", "/debug/pprof/", "/debug/pprof/profile", "/debug/pprof/trace", "/healthz", "/readyz",
		"/metrics", "/v1/debug/files/{file}", "/v1/debug/log-level", "/v1/replicas", "/v1/transfers", "/v1/state",
		"/v1/digest", "/v1/security", "/v1/denied", "/v1/pending-groups", "/v1/snapshots", "/v1/login", "/v1/login/oidc",
		"/v1/permissions", "/v1/topic-settings",
	},
	"it shows a node's copy of the metadata": {"/v1/cluster", "/v1/cluster/moves", "/v1/groups/settings", "/v1/erasures"},
	"it reads the object store":              {"/v1/snapshots/moments", "/v1/backup/topics"},
	"it fails without an answer about what it names": {
		"/v1/cluster/nodes/{node}/maintenance", "/v1/subjects/{subject}/versions/{version}/fields", "/v1/acls",
		"/v1/erasures/{erasure}",
	},
	"its command has a row":      {"/v1/health", "/v1/status", "/v1/cluster/may-stop", "/v1/groups/dead-letters"},
	"this test lacks its set-up": {"/v1/mirrors", "/v1/mirrors/{mirror}", "/v1/groups/delayed"},
}

// TestOutageHasAllLists makes the author of a new command or route think about missing answers.
func TestOutageHasAllLists(t *testing.T) {
	var commands, routes []string
	for _, names := range notInOutage {
		commands = append(commands, names...)
	}
	for _, paths := range routesNotInOutage {
		routes = append(routes, paths...)
	}
	for _, row := range outageRoutes {
		path, _, _ := strings.Cut(row.ask, "?")
		routes = append(routes, strings.NewReplacer("single", "{topic}", "orders", "{topic}", "subjects", "").Replace(path))
	}

	walk(newRoot(), func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "chronik ") + " "
		hasRow := slices.ContainsFunc(outageCommands, func(r outageRow) bool { return strings.HasPrefix(r.ask+" ", name) })
		isExempt := slices.ContainsFunc(commands, func(exempt string) bool { return strings.HasPrefix(name, exempt+" ") })
		if !c.HasSubCommands() && !c.Hidden && !hasRow && !isExempt {
			t.Errorf("%sis neither in outageCommands nor in notInOutage", name)
		}
	})
	for _, op := range adminapi.Operations() {
		if op.Method == http.MethodGet && !slices.Contains(routes, op.Path) {
			t.Errorf("%s is neither in outageRoutes nor in routesNotInOutage", op.Path)
		}
	}
}

// outageScene starts three nodes with something in each list. The topic single has one partition on each node.
func outageScene(t *testing.T) (*inproc.Cluster, *operator) {
	c := inproc.Real(t, testnode.Start).NewCluster("node", 3, map[string]string{"object_store.url": "file:///store"})
	c.Store = buckettest.NewMem()
	for id := 1; id <= 3; id++ {
		c.Node(id).Config.Registry.Listen = testkit.Addr(t)
	}
	c.Start(1, 2, 3)

	o := &operator{t: t, kafka: c.Addr(1), admin: c.AdminAddr(1)}
	o.shows("health --wait 60s")
	o.shows("topic create orders --partitions 1")
	o.shows("topic create single --partitions 3 --replication-factor 1")
	o.shows("group reset billing --topic single --create --to earliest")
	o.shows("group reset jobs --topic orders --create --share --to earliest")
	o.shows("quota set --user anna --produce 1MB")
	if text, code := o.run("schema register orders-value - --format avro", `"string"`); code != 0 {
		t.Fatal(text)
	}

	producer := o.client(kgo.TransactionalID("pay"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionTimeout(10*time.Minute))
	testkit.NoErr(t, producer.BeginTransaction())
	for p := range int32(3) {
		testkit.NoErr(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "single", Partition: p}).FirstErr())
	}
	return c, o
}

// readsHealthyPartitions saves the records of the topic single, as the runbook for lost partitions does.
func (o *operator) readsHealthyPartitions(c *inproc.Cluster) {
	for p := range int32(3) {
		_, lost := c.Leader("single", p)
		for _, flags := range []string{"--from-beginning", "--from 1h --before 2100-01-01T00:00:00Z", "--last 1"} {
			line := fmt.Sprintf("consume single --partition %d --exit-at-end --json %s", p, flags)
			if out, code := o.run(line, ""); (code == 0 && strings.Contains(out, `"offset":0`)) != (lost == nil) {
				o.t.Errorf("%s: exit code %d, while the partition has the error %v:\n%s", line, code, lost, out)
			}
		}
	}
}

// changesAHealthyPartition tries the commands that change one partition of the topic single.
func (o *operator) changesAHealthyPartition(c *inproc.Cluster) {
	p := int32(0)
	if _, lost := c.Leader("single", p); lost != nil {
		p = 1
	}
	for _, line := range []string{
		"produce single --partition %d",
		"group reset billing --topic single --partition %d --to 1h",
		"topic erase single --partition %d --offset 0 --dry-run",
		"topic delete-records single --partition %d --before earliest --dry-run",
	} {
		if out, code := o.run(fmt.Sprintf(line, p), "a\n"); code != 0 {
			o.t.Errorf("%s: exit code %d:\n%s", line, code, out)
		}
	}
}

// walkOutage asks all rows at the same time, because many wait for some seconds.
func (o *operator) walkOutage(hasMajority bool) {
	file := filepath.Join(o.t.TempDir(), "cluster.yaml")
	testkit.NoErr(o.t, os.WriteFile(file, []byte("topics:\n  orders:\n    partitions: 2\n"), 0o600))
	check := func(row outageRow, text string, code int) {
		// Without a majority, the metadata keeps the stopped nodes. So any request may go to one, and fail.
		hasFailed := (code == 1 || code == http.StatusServiceUnavailable) && strings.Contains(text, "unable to dial")
		w := ui.Either(hasMajority, row.oneDown, row.noMajority)
		if (code != w.code || !strings.Contains(text, w.text)) && (hasMajority || !hasFailed) {
			o.t.Errorf("%s: %d, want %d and %q:\n%.1000s", row.ask, code, w.code, w.text, text)
		}
	}

	var wg sync.WaitGroup
	for _, row := range outageCommands {
		wg.Go(func() {
			text, code := o.run(strings.ReplaceAll(row.ask, "FILE", file), "")
			check(row, text, code)
		})
	}
	slots := make(chan struct{}, 4) // a node answers as many at a time
	for _, row := range outageRoutes {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			text, status := getText(o.t.Context(), "http://"+o.admin+row.ask)
			check(row, text, status)
		})
	}
	wg.Wait()
}

func getText(ctx context.Context, url string) (text string, status int) {
	resp, err := http.DefaultClient.Do(testkit.Must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
	if err != nil {
		return err.Error(), 0
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprint(string(body), err), resp.StatusCode
}

// listCodes returns the error codes of ListGroups and ListTransactions on node 1.
func listCodes(c *inproc.Cluster) [2]int16 {
	groups := testkit.Must(c.Request(1, kmsg.NewPtrListGroupsRequest())).(*kmsg.ListGroupsResponse)
	ids := testkit.Must(c.Request(1, kmsg.NewPtrListTransactionsRequest())).(*kmsg.ListTransactionsResponse)
	return [2]int16{groups.ErrorCode, ids.ErrorCode}
}

// TestOutage checks that a missing answer is never taken for an empty one.
func TestOutage(t *testing.T) {
	t.Parallel()
	c, o := outageScene(t)

	// Coordinators that have just moved fail no list, and leave nothing out.
	c.Stop(3)
	o.shows("group list", "billing", "jobs")
	o.shows("group list --topic orders", "jobs")
	o.shows("txn list", "pay")
	o.await("the metadata lacks node 3", func() bool { // until then, any request may fail there
		return len(testkit.Must(c.Request(1, kmsg.NewPtrMetadataRequest())).(*kmsg.MetadataResponse).Brokers) == 2
	})
	if codes := listCodes(c); codes != [2]int16{} {
		t.Errorf("all coordinators have a leader, and the lists have the errors %v", codes)
	}
	o.walkOutage(true)
	o.readsHealthyPartitions(c)
	o.changesAHealthyPartition(c)

	c.Stop(2)
	o.await("node 1 has lost its leaderships", func() bool {
		var replicas api.Replicas
		o.get("/v1/replicas", &replicas)
		return !slices.ContainsFunc(replicas.Replicas, func(r api.Replica) bool {
			return r.Role == "leader" && r.Topic != "single"
		})
	})

	// Java's admin client repeats both requests after this error.
	if codes, loading := listCodes(c), kerr.CoordinatorLoadInProgress.Code; codes != [2]int16{loading, loading} {
		t.Errorf("no coordinator has a leader, and the lists have the errors %v", codes)
	}
	o.walkOutage(false)
}
