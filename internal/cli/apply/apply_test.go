//go:build integration

package apply

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/connect"
	schemacli "chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// site is a cluster in this process, as one user sees it.
type site struct {
	*inproc.Cluster
	t        *testing.T
	env      *inproc.Env
	registry string
	client   string // the path of a client file, or ""
}

func startSite(t *testing.T, nodes int, settings map[string]string) *site {
	s := &site{t: t, env: inproc.Real(t, testnode.Start)}
	if nodes == 1 {
		addr := testkit.Addr(t)
		s.registry, settings = "http://"+addr, merged(settings, map[string]string{"registry.listen": addr})
	}
	s.Cluster = s.env.NewCluster("site", nodes, settings)
	for id := 1; id <= nodes; id++ {
		if settings["node.data_dir"] != "" {
			s.Node(id).FS = vfs.Default // only a real disk has the socket for --local
		}
		s.Start(id)
	}
	s.AwaitReady()
	return s
}

func (s *site) command(in, line string) *cobra.Command {
	root := &cobra.Command{PersistentPreRunE: connect.ResolveTarget, SilenceUsage: true}
	root.AddCommand(Command(), Export())
	if s.registry != "" {
		line += " --registry " + s.registry
	}
	root.SetArgs(append(strings.Fields(line), "--bootstrap", s.Addr(1), "--client", s.client))
	root.SetIn(strings.NewReader(in))
	return root
}

// run runs a command with this standard input. It returns all that it prints, with the error.
func (s *site) run(in, line string) (string, error) {
	root := s.command(in, line)
	var out, errs strings.Builder
	root.SetOut(&out)
	root.SetErr(&errs)
	err := root.ExecuteContext(s.t.Context())
	if strings.HasPrefix(line, "export") && err == nil {
		return out.String(), nil
	}
	return out.String() + errs.String(), err
}

func (s *site) want(got string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if absent, ok := strings.CutPrefix(part, "not "); strings.Contains(got, absent) == ok {
			s.t.Fatalf("want %q in\n%s", part, got)
		}
	}
}

// apply applies a file, which must succeed. Its output must have the parts, and lack those that begin with "not ".
func (s *site) apply(file, flags string, parts ...string) {
	s.t.Helper()
	out, err := s.run(file, "apply -f - "+flags)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	s.want(out, parts...)
}

func (s *site) refuses(file, flags string, parts ...string) {
	s.t.Helper()
	out, _ := s.run(file, "apply -f - "+flags)
	s.want(out, append(parts, "nothing was changed")...)
}

