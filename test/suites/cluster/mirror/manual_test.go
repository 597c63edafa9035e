//go:build long

package mirror

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// TestManual runs docs/migrate/from-kafka.md word for word, against Kafka with authentication and ACLs.
func TestManual(t *testing.T) {
	needKafka(t)
	t.Parallel()
	tools := apache.ToolsClassPath(t)
	m := newManual(t, "migrate/from-kafka.md", "reference/mirrors.md")
	k := startKafka(t, apache.Options{Nodes: 1, Users: map[string]string{"mirror": "secret", "billing": "old"}})
	fillSource(k)
	clients := t.TempDir()
	c := startChronik(t, harness.Options{Secure: true, Set: []string{"mirror.clients=" + clients}})
	old := &mirror{c, "old"}
	m.replace = strings.NewReplacer("kafka1:9092", k.bootstrap(), "/etc/chronik/mirrors", clients)
	m.env = []string{"CHRONIK_CLIENT=" + c.ClientFile()}
	m.program("kafka-acls.sh", "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '"+tools+
		"' org.apache.kafka.tools.AclCommand")
	m.write("kafka-admin.properties", clientFile(apache.Admin, apache.AdminPassword))

	m.next("1. Give the mirror credentials")
	if mode := testkit.Must(os.Stat(filepath.Join(clients, "old.properties"))).Mode().Perm(); mode != 0o600 {
		t.Errorf("the file with the password has the mode %v", mode)
	}
	m.grantAsPrinted(old, k)
	m.next("1. Give the mirror credentials")
	old.awaitPlan(k, "chronik quota set")
	if plan := m.next("2. Review the plan", "would copy 2 topics"); strings.Contains(plan, "warning") {
		t.Error("the ACLs of the manual are not enough")
	}
	m.next("3. Create users and ACLs")
	m.run("chronik quota list", "billing")
	m.next("4. Copy and verify", "created mirror old")
	old.await(api.MirrorStateMirroring)
	m.next("4. Copy and verify", "no difference in 5 records")
	m.next("4. Copy and verify", "ready")
	if out := m.next("5. Move the consumers"); !strings.HasPrefix(out, "paid-3\npaid-4\n") {
		t.Error("the group has not gone on at its offset")
	}
	m.run("! chronik consume salaries --from-beginning --exit-at-end --client billing.properties", "salaries")
	m.run("chronik mirror check old --step copy,consumers,forward,close-source,way-back", `"billing" works here`,
		"has written to the source")
	const right = " --user billing --operation Write --topic orders"
	m.run("chronik acl delete" + right)
	m.run("! chronik mirror check old orders", "User:billing has other permissions to Write here",
		"chronik acl create"+right)
	m.run("chronik acl create" + right)
	m.next("6. Move the producers")
	m.next("6. Move the producers", "promoted 1 topic: orders")
	m.run("chronik consume orders --group billing --exit-at-end --client billing.properties", "forwarded\npromoted\n")
	m.next("Roll back after the cutover", "rollback until", "reverted 1 topic: orders")
	there := k.read(kgo.ReadUncommitted(), "orders")[part{"orders", 0}]
	offsets, err := k.committed("billing")
	if len(there) != 7 || string(there[6].Value) != "promoted" || offsets[part{"orders", 0}] != 7 {
		t.Errorf("the source has %d records and the offsets %v, %v", len(there), offsets, err)
	}
	m.run("! echo refused | chronik produce orders --client billing.properties", "a reverted one")
	m.next("Roll back after the cutover", "copying again 1 topic")
	m.next("7. Clean up", "2 promoted", "deleted mirror old")
}

// fillSource creates the topics, the consumer group and the permissions that the manual expects.
func fillSource(k *kafka) {
	t := k.t
	t.Helper()
	for _, topic := range []string{"orders", "salaries", "tmp-1"} {
		k.create(topic, 1)
		testkit.NoErr(t, k.write(topic, "paid-", 5))
	}
	eventually(t, "committed the offset", func() error {
		offsets := kadm.Offsets{"orders": {0: {Topic: "orders", At: 3, LeaderEpoch: -1}}}
		return k.admin.CommitAllOffsets(t.Context(), "billing", offsets)
	})
	k.createACLs(
		allow("billing", kadm.OpRead, kadm.OpWrite).Topics("orders"),
		allow("billing", kadm.OpRead).Groups("bill").ResourcePatternType(kadm.ACLPatternPrefixed),
		allow("billing", kadm.OpWrite).TransactionalIDs("billing's own").AllowHosts("127.0.0.1"),
		allow("billing", kadm.OpIdempotentWrite).Clusters(),
		allow("*", kadm.OpAll).Topics("public-").ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Deny("User:billing").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDelete).
			Topics("*"),
		allow("mirror", kadm.OpDescribe).Topics("salaries"),
	)
	k.alterQuota("user", "billing", "producer_byte_rate", 5_000_000)
	k.alterQuota("client-id", "reports", "request_percentage", 50)
}

