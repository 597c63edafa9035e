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
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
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

	transcript *testkit.Transcript
}

func startSite(t *testing.T, nodes int, settings map[string]string) *site {
	s := &site{t: t, env: inproc.Real(t, testnode.Start), transcript: &testkit.Transcript{}}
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

// want checks the data in a text. It must have the parts, and lack those that begin with "not ".
func (s *site) want(got string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if absent, ok := strings.CutPrefix(part, "not "); strings.Contains(got, absent) == ok {
			s.t.Fatalf("want %q in\n%s", part, got)
		}
	}
}

// golden compares an output with the golden file. Its section is named after the command and its input.
func (s *site) golden(line, in, out string) {
	s.t.Helper()
	s.transcript.Golden(s.t, line+" <<< "+in, out, testkit.MaskPorts, testkit.MaskTimes,
		testkit.MaskPattern(`(read the metadata): .*`, "$1: <cause>"))
}

// apply applies a file, which must succeed.
func (s *site) apply(file, flags string) string {
	s.t.Helper()
	out, err := s.run(file, "apply -f - "+flags)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// says applies a file, and compares the output with the golden file.
func (s *site) says(file, flags string) {
	s.t.Helper()
	s.golden("apply "+flags, file, s.apply(file, flags))
}

// refuses is says for a file that must be refused.
func (s *site) refuses(file, flags string) {
	s.t.Helper()
	s.fails(file, "apply -f - "+flags)
}

// fails runs a command that must fail, and compares the output and the hint with the golden file.
func (s *site) fails(in, line string) {
	s.t.Helper()
	out, err := s.run(in, line)
	if err == nil {
		s.t.Fatalf("%s succeeds:\n%s", line, out)
	}
	s.golden(line, in, out+hint.Of(err))
}

func (s *site) export(flags string) string {
	s.t.Helper()
	out, err := s.run("", "export "+flags)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// load applies a file as 'chronik dev --apply' does. Its log and its error are in the golden file.
func (s *site) load(text string, succeeds bool) {
	s.t.Helper()
	var log strings.Builder
	err := testkit.Must(parseText(text)).Load(s.t.Context(), s.Addr(1), s.registry, &log)
	if (err == nil) != succeeds {
		s.t.Fatalf("%s: %v\n%s", text, err, &log)
	}
	if err != nil {
		fmt.Fprintln(&log, err)
	}
	s.golden("load", text, log.String())
}

func TestOneFileServesALaptop(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	empty := s.export("")
	out, err := s.run("", "apply --check -f "+examplePath)
	s.golden("apply --check", examplePath, out)
	if exit, ok := errors.AsType[*ui.ExitError](err); !ok || exit.Code != codeDiffers || s.export("") != empty {
		t.Fatalf("--check: %v\n%s", err, s.export(""))
	}
	s.load(example(), true)
	s.load(example(), true)
	s.golden("apply --check --prune", examplePath, testkit.Must(s.run("", "apply --check --prune -f "+examplePath)))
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

	s.load("topics:\n  payments:\n    records: [{value: {sum: 1}}]\n", false)
	s.load("topics: {n: {records: [{key: a, value: b}]}}\nschemas: {n-key: {file: money.avsc}}", false)
	s.load(`topics: {m: {records: [{key: 42, value: {cents: 7}}]}}
schemas: {m-key: {schema: {type: string}, format: avro}, m-value: {file: money.avsc}}`, true)
	record := s.Client(kgo.ConsumeTopics("m")).PollFetches(t.Context()).Records()[0]
	if got := fmt.Sprintf("%x %x", record.Key, record.Value); got != "0000000003043432 00000000010e" {
		t.Errorf("the record with schemas has the key and the value %s", got)
	}
	s.load("topics: {n: {settings: {cleanup.policy: compact}, records: [{value: a}]}}", false)
	s.load("topics: {n: {records: [{value: a, partition: 1}]}}", false)
	s.load("topics: {payments: {plain_records: true, records: [{value: a}]}}", true)
	s.load(`{schemas: {open-value: {format: json, schema: '{"properties":{"a":{}}}'}}, `+
		"topics: {open: {records: [{value: {b: 1}}]}}}", true)
	const old = "records: [{value: a, timestamp: 2024-01-01T00:00:00Z}]}}"
	s.load("topics: {n: {"+old, false)
	s.load("topics: {n: {settings: {retention.ms: -1}, "+old, true)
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
	s.want(atTerminal("topics: {}\n...", ""), "--yes", "old:", "not <nil>")
	s.want(atTerminal("topics: {}\n...", "--yes"), "<nil>", "not old:")
}

func TestTheRegistryMustBeThatOfTheCluster(t *testing.T) {
	a, b := startSite(t, 1, nil), startSite(t, 1, nil)
	const text = "topics: {t: {}}\nschemas: {s: {schema: '\"int\"'}}"
	t.Setenv("CHRONIK_REGISTRY", a.registry)
	a.registry = ""
	a.says(text, "")
	nameless := httptest.NewServer(http.NotFoundHandler())
	defer nameless.Close()
	a.transcript.Mask(a.Addr(1), "<cluster>")
	for _, other := range []string{b.registry, nameless.URL} {
		a.transcript.Mask(other, "<registry>")
		t.Setenv("CHRONIK_REGISTRY", other)
		for _, line := range []string{"apply -f -", "export"} {
			a.fails(text, line)
		}
	}
	a.registry = b.registry
	a.says(text, "")
}

func TestFull_AMinorityPassesNoCheck(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := startSite(t, 3, nil)
	const text = "topics: {a: {}}"
	s.apply(text, "")
	s.Stop(3)
	s.says(text, "--check")
	s.Stop(2)
	for _, line := range []string{"apply -f - --check", "export --only topics"} {
		s.fails(text, line)
	}
	// The majority can also be lost while a command runs.
	_, _, err := presentACLs(t.Context(), operate.New(s.Client(), nil))
	if err == nil || errors.Is(err, kerr.SecurityDisabled) {
		t.Errorf("the ACLs without a majority: %v", err)
	}
	s.want(fmt.Sprint(err), "users", "not SECURITY_DISABLED")
}

func TestTheDiffShowsWhatChangesInASchema(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	proto := func(fields string) string {
		return `{format: protobuf, schema: 'syntax = "proto3"; message P { ` + fields + ` }'}`
	}
	s.apply("schemas: {a: {schema: "+avro(fieldA+","+fieldB)+"}, p: "+proto("string a = 1;")+"}", "")
	s.says("schemas: {p: "+proto("string a = 1; int32 b = 2;")+"}", "")
	s.says("schemas: {a: {schema: "+avro(fieldB+","+fieldA)+"}}", "--dry-run")
	s.says("schemas: {a: {compatibility: NONE, schema: "+avro(fieldA)+"}}", "--dry-run")
	s.says("schemas: {a: {compatibility: NONE, schema: "+avro(fieldA+", {name: b, type: string}")+"}}", "")

	client := testkit.Must(schemacli.OpenAt(t.Context(), s.registry, s.Addr(1)))
	defer client.Close()
	testkit.NoErr(t, client.Set(t.Context(), schemaclient.Mode, "a", "READONLY"))
	s.refuses("schemas: {a: {compatibility: FULL, schema: "+avro(fieldB)+"}}", "")
}

func avro(fields string) string { return "{type: record, name: A, fields: [" + fields + "]}" }

const fieldA, fieldB = "{name: a, type: int}", "{name: b, type: int}"

func TestAnErrorChangesNothing(t *testing.T) {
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
`, "")
	if after := s.export(""); after != before {
		t.Errorf("the cluster has changed:\n%s", after)
	}
	// The level of the file counts, and an old schema does not become the latest one again.
	s.says("schemas: {a: {compatibility: NONE, schema: "+avro(fieldB)+"}}", "")
	s.says("schemas: {a: {schema: "+avro(fieldA)+"}}", "")
	s.says("schemas: {a: {versions: [{schema: "+avro("")+"}, {schema: "+avro(fieldB)+"}]}}", "")
}

func TestOnlyPruneRemoves(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	s.apply(`topics: {a: {settings: {retention.ms: -1}}, b: {}}
groups: {g: {settings: {share.delivery.count.limit: 3}}}
schemas: {s: {schema: '"int"'}}
quotas: [{user: u, produce: 1MB}]`, "")
	const small = "topics: {a: {}}\n"
	s.says(small, "")
	s.refuses(small, "--prune")
	s.says(small+"...\n", "--prune --dry-run")
	s.says(small+"...\n", "--prune=topics")
	s.want(s.export(""), "retention.ms: -1", "not   b:", "  g:", "  s:", "user: u")
	s.says("groups: {}\nquotas: []\nschemas: {}\n...\n", "--prune")
	s.want(s.export(""), "retention.ms: -1", "groups: {}", "  s:", "quotas: []")

	// Each topic has 30 days or more before and afterwards, so it must never have the default of 7 days or of an hour.
	s.says("settings: {log.retention.ms: 30d}\n"+small+"...\n", "--prune")
	s.says("settings: {log.retention.ms: 1h}\ntopics: {a: {settings: {retention.ms: 30d}}}", "")
}

func TestAFailureNamesWhatWasDone(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	const text = "topics: {a: {}, b: {}}\nquotas: [{user: u, produce: 1MB}]"
	to := &target{cluster: operate.New(s.Client(), nil)}
	p := testkit.Must(newPlan(t.Context(), testkit.Must(parseText(text)), to))
	s.apply("topics: {b: {}}", "")
	var out strings.Builder
	fmt.Fprintln(&out, p.run(t.Context(), &out))
	writeStates(&out, p.changes())
	s.golden("run", text, out.String())
	s.want(s.apply(text, "--json"), `"state": "done"`, `"kind": "quota"`, `not "kind": "topic"`)

	silent := single(&change{}, func(context.Context, bool) error { return context.DeadlineExceeded })
	if silent.carryOut(t.Context(), nil) == nil || silent.changes[0].State != stateUnknown {
		t.Errorf("a request without an answer is %q", silent.changes[0].State)
	}
}

func TestExportAndApplyGiveTheSameExport(t *testing.T) {
	t.Parallel()
	from, to := startSite(t, 1, nil), startSite(t, 1, nil)
	from.apply(`settings: {log.cleanup.policy: [compact, delete]}
topics:
  no: {settings: {retention.ms: 15001, cleanup.policy: "", min.insync.replicas: 2}}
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
	from.says(exported, "--prune")
	to.says(exported, "")
	if again := to.export(""); again != exported {
		t.Errorf("first:\n%s\nsecond:\n%s", exported, again)
	}
}

func TestALargerClusterMustFit(t *testing.T) {
	t.Parallel()
	s := startSite(t, 2, nil)
	const text = "topics:\n  a: {replicas: 3}\n  b: {settings: {remote.storage.enable: true}}\n"
	s.refuses(text, "")
	s.load(text, true)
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
		"node.data_dir": dir, "raft.tls": "off", "admin.security": "open",
	}).as("admin")
	client := admin.Client(testkit.Must(clientconfig.Read(admin.client)).Options()...)
	admin.env.Eventually(time.Minute, "the first user", func() error { return client.Ping(t.Context()) })
	cluster, ci := operate.New(client, nil), admin.as("ci")
	local := testkit.Must((&connect.Bootstrap{Local: dir}).Client(t.Context()))
	defer local.Close()
	testkit.NoErr(t, operate.New(local, nil).CreateUser(t.Context(), "ci", "ci", 4096, false))
	testkit.NoErr(t, cluster.AlterSetting(t.Context(), kadm.SetConfig, operate.ACLMode, "off"))
	const rights = "acls:\n- {user: ci, allow: [Alter, DescribeConfigs], cluster: true}\n" +
		"- {user: ci, allow: All, topic: ci-, prefix: true}\n"
	ci.refuses(rights, "")
	admin.says(rights+"topics: {secret: {}}", "")
	admin.want(fmt.Sprint(testkit.Must(cluster.Settings(t.Context()))), "not "+operate.ACLMode)
	testkit.NoErr(t, cluster.AlterSetting(t.Context(), kadm.SetConfig, operate.ACLMode, "on"))

	ci.refuses("topics:\n  ci-a: {}\n  other: {}\nquotas: [{user: u, produce: 1}]\n", "")
	admin.says("acls:\n- user: [ci, biling, '*']\n  allow: Read\n  topic: a, b\nquotas: [{user: shp, produce: 1}]",
		"--dry-run")
	ci.refuses("acls: []\n...\n", "--prune")
	ci.refuses(rights+`- {user: "*", deny: All, cluster: true}`, "")
	const all = "- {user: ci, allow: DescribeConfigs, topic: '*'}\n- {user: ci, allow: Describe, topic: '*'}\n"
	for _, more := range []string{"", all + "- {user: ci, deny: Describe, topic: sec, prefix: true}\n"} {
		ci.apply(rights+more, "")
		ci.fails("", "export --only topics")
	}
	ci.says(rights+all+"...\n", "--prune")
	ci.want(ci.export("--only topics"), "secret:")

	admin.apply("acls: [{user: ci, allow: All, group: workers}]", "")
	ci.refuses("groups: {workers: {settings: {errors.deadletterqueue.topic.name: dlq.other}}}", "")

	exported := admin.export("--only acls")
	admin.says("acls: []\n...\n", "--prune")
	admin.says(exported, "")
	if again := admin.export("--only acls"); again != exported {
		t.Errorf("first:\n%s\nsecond:\n%s", exported, again)
	}
	admin.apply("acls: [{user: ci, allow: Describe, cluster: true}]\n...\n", "--prune")
	ci.refuses(rights, "")
	ci.refuses("quotas: []", "")
	ci.fails("", "export --only topics")
	ci.refuses("schemas: {a: {schema: '\"int\"'}}", "")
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

func TestApplyWaitsForAQuota(t *testing.T) {
	t.Parallel()
	s := startSite(t, 1, nil)
	s.apply("quotas: [{user: '*', partitions: 1}]", "")

	// One request has all topics, and the first one takes more than the burst of ten seconds.
	const file = "topics: {a: {partitions: 12}, b: {}, c: {}}"
	s.says(file, "")
	s.want(s.apply(file, "--json"), `not "kind": "topic"`)
}

func TestTheWaitForAQuotaEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for other, want := range map[error]time.Duration{nil: quotaPatience, kerr.PolicyViolation: 0} {
			s := step{[]*change{{Name: "a"}, {Name: "b"}}, func(context.Context, bool) (operate.Refusals, error) {
				return operate.Refusals{"a": kerr.ThrottlingQuotaExceeded, "b": other}, nil
			}}
			began := time.Now()
			err := s.carryOut(t.Context(), func() {})
			if took := time.Since(began); err == nil || took.Truncate(time.Minute) != want {
				t.Errorf("beside %v: %v after %v", other, err, took)
			}
		}
	})
}