func (s *site) export(flags string) string {
	s.t.Helper()
	out, err := s.run("", "export "+flags)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// load applies a file as 'chronik dev --apply' does.
func (s *site) load(text string) string {
	var log strings.Builder
	err := testkit.Must(parseText(text)).Load(s.t.Context(), s.Addr(1), s.registry, &log)
	return fmt.Sprint(log.String(), err)
}

func TestOneFileServesALaptop(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	empty := s.export("")
	out, err := s.run("", "apply --check -f "+examplePath)
	s.want(out, "+ topic orders\n    + partitions: 3\n    + replicas: 1\n", "would make 9 changes",
		"fewer replicas than the file says: orders", "are not tiered: payments", "the ACLs are skipped",
		"the sample records of orders, prices are skipped")
	if exit, ok := errors.AsType[*ui.ExitError](err); !ok || exit.Code != codeDiffers || s.export("") != empty {
		t.Fatalf("--check: %v\n%s", err, s.export(""))
	}
	s.want(s.load(example()), "11 changes\n<nil>")
	s.want(s.load(example()), "never had records", ": 0 changes\n<nil>")
	s.want(testkit.Must(s.run("", "apply --check --prune -f "+examplePath)), "nothing to change")
	ends := testkit.Must(kadm.NewClient(s.Client()).ListEndOffsets(t.Context(), "prices"))
	client := s.Client(kgo.ConsumeTopics("orders", "prices"))
	var got []string
	for len(got) < 3 {
		fetches := client.PollFetches(t.Context())
		testkit.NoErr(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			got = append(got, fmt.Sprintf("%s=%s %v %s", r.Key, r.Value, r.Value == nil, r.Headers))
		})
	}
	slices.Sort(got)
	want := []string{
		`007={"id":7,"state":"paid","note":"<für Zoë>"} false [{source web}]`, "coffee= true []",
		`tea={"cents":250} false []`,
	}
	if !slices.Equal(got, want) || ends["prices"][0].Offset != 2 {
		t.Errorf("records: %q, and prices ends at %d", got, ends["prices"][0].Offset)
	}

	s.want(s.load("topics:\n  payments:\n    records: [{value: {sum: 1}}]\n"),
		"f:3: the value does not fit payments-value version 1: sum: want an object (Money), found 1")
	s.want(s.load("topics: {n: {records: [{key: a, value: b}]}}\nschemas: {n-key: {file: money.avsc}}"),
		`the key does not fit subject n-key: want an object (Money), found "a"`)
	s.want(s.load(`topics: {m: {records: [{key: 42, value: {cents: 7}}]}}
schemas: {m-key: {schema: {type: string}, format: avro}, m-value: {file: money.avsc}}`), "4 changes\n<nil>")
	record := s.Client(kgo.ConsumeTopics("m")).PollFetches(t.Context()).Records()[0]
	if got := fmt.Sprintf("%x %x", record.Key, record.Value); got != "0000000003043432 00000000010e" {
		t.Errorf("the record with schemas has the key and the value %s", got)
	}
	s.want(s.load("topics: {n: {settings: {cleanup.policy: compact}, records: [{value: a}]}}"), "needs a key")
	s.want(s.load("topics: {n: {records: [{value: a, partition: 1}]}}"), "needs 'partitions: 2'")
	s.want(s.load("topics: {payments: {plain_records: true, records: [{value: a}]}}"), "1 change\n<nil>")
	s.want(s.load(`{schemas: {open-value: {format: json, schema: '{"properties":{"a":{}}}'}}, `+
		"topics: {open: {records: [{value: {b: 1}}]}}}"), "a sample record of open: in the value, ")
	const old = "records: [{value: a, timestamp: 2024-01-01T00:00:00Z}]}}"
	s.want(s.load("topics: {n: {"+old), "older than the retention of topic n, which is 14d", "'retention.ms: -1'")
	s.want(s.load("topics: {n: {settings: {retention.ms: -1}, "+old), "2 changes\n<nil>")
}

func TestAPipedFileNeedsYesAtATerminal(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	_, screen := harness.Terminal(t)
	atTerminal := func(file, flags string) string {
		root := s.command(file, "apply -f - --prune "+flags)
		root.SetOut(screen)
		root.SetErr(screen)
		return fmt.Sprint(root.ExecuteContext(t.Context()), s.export("--only topics"))
	}
	s.want(atTerminal("topics: {old: {}}", ""), "<nil>", "old:")
	s.want(atTerminal("topics: {}\n...", ""), "nothing was changed", "--yes", "old:")
	s.want(atTerminal("topics: {}\n...", "--yes"), "<nil>", "not old:")
}

func TestTheRegistryMustBeThatOfTheCluster(t *testing.T) {
	a, b := startSite(t, 1, nil), startSite(t, 1, nil)
	const text = "topics: {t: {}}\nschemas: {s: {schema: '\"int\"'}}"
	t.Setenv("CHRONIK_REGISTRY", a.registry)
	a.registry = ""
	a.apply(text, "", "made 2 changes")
	nameless := httptest.NewServer(http.NotFoundHandler())
	defer nameless.Close()
	for _, other := range []string{b.registry, nameless.URL} {
		t.Setenv("CHRONIK_REGISTRY", other)
		for _, line := range []string{"apply -f -", "export"} {
			out, err := a.run(text, line)
			a.want(out+hint.Of(err), "the registry at "+other, "the cluster at "+a.Addr(1), "--registry")
		}
	}
	a.registry = b.registry
	a.apply(text, "", "+ schema s", "made 1 change")
}

func TestNightlyAMinorityPassesNoCheck(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_NIGHTLY") == "" {
		t.Skip("make nightly runs it")
	}
	t.Parallel()
	s := startSite(t, 3, nil)
	const text = "topics: {a: {}}"
	s.apply(text, "")
	s.Stop(3)
	s.apply(text, "--check", "nothing to change")
	s.Stop(2)
	for _, line := range []string{"apply -f - --check", "export --only topics"} {
		out, _ := s.run(text, line)
		s.want(out, "may have no majority", "not nothing to change")
	}
	// The majority can also be lost while a command runs.
	_, _, err := presentACLs(t.Context(), operate.New(s.Client(), nil))
	s.want(fmt.Sprint(err), "list users", "not SECURITY_DISABLED")
}

