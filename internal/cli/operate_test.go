//go:build integration

package cli

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// startNode runs a node in this process until the test ends, and returns its Kafka and its admin address.
func startNode(t *testing.T) (kafka, adminAddr string) {
	t.Helper()
	return startNodeWith(t, map[string]string{"log.cleaner.backoff.ms": "1000"})
}

func startNodeWith(t *testing.T, settings map[string]string) (kafka, adminAddr string) {
	t.Helper()
	c := startSingle(t, settings)
	return c.Addr(1), c.AdminAddr(1)
}

func startSingle(t *testing.T, settings map[string]string) *inproc.Cluster {
	t.Helper()
	settings["node.data_dir"] = t.TempDir() // first, so that it is removed after the node has stopped
	c := inproc.Real(t, testnode.Start).NewCluster("node", 1, settings)
	c.Node(1).FS = vfs.Default // only a real disk has the socket for --local
	c.Start(1)
	return c
}

// TestSameAnswers: commands and the web console show the same about a cluster. The commands also change it.
func TestSameAnswers(t *testing.T) {
	kafka, addr := startNode(t)
	do := func(in, line string) string {
		t.Helper()
		t.Setenv("CHRONIK_BOOTSTRAP", kafka)
		var out, errs strings.Builder
		if code := Run(t.Context(), strings.Fields(line), strings.NewReader(in), &out, &errs); code != 0 {
			t.Fatalf("chronik %s: exit code %d: %s", line, code, errs.String())
		}
		return out.String()
	}
	do("", "health --wait 30s")
	do("", "topic create orders --partitions 2 --config retention.ms=7d")
	do("a\nb\nc\n", "produce orders --quiet --partition 0")
	do("", "consume orders --group billing --from-beginning --max 2")
	do("", "quota set --user * --produce 1MB")
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.TransactionalID("pay"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err == nil {
		err = cl.BeginTransaction()
	}
	if err == nil {
		err = cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).FirstErr()
	}
	if err != nil {
		t.Fatal(err)
	}
	cl.Close() // leaves the transaction open
	for _, c := range []struct{ line, path, list string }{
		{"topic list", "topics", "topics"},
		{"topic describe orders", "topics/orders", "partitions"},
		{"group list", "groups", "groups"},
		{"group describe billing", "groups/describe?group=billing", "partitions"},
		{"txn list", "transactions", "transactions"},
		{"quota list", "quotas", "quotas"},
		{"user list", "users", "users"},
	} {
		var shown, sent any
		if err := json.Unmarshal([]byte(do("", c.line+" --json")), &shown); err != nil {
			t.Fatal(err)
		}
		getJSON(t, addr, "/v1/"+c.path, &sent)
		if all, ok := shown.(map[string]any); ok {
			shown = all[c.list]
		}
		if a, b := common(t, shown, sent.(map[string]any)[c.list]); !reflect.DeepEqual(a, b) {
			t.Errorf("chronik %s shows\n%v\n/v1/%s has\n%v", c.line, a, c.path, b)
		}
	}
	o := &operator{t: t, kafka: kafka, admin: addr}
	o.says("group reset billing --topic orders --partition 0 --to earliest")
	o.shows("group describe billing", "orders 0 0 ")
	o.says("txn abort pay")
	o.says("txn abort pay")
	o.says("topic alter orders --delete-config retention.ms")
	o.says("group delete billing")
	o.says("topic delete orders --yes")
	o.says("topic list")
}

// common returns the elements of two lists with the fields that both have, except for those that change with time.
func common(t *testing.T, a, b any) (x, y []map[string]any) {
	t.Helper()
	as, bs := a.([]any), b.([]any)
	if len(as) != len(bs) {
		t.Fatalf("%v has another length than %v", as, bs)
	}
	changes := map[string]bool{"ends": true, "since": true, "lag_seconds": true}
	for i := range as {
		one, other := map[string]any{}, map[string]any{}
		for name, v := range as[i].(map[string]any) {
			if w, ok := bs[i].(map[string]any)[name]; ok && !changes[name] {
				one[name], other[name] = v, w
			}
		}
		for _, fields := range []map[string]any{one, other} {
			if waiting, ok := fields["waiting"].(map[string]any); ok {
				delete(waiting, "age_seconds")
			}
		}
		if len(one) < 2 {
			t.Fatalf("%v has other fields than %v", as[i], bs[i])
		}
		x, y = append(x, one), append(y, other)
	}
	return x, y
}

// TestOneOfAKind checks that a noun after the number 1 is singular.
func TestOneOfAKind(t *testing.T) {
	o := newOperator(t)
	o.says("topic create one --partitions 1")
	o.says("topic create two --partitions 2")
	o.misused("version now")
}

func TestStopOfTheOnlyNode(t *testing.T) {
	o := newOperator(t)
	o.refuses("cluster maintenance 1")
	o.refuses("cluster may-stop 1 --wait 1h", "--allow-fragile")
	o.refuses("cluster may-stop 1,2 --wait 1h")
	o.says("cluster may-stop 1 --allow-fragile")
	o.misused("cluster may-stop")
}

// TestDescribeCompactedTopic checks that each row of the table about compaction begins with its partition.
func TestDescribeCompactedTopic(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create prices --partitions 2 --config cleanup.policy=compact")
	var table string
	o.await("both leaders report their compaction", func() bool {
		out, _ := o.run("topic describe prices", "")
		_, table, _ = strings.Cut(out, "PARTITION COMPACTION DIRTY OF OLDEST LAST PASS REASON\n")
		table, _, _ = strings.Cut(table, "\n\n")
		return strings.Contains(table, "\n")
	})
	if !strings.HasPrefix(table, "0 ") || !strings.Contains(table, "\n1 ") {
		t.Errorf("the rows are:\n%s", table)
	}
}
