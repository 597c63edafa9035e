package peers

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// refusalDifferences are the requests that Chronik refuses in another way than Kafka, by the beginning of the line.
var refusalDifferences = map[string]struct{ chronik, reason string }{
	"46 AlterPartitionAssignments 0": {
		"CLUSTER_AUTHORIZATION_FAILED", "the error of the whole response is not repeated for each partition",
	},
	"49 DescribeUserSCRAMCredentials 0": {
		"CLUSTER_AUTHORIZATION_FAILED",
		"librdkafka crashes after an error of the whole response: only each user has it",
	},
}

// TestRefusals compares Chronik's errors for a client without rights with those of Apache Kafka.
func TestRefusals(t *testing.T) {
	logins := testkit.Addr(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"kafka.listeners=logins=sasl_plaintext://" + logins}})
	dir := t.TempDir()
	password, client := filepath.Join(dir, "password"), filepath.Join(dir, "client")
	must(t, os.WriteFile(password, []byte("secret-of-admin"), 0o600))
	must(t, os.WriteFile(client,
		fmt.Appendf(nil, "bootstrap.servers=%s\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"+
			"sasl.username=admin\nsasl.password=secret-of-admin\n", logins), 0o600))
	for _, args := range [][]string{
		{"user", "create", "admin", "--superuser", "--password-file", password, "--local", c.Node(1).Dir},
		{"acl", "mode", "on", "--client", client},
	} {
		if out, err := c.CLI(args...); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
	want, err := os.ReadFile(keptRefusals)
	must(t, err)
	kafka := strings.Split(string(want), "\n")
	for i, got := range strings.Split(refusals(t, c.Bootstrap()[0]), "\n") {
		request, refusal, _ := strings.Cut(got, ": ")
		d, known := refusalDifferences[request]
		switch same := got == kafka[i]; {
		case known && (same || refusal != d.chronik):
			t.Errorf("%s: Chronik answers %q and Kafka %q; the known difference is %q", request, refusal, kafka[i],
				d.chronik)
		case !known && !same:
			t.Errorf("Chronik: %q, Kafka: %q", got, kafka[i])
		}
	}
}