func TestTheDiffShowsWhatChangesInASchema(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	proto := func(fields string) string {
		return `{format: protobuf, schema: 'syntax = "proto3"; message P { ` + fields + ` }'}`
	}
	s.apply("schemas: {a: {schema: "+avro(fieldA+","+fieldB)+"}, p: "+proto("string a = 1;")+"}", "")
	s.apply("schemas: {p: "+proto("string a = 1; int32 b = 2;")+"}", "", "+ message P, int32 b: 2\n", "not string a")
	s.apply("schemas: {a: {schema: "+avro(fieldB+","+fieldA)+"}}", "--dry-run", "the order, the layout or")
	s.apply("schemas: {a: {compatibility: NONE, schema: "+avro(fieldA)+"}}", "--dry-run",
		`- schema.fields.b.type: "int"`, "not !")
	s.apply("schemas: {a: {compatibility: NONE, schema: "+avro(fieldA+", {name: b, type: string}")+"}}", "",
		`~ schema.fields.b.type: "int" -> "string"`, "not fields.a",
		"! the schema does not fit the current compatibility level")

	client := testkit.Must(schemacli.OpenAt(t.Context(), s.registry, s.Addr(1)))
	defer client.Close()
	testkit.NoErr(t, client.Set(t.Context(), schemaclient.Mode, "a", "READONLY"))
	s.refuses("schemas: {a: {compatibility: FULL, schema: "+avro(fieldB)+"}}", "", "1 error", "mode READONLY")
}

func avro(fields string) string { return "{type: record, name: A, fields: [" + fields + "]}" }

const fieldA, fieldB = "{name: a, type: int}", "{name: b, type: int}"

func TestAMistakeChangesNothing(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	s.apply("topics: {old: {partitions: 2}}\nschemas: {a: &a {schema: "+avro(fieldA)+"}, b: *a, c: *a}", "")
	before := s.export("")
	s.refuses(`topics:
  new: {}
  old: {partitions: 1}
  lag: {settings: {min.compaction.lag.ms: 2, max.compaction.lag.ms: 1}}
schemas:
  a: {schema: `+avro(fieldA+","+fieldB)+`}
  b: {references: {M: m}, schema: `+avro(fieldA+", {name: m, type: M}")+`}
  c: {compatibility: FORWARD, schema: `+avro("")+`}
  d: {references: {M: absent}, schema: '["M"]'}
  m: {schema: {type: enum, name: M, symbols: [X]}}
quotas:
  - {user: a, produce: 1MB}
  - {ip: db, connections: 5}
`, "", "7 errors", ":3: topic old has 2 partitions", ":4: create topic lag", ":6: subject a does not accept",
		":7: subject b does not accept", ":8: subject c does not accept the schema at compatibility level FORWARD",
		":9: subject d: the reference M", ":13: quota")
	if after := s.export(""); after != before {
		t.Errorf("the cluster has changed:\n%s", after)
	}
	// The level of the file counts, and an old schema does not become the latest one again.
	s.apply("schemas: {a: {compatibility: NONE, schema: "+avro(fieldB)+"}}", "", "after version: 1", "made 2 changes")
	s.apply("schemas: {a: {schema: "+avro(fieldA)+"}}", "", "version 2 stays the latest", "nothing to change")
	s.apply("schemas: {a: {versions: [{schema: "+avro("")+"}, {schema: "+avro(fieldB)+"}]}}", "", "nothing to change")
}

func TestOnlyPruneRemoves(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	s.apply(`topics: {a: {settings: {retention.ms: -1}}, b: {}}
groups: {g: {settings: {share.delivery.count.limit: 3}}}
schemas: {s: {schema: '"int"'}}
quotas: [{user: u, produce: 1MB}]`, "")
	const small = "topics: {a: {}}\n"
	s.apply(small, "", "nothing to change", "--prune=topics: b", "--prune=settings: retention.ms of topic a")
	s.refuses(small, "--prune", "is not cut off")
	s.apply(small+"...\n", "--prune --dry-run", "- topic b", "- retention.ms: -1\n    ! records that are older than 7d")
	s.apply(small+"...\n", "--prune=topics", "- topic b", "made 1 change", "not _schemas")
	s.want(s.export(""), "retention.ms: -1", "not   b:", "  g:", "  s:", "user: u")
	s.apply("groups: {}\nquotas: []\nschemas: {}\n...\n", "--prune", "- quota user u", "made 2 changes")
	s.want(s.export(""), "retention.ms: -1", "groups: {}", "  s:", "quotas: []")

	// Each topic has 30 days or more before and afterwards, so it must never have the default of 7 days or of an hour.
	s.apply("settings: {log.retention.ms: 30d}\n"+small+"...\n", "--prune", "30d\n~ topic a", "older than 30d")
	s.apply("settings: {log.retention.ms: 1h}\ntopics: {a: {settings: {retention.ms: 30d}}}", "", "30d\n~ the cluster",
		"! in topics without a setting of their own, records that are older than 1h")
}

