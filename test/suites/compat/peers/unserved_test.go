//go:build long

package peers

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// keptVersions has the newest version of each API that a broker of Apache Kafka announces.
const keptVersions = "testdata/versions.txt"

// betweenNodes is the outcome for an API that only Kafka's nodes send. The Java client has no call for it.
const betweenNodes = ""

func unsupported(api string) string {
	return "UnsupportedVersionException: The node does not support " + api
}

// unservedAPIs has the APIs that Chronik lacks, or serves only in older versions than Kafka. Each has the outcome of
// its case in testdata/Unserved.java. docs/reference/kafka-compatibility.md describes them.
var unservedAPIs = map[string]string{
	"TxnOffsetCommit":            "returns 7", // the client takes version 5, with the names of the topics
	"CreateDelegationToken":      unsupported("CREATE_DELEGATION_TOKEN"),
	"RenewDelegationToken":       unsupported("RENEW_DELEGATION_TOKEN"),
	"ExpireDelegationToken":      unsupported("EXPIRE_DELEGATION_TOKEN"),
	"DescribeDelegationToken":    unsupported("DESCRIBE_DELEGATION_TOKEN"),
	"UpdateFeatures":             unsupported("UPDATE_FEATURES"),
	"AddRaftVoter":               unsupported("ADD_RAFT_VOTER"),
	"RemoveRaftVoter":            unsupported("REMOVE_RAFT_VOTER"),
	"UnregisterController":       unsupported("UNREGISTER_CONTROLLER"),
	"InitializeShareGroupState":  betweenNodes,
	"ReadShareGroupState":        betweenNodes,
	"WriteShareGroupState":       betweenNodes,
	"DeleteShareGroupState":      betweenNodes,
	"ReadShareGroupStateSummary": betweenNodes,
}

// unservedFeatures has the outcomes of the other cases. With its default settings, Kafka gives the same ones for
// two-phase-commit and telemetry.
var unservedFeatures = map[string]string{
	"two-phase-commit": "returns 60000",
	"telemetry":        "returns null",
	"client-metrics":   "InvalidConfigurationException: .* metrics of clients are not collected",
	"logger":           "InvalidConfigurationException: .* is log.level in its configuration",
	"node-setting":     "InvalidConfigurationException: .* set it in the configuration of each node",
	"offsets-topic":    "returns 0 partitions, 0 records",
	"controllers":      "MismatchedEndpointTypeException: .* clients reach no controllers",
	"kerberos":         `UnsupportedSaslMechanismException: .*'GSSAPI' not enabled .* \[SCRAM-SHA-256, SCRAM-SHA-512\]`,
	"token-login":      "SaslAuthenticationException: .* the user name or the password is wrong .*",
	"features":         "returns {group.version=1, metadata.version=33, share.version=2, streams.version=1.*}",
}

// newestVersions returns the newest version of each API that a broker announces, by key.
func newestVersions(t *testing.T, cl *kgo.Client) map[int16]int16 {
	t.Helper()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	resp, err := req.RequestWith(t.Context(), cl)
	testkit.NoErr(t, err)
	newest := map[int16]int16{}
	for _, api := range resp.ApiKeys {
		newest[api.ApiKey] = api.MaxVersion
	}
	return newest
}

// TestKafkaVersions compares the kept versions with those of a running Apache Kafka.
func TestKafkaVersions(t *testing.T) {
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(startKafkaWith(t, apache.Options{}))))
	defer cl.Close()
	newest, got := newestVersions(t, cl), ""
	for _, key := range slices.Sorted(maps.Keys(newest)) {
		got += fmt.Sprintln(key, newest[key])
	}
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(keptVersions, []byte(got), 0o644))
	}
	if want := testkit.Must(os.ReadFile(keptVersions)); got != string(want) {
		t.Errorf("Kafka's versions differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", keptVersions, got)
	}
}

// TestEachMissingVersionHasACase keeps unservedAPIs complete. franz-go refuses each missing API with an error.
func TestEachMissingVersionHasACase(t *testing.T) {
	cl := harness.Start(t, harness.Options{Nodes: 1}).Client()
	ours := newestVersions(t, cl)
	var missing []string
	for line := range strings.Lines(string(testkit.Must(os.ReadFile(keptVersions)))) {
		var key, version int16
		testkit.Must(fmt.Sscan(line, &key, &version))
		newest, served := ours[key]
		if served && newest >= version {
			continue
		}
		missing = append(missing, kmsg.NameForKey(key))
		if served {
			continue
		}
		_, err := cl.Broker(1).Request(t.Context(), kmsg.RequestForKey(key))
		if err == nil || !strings.Contains(err.Error(), "broker is too old") {
			t.Errorf("franz-go sends %s: %v", kmsg.NameForKey(key), err)
		}
	}
	slices.Sort(missing)
	if cases := slices.Sorted(maps.Keys(unservedAPIs)); !slices.Equal(missing, cases) {
		t.Errorf("Chronik lacks versions of\n%v, and there are cases for\n%v", missing, cases)
	}
}

// TestUnserved shows what the newest Java client does if it uses something that Chronik does not serve.
func TestUnserved(t *testing.T) {
	needJava(t)
	classes, logins := apache.ClassPath(t, apache.Newest), testkit.Addr(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"kafka.listeners=logins=sasl_plaintext://" + logins}})
	c.CreateTopic(topic, 1)
	outcomes := maps.Clone(unservedAPIs)
	maps.DeleteFunc(outcomes, func(_, outcome string) bool { return outcome == betweenNodes })
	maps.Copy(outcomes, unservedFeatures)
	args := []string{
		"-Xmx256m", "-XX:TieredStopAtLevel=1", "-Djava.security.krb5.conf=testdata/krb5.conf", "-Dlog4j2.level=warn",
		"-cp", classes, "testdata/Unserved.java", c.Bootstrap()[0], logins, topic,
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "java",
		append(args, slices.Sorted(maps.Keys(outcomes))...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, outcome := range outcomes {
		if !regexp.MustCompile("(?m)^" + name + ": " + outcome + "$").Match(out) {
			t.Errorf("%s: want %q", name, outcome)
		}
	}
	if !regexp.MustCompile("WARN .*__consumer_offsets=UNKNOWN_TOPIC_OR_PARTITION").Match(out) {
		t.Error("the consumer of __consumer_offsets logs no warning")
	}
	if t.Failed() {
		t.Logf("%s", out)
	}
}