// grantAsPrinted runs the command that a plan prints for a topic that the mirror's user may not read.
func (m *manual) grantAsPrinted(old *mirror, k *kafka) {
	m.t.Helper()
	out, err := old.try("create", "--from", k.bootstrap(), "--dry-run")
	grant := regexp.MustCompile(`(?m)^kafka-acls.sh .*`).FindString(out)
	if err == nil || grant == "" {
		m.t.Fatalf("the plan of a user without rights: %v\n%s", err, out)
	}
	m.run(grant + " --command-config kafka-admin.properties")
	old.awaitPlan(k, "would copy 1 topic")
}

// awaitPlan waits until new permissions show in a plan. Kafka's brokers learn ACLs only after the answer.
func (m *mirror) awaitPlan(k *kafka, want string, flags ...string) {
	m.t.Helper()
	eventually(m.t, "the plan has "+want, func() error {
		out, err := m.try("create", append(flags, "--from", k.bootstrap(), "--dry-run")...)
		if err == nil && !strings.Contains(out, want) {
			return errors.New(out)
		}
		return err
	})
}

// TestManualOfSecondSite runs the commands for a second site word for word.
func TestManualOfSecondSite(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_KAFKA") == "" {
		t.Skip("runs with the rest of the manual: make compat WHAT=migrating")
	}
	t.Parallel()
	m := newManual(t, "migrate/disaster-recovery.md")
	east, west := startChronik(t, harness.Options{Nodes: 1}), startChronik(t, harness.Options{Nodes: 1})
	m.replace = strings.NewReplacer("east1:9092", east.bootstrap(), "west1:9092", west.bootstrap())
	east.create("orders", 1)
	testkit.NoErr(t, east.write("orders", "east-", 2))
	m.next("Set up the standby")
	(&mirror{west, "east"}).await(api.MirrorStateMirroring)
	m.run("chronik consume orders --from-beginning --max 2 --bootstrap west1:9092")
	east.Kill(1)
	testkit.Golden(t, "fail over", lastLines(m.next("Fail over"), 2))
	testkit.NoErr(t, west.write("orders", "west-", 1))
	east.revive(1)
	testkit.NoErr(t, east.write("orders", "late-", 1))
	var command string
	eventually(t, "the late record is noticed", func() error {
		out, err := west.CLI("mirror", "status", "east", "orders")
		if command = regexp.MustCompile(`chronik consume .*`).FindString(out); command == "" {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	m.run(command, "late-0\n")
	m.next("Fail back")
	testkit.Golden(t, "fail back", lastLines(m.next("Fail back"), 2))
	m.run("echo back | chronik produce orders --bootstrap east1:9092")
	m.run("chronik consume orders --from-beginning --exit-at-end --bootstrap east1:9092",
		"east-0\neast-1\nwest-0\nback\n")
}

// manual runs the commands of the manual in one directory.
type manual struct {
	t       *testing.T
	dir     string
	blocks  map[string][]string // by section
	replace *strings.Replacer   // of addresses and paths
	env     []string
}

var commandBlock = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$")

// newManual reads some pages of docs. The test fails unless it runs all of their blocks.
func newManual(t *testing.T, pages ...string) *manual {
	t.Helper()
	m := &manual{t: t, dir: t.TempDir(), blocks: map[string][]string{}}
	for _, name := range pages {
		page, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", name))
		testkit.NoErr(t, err)
		for text := range strings.SplitSeq(string(page), "\n## ") {
			section, _, _ := strings.Cut(text, "\n")
			for _, block := range commandBlock.FindAllStringSubmatch(text, -1) {
				m.blocks[section] = append(m.blocks[section], block[1])
			}
		}
	}
	t.Cleanup(func() {
		for section, left := range m.blocks {
			if len(left) > 0 && !t.Failed() && !t.Skipped() {
				t.Errorf("no test runs %d blocks of commands of %q", len(left), section)
			}
		}
	})
	m.program("chronik", harness.Binary(t))
	return m
}

func (m *manual) write(name, text string) {
	m.t.Helper()
	testkit.NoErr(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o700))
}

// program makes a command available under a name.
func (m *manual) program(name, command string) {
	m.t.Helper()
	m.write(name, "#!/bin/sh\nexec "+command+" \"$@\"\n")
}

// next runs the next block of a section.
func (m *manual) next(section string, want ...string) string {
	m.t.Helper()
	left := m.blocks[section]
	if len(left) == 0 {
		m.t.Fatalf("the manual has no further commands in a section %q", section)
	}
	m.blocks[section] = left[1:]
	return m.run(left[0], want...)
}

// run runs commands, whose output must contain the wanted texts.
func (m *manual) run(commands string, want ...string) string {
	m.t.Helper()
	cmd := exec.CommandContext(m.t.Context(), "sh", "-e", "-c", m.replace.Replace(commands))
	cmd.Dir = m.dir
	cmd.Env = append(append(os.Environ(), m.env...), "PATH="+m.dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	m.t.Logf("%s\n%s", commands, out)
	testkit.NoErr(m.t, err)
	for _, text := range want {
		if !strings.Contains(string(out), text) {
			m.t.Fatalf("the output lacks %q", text)
		}
	}
	return string(out)
}