func TestAFailureNamesWhatWasDone(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	const text = "topics: {a: {}, b: {}}\nquotas: [{user: u, produce: 1MB}]"
	to := &target{cluster: operate.New(s.Client(), nil)}
	p := testkit.Must(newPlan(t.Context(), testkit.Must(parseText(text)), to))
	s.apply("topics: {b: {}}", "")
	var out strings.Builder
	fmt.Fprintln(&out, p.run(t.Context()))
	writeStates(&out, p.changes())
	s.want(out.String(), "only 1 of 3 changes are done", "\ndone      + topic a\nfailed    + topic b: ",
		"\nnot done  + quota user u\n")
	s.apply(text, "--json", `"state": "done"`, `"kind": "quota"`, `not "kind": "topic"`)

	silent := single(&change{}, func(context.Context, bool) error { return context.DeadlineExceeded })
	if silent.carryOut(t.Context()) == nil || silent.changes[0].State != stateUnknown {
		t.Errorf("a request without an answer is %q", silent.changes[0].State)
	}
}

func TestExportAndApplyGiveTheSameExport(t *testing.T) {
	t.Parallel()
	from, to := startSite(t, 1, nil), startSite(t, 1, nil)
	from.apply(`settings: {log.cleanup.policy: [compact, delete]}
topics:
  no: {settings: {retention.ms: 1500, cleanup.policy: "", min.insync.replicas: 2}}
  007: {partitions: 2}
  1e3: {}
  null: {}
groups: {"a: b": {settings: {share.auto.offset.reset: "by_duration:PT1H"}}}
compatibility: FULL
quotas: [{client_id: "*", user: true, processor: 12.5}, {ip: "::ffff:10.0.0.1", connections: 5}]
schemas:
  a: {compatibility: NONE, versions: [{schema: `+avro(fieldA)+`}, {schema: `+avro(fieldB)+`}]}
  0: {references: {A: "a:1"}, schema: '["A"]'}
  ":.shop:j": {format: json, schema: {type: string}}
  p: {format: protobuf, schema: 'syntax = "proto3"; message P { string a = 1; }'}
`, "")
	from.apply("schemas: {a: {compatibility: BACKWARD}}", "")
	exported := from.export("")
	from.want(exported, "'no':", "'007':", "'1e3':", "'null':", "user: 'true'", "min.insync.replicas: 2", "A: a:1",
		"schema: |", "not replicas: 1")
	from.apply(exported, "--prune", "nothing to change")
	to.apply(exported, "", "! the versions do not fit compatibility level BACKWARD")
	if again := to.export(""); again != exported {
		t.Errorf("first:\n%s\nsecond:\n%s", exported, again)
	}
}

func TestALargerClusterMustFit(t *testing.T) {
	t.Parallel()
	s := startSite(t, 2, nil)
	const text = "topics:\n  a: {replicas: 3}\n  b: {settings: {remote.storage.enable: true}}\n"
	s.refuses(text, "", ":2: create topic a", ":3: create topic b", "needs an object store")
	s.want(s.load(text), "the cluster has 2 nodes", "2 changes\n<nil>")
	s.env.Eventually(time.Minute, "each node knows the topic", func() error {
		if out, _ := s.run("topics: {a: {replicas: 1}}", "apply -f - --dry-run"); !strings.Contains(out,
			"topic alter a") {
			return errors.New(out)
		}
		return nil
	})
}

// as returns the site of a user whose password is its name.
func (s *site) as(user string) *site {
	other := *s
	other.client = filepath.Join(s.t.TempDir(), "client")
	testkit.NoErr(s.t, os.WriteFile(other.client, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\n"+
		"sasl.mechanism=SCRAM-SHA-256\nsasl.username=%s\nsasl.password=%[1]s\n", user), 0o600))
	return &other
}

