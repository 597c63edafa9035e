//go:build long

package secure

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// savedMetadata has the files that TestImportFromKafka writes with CHRONIK_TEST_UPDATE=1.
const savedMetadata = "testdata/kraft"

// loginFile returns the settings of a client that logs in with SCRAM-SHA-256 or SCRAM-SHA-512.
func loginFile(t *testing.T, c *harness.Cluster, user string, bits int, password string) string {
	t.Helper()
	text := string(testkit.Must(os.ReadFile(c.ClientFile())))
	text = regexp.MustCompile(`username=".*" password=".*"`).
		ReplaceAllLiteralString(text, fmt.Sprintf("username=%q password=%q", user, password))
	return save(t, "login.properties", strings.Replace(text, "SCRAM-SHA-512", fmt.Sprint("SCRAM-SHA-", bits), 1))
}

func logsIn(t *testing.T, c *harness.Cluster, user string, bits int, password string) {
	t.Helper()
	must(t, c, loginFile(t, c, user, bits, password), "", "topic", "list")
}

func staysOut(t *testing.T, c *harness.Cluster, user string, bits int, password string) {
	t.Helper()
	refused(t, c, "authentication failed", loginFile(t, c, user, bits, password), "", "topic", "list")
}

// imports runs 'user import', whose output must end with want.
func imports(t *testing.T, c *harness.Cluster, want string, args ...string) {
	t.Helper()
	out := must(t, c, c.ClientFile(), "", append([]string{"user", "import"}, args...)...)
	if !strings.HasSuffix(out, want+"\n") {
		t.Errorf("import %v: want %s:\n%s", args, want, out)
	}
}

// checkLogins checks the users that Kafka has at the end of TestImportFromKafka.
func checkLogins(t *testing.T, c *harness.Cluster) {
	t.Helper()
	logsIn(t, c, "first", 512, "formatted")
	logsIn(t, c, "billing", 256, "größer")
	logsIn(t, c, "billing", 512, "newer")
	staysOut(t, c, "billing", 512, "older")
	staysOut(t, c, "gone", 256, "formatted")
	staysOut(t, c, "shop", 256, "shop")
}

// TestImport imports the metadata that Kafka has written.
func TestImport(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	admin := c.ClientFile()
	must(t, c, admin, "of here\n", "user", "create", "first", "--password-file", "-")
	imports(t, c, "nothing is changed: 61 created, 0 overwritten, 1 skipped", savedMetadata, "--dry-run")
	imports(t, c, "\n1 created, 0 overwritten, 1 skipped", savedMetadata, "--user", "first", "--user", "billing")
	logsIn(t, c, "first", 256, "of here")
	imports(t, c, "\n59 created, 2 overwritten, 0 skipped", savedMetadata, "--overwrite", "--exclude", "app0")
	checkLogins(t, c)
	staysOut(t, c, "first", 256, "of here")
	must(t, c, admin, "", "user", "delete", "first", "--yes") // it has only one mechanism
	staysOut(t, c, "first", 512, "formatted")
	if !strings.Contains(c.Logs(), "imported the password of user billing") {
		t.Error("the audit log has no import")
	}
	refused(t, c, `no SCRAM user "shop"`, admin, "", "user", "import", savedMetadata, "--user", "shop")
	refused(t, c, "no snapshot of Kafka's metadata", admin, "", "user", "import", admin)
	must(t, c, admin, "", "acl", "add", "--user", "billing", "--operation", "Describe", "--operation",
		"DescribeConfigs", "--cluster")
	refused(t, c, "2 users cannot be imported", loginFile(t, c, "billing", 512, "newer"), "", "user", "import",
		savedMetadata)
}

// TestImportFromKafka imports the users of a running Kafka: before its first snapshot, and with changes after it.
func TestImportFromKafka(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_KAFKA") == "" {
		t.Skip("needs java and mvn: make compat WHAT=kafka")
	}
	for _, version := range []apache.Version{apache.V3, apache.V4} {
		t.Run(string(version), func(t *testing.T) { importFromKafka(t, version) })
	}
}

func importFromKafka(t *testing.T, version apache.Version) {
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	k := apache.Start(t, apache.Options{
		Version: version, Nodes: 1,
		Settings: map[string]string{
			"metadata.log.max.record.bytes.between.snapshots": "10000", "metadata.max.idle.interval.ms": "0",
		},
		FormatFlags: []string{
			"--add-scram", "SCRAM-SHA-512=[name=first,password=formatted]",
			"--add-scram", "SCRAM-SHA-256=[name=gone,password=formatted]",
		},
	})
	alter := func(remove []kadm.DeleteSCRAM, set ...kadm.UpsertSCRAM) {
		t.Helper()
		answers, err := kadm.NewClient(k.Client()).AlterUserSCRAMs(t.Context(), remove, set)
		testkit.NoErr(t, errors.Join(err, answers.Error()))
	}
	user := func(name string, m kadm.ScramMechanism, password string) kadm.UpsertSCRAM {
		return kadm.UpsertSCRAM{User: name, Mechanism: m, Password: password, Iterations: 8192}
	}
	dir := filepath.Join(k.Dir(1), "__cluster_metadata-0")
	snapshots := func() []string {
		return testkit.Must(filepath.Glob(filepath.Join(dir, "*[1-9]*-*.checkpoint")))
	}
	alter([]kadm.DeleteSCRAM{{User: "gone", Mechanism: kadm.ScramSha256}}, user("billing", kadm.ScramSha512, "older"))
	alter(nil, user("billing", kadm.ScramSha256, "größer"), user("shop", kadm.ScramSha256, "shop"))
	if len(snapshots()) > 0 {
		t.Fatal("Kafka has a snapshot already")
	}
	imports(t, c, "\n3 created, 0 overwritten, 0 skipped", k.Dir(1))
	logsIn(t, c, "billing", 512, "older")
	must(t, c, c.ClientFile(), "", "user", "delete", "shop", "--yes")

	var many []kadm.UpsertSCRAM
	for i := range 60 {
		many = append(many, user(fmt.Sprint("app", i), kadm.ScramSha512, "app"))
	}
	alter(nil, many...)
	c.Eventually(time.Minute, "Kafka has a snapshot", func() error {
		if len(snapshots()) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
	alter([]kadm.DeleteSCRAM{{User: "shop", Mechanism: kadm.ScramSha256}}, user("billing", kadm.ScramSha512, "newer"))
	imports(t, c, "61 created, 0 overwritten, 2 skipped", snapshots()[0], "--dry-run") // it still has shop
	imports(t, c, "\n60 created, 2 overwritten, 0 skipped", dir, "--overwrite")
	checkLogins(t, c)

	formatted := testkit.Must(filepath.Glob(filepath.Join(k.Dir(1), "bootstrap.checkpoint")))
	formatted = append(formatted, filepath.Join(dir, "00000000000000000000-0000000000.checkpoint"))
	imports(t, c, "1 created, 0 overwritten, 1 skipped", formatted[0], "--dry-run")
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" && version == apache.Newest {
		testkit.NoErr(t, errors.Join(os.RemoveAll(savedMetadata), os.MkdirAll(savedMetadata, 0o755)))
		for _, name := range append(snapshots(), filepath.Join(dir, "00000000000000000000.log")) {
			data := testkit.Must(os.ReadFile(name))
			testkit.NoErr(t, os.WriteFile(filepath.Join(savedMetadata, filepath.Base(name)), data, 0o644))
		}
	}
}
