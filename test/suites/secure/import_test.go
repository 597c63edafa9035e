//go:build long

package secure

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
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
	refused(t, c, kerr.SaslAuthenticationFailed.Message, loginFile(t, c, user, bits, password), "", "topic", "list")
}

// imported has the numbers of users by the result of their import.
type imported struct{ created, overwritten, skipped int }

// imports runs 'user import', and checks its results.
func imports(t *testing.T, c *harness.Cluster, want imported, args ...string) {
	t.Helper()
	var report struct {
		Users  []operate.ImportedUser
		DryRun bool `json:"dry_run"`
	}
	c.MustJSON(&report, append([]string{"user", "import"}, args...)...)

	count := map[string]int{}
	for _, u := range report.Users {
		count[u.Result]++
	}
	got := imported{count[operate.UserCreated], count[operate.UserOverwritten], count[operate.UserSkipped]}
	if got != want || count[operate.UserFailed] > 0 || report.DryRun != slices.Contains(args, "--dry-run") {
		t.Errorf("import %v: want %+v: %+v", args, want, report)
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
	imports(t, c, imported{created: 61, skipped: 1}, savedMetadata, "--dry-run")
	imports(t, c, imported{created: 1, skipped: 1}, savedMetadata, "--user", "first", "--user", "billing")
	logsIn(t, c, "first", 256, "of here")
	imports(t, c, imported{created: 59, overwritten: 2}, savedMetadata, "--overwrite", "--exclude", "app0")
	checkLogins(t, c)
	staysOut(t, c, "first", 256, "of here")
	must(t, c, admin, "", "user", "delete", "first", "--yes") // it has only one mechanism
	staysOut(t, c, "first", 512, "formatted")
	if !strings.Contains(c.Logs(), "imported the password of user billing") {
		t.Error("the audit log has no import")
	}
	testkit.Golden(t, "an unknown user", failure(t, c, admin, "user", "import", savedMetadata, "--user", "shop"))
	testkit.Golden(t, "another file", failure(t, c, admin, "user", "import", admin))
	must(t, c, admin, "", "acl", "create", "--user", "billing", "--operation", "Describe", "--operation",
		"DescribeConfigs", "--cluster")
	billing := loginFile(t, c, "billing", 512, "newer")
	testkit.Golden(t, "no permission", failure(t, c, billing, "user", "import", savedMetadata), testkit.MaskTimes,
		testkit.MaskPattern(`(?m)^.*  skipped  .*\n`, ""))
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
	imports(t, c, imported{created: 3}, k.Dir(1))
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
	imports(t, c, imported{created: 61, skipped: 2}, snapshots()[0], "--dry-run") // it still has shop
	imports(t, c, imported{created: 60, overwritten: 2}, dir, "--overwrite")
	checkLogins(t, c)

	formatted := testkit.Must(filepath.Glob(filepath.Join(k.Dir(1), "bootstrap.checkpoint")))
	formatted = append(formatted, filepath.Join(dir, "00000000000000000000-0000000000.checkpoint"))
	imports(t, c, imported{created: 1, skipped: 1}, formatted[0], "--dry-run")
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" && version == apache.Newest {
		testkit.NoErr(t, errors.Join(os.RemoveAll(savedMetadata), os.MkdirAll(savedMetadata, 0o755)))
		for _, name := range append(snapshots(), filepath.Join(dir, "00000000000000000000.log")) {
			data := testkit.Must(os.ReadFile(name))
			testkit.NoErr(t, os.WriteFile(filepath.Join(savedMetadata, filepath.Base(name)), data, 0o644))
		}
	}
}