func TestRights(t *testing.T) {
	t.Parallel()
	first, dir := filepath.Join(t.TempDir(), "first"), t.TempDir()
	testkit.NoErr(t, os.WriteFile(first, []byte("admin:admin\n"), 0o600))
	admin := startSite(t, 1, map[string]string{
		"kafka.security": "sasl_plaintext", "auth.first_user": first, "kafka.mechanisms": "SCRAM-SHA-256",
		"node.data_dir": dir,
	}).as("admin")
	client := admin.Client(testkit.Must(clientconfig.Read(admin.client)).Options()...)
	admin.env.Eventually(time.Minute, "the first user", func() error { return client.Ping(t.Context()) })
	cluster, ci := operate.New(client, nil), admin.as("ci")
	local := testkit.Must((&connect.Bootstrap{Local: dir}).Client(t.Context()))
	defer local.Close()
	testkit.NoErr(t, operate.New(local, nil).CreateUser(t.Context(), "ci", "ci", 4096, false))
	const rights = "acls:\n- {user: ci, allow: [Alter, DescribeConfigs], cluster: true}\n" +
		"- {user: ci, allow: All, topic: ci-, prefix: true}\n"
	ci.refuses(rights, "", "only superusers")
	admin.apply(rights+"topics: {secret: {}}", "", "made 4 changes")
	admin.want(fmt.Sprint(testkit.Must(cluster.Settings(t.Context()))), "not "+operate.ACLMode)
	testkit.NoErr(t, cluster.AlterSetting(t.Context(), kadm.SetConfig, operate.ACLMode, "on"))

	ci.refuses("topics:\n  ci-a: {}\n  other: {}\nquotas: [{user: u, produce: 1}]\n", "", "2 errors",
		":3: create topic other: this needs the operation Create",
		":4: quota: this needs the operation AlterConfigs on")
	admin.apply("acls:\n- user: [ci, biling, '*']\n  allow: Read\n  topic: a, b\nquotas: [{user: shp, produce: 1}]",
		"--dry-run", "! no topic can have this name", "certificate or a token: biling, shp\n")
	ci.refuses("acls: []\n...\n", "--prune", "User:ci would lose the operation Alter")
	ci.refuses(rights+`- {user: "*", deny: All, cluster: true}`, "", "User:ci would lose")
	const all = "- {user: ci, allow: DescribeConfigs, topic: '*'}\n- {user: ci, allow: Describe, topic: '*'}\n"
	for _, more := range []string{"", all + "- {user: ci, deny: Describe, topic: sec, prefix: true}\n"} {
		ci.apply(rights+more, "")
		out, _ := ci.run("", "export --only topics")
		ci.want(out, "cannot export the topics: this needs the operation Describe on all topics", "not partitions")
	}
	ci.apply(rights+all+"...\n", "--prune", "- acl Deny User:ci", "made 1 change")
	ci.want(ci.export("--only topics"), "secret:")

	exported := admin.export("--only acls")
	admin.apply("acls: []\n...\n", "--prune", "made 5 changes")
	admin.apply(exported, "", "made 5 changes")
	if again := admin.export("--only acls"); again != exported {
		t.Errorf("first:\n%s\nsecond:\n%s", exported, again)
	}
	admin.apply("acls: [{user: ci, allow: Describe, cluster: true}]\n...\n", "--prune")
	ci.refuses(rights, "", "this needs the operation Alter on the cluster")
	ci.refuses("quotas: []", "", "quotas: this needs the operation DescribeConfigs on the cluster")
	_, err := ci.run("", "export --only topics")
	ci.want(fmt.Sprint(err, hint.Of(err)), "this needs the operation DescribeConfigs on the cluster", "not --only")
	ci.refuses("schemas: {a: {schema: '\"int\"'}}", "", ":1: subject a: this registry requires authentication")
}

func TestRequestsHaveLimits(t *testing.T) {
	var b batch[int]
	for i := range 1003 {
		b.add(&change{}, i, map[int]int{1000: 5000, 1001: 2000}[i])
	}
	var sizes []int
	for _, s := range b.steps(nil) {
		sizes = append(sizes, len(s.changes))
	}
	if !slices.Equal(sizes, []int{500, 500, 1, 2}) {
		t.Error(sizes)
	}
}
