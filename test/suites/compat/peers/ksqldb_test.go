//go:build long

package peers

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// TestKsqlDB writes the command topic of ksqlDB while a node is away, which then returns through a snapshot. ksqlDB's
// server is in no package registry, so a Java program repeats its requests.
func TestKsqlDB(t *testing.T) {
	needJava(t)
	const group = "_confluent-ksql-default__command_topic-0"
	c := harness.Start(t, harness.Options{Threshold: 20})
	write := func(first, count int) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp",
			apache.ClassPath(t, apache.Newest),
			"../java/src/main/java/CommandTopic.java", strings.Join(c.Bootstrap(), ","), fmt.Sprint(first),
			fmt.Sprint(count))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out[max(0, len(out)-4000):])
		}
	}
	write(0, 200)
	node, _, err := c.Leader(group)
	testkit.NoErr(t, err)
	c.Kill(node)
	admin := kadm.NewClient(c.Client())
	c.Eventually(time.Minute, "the node has left the list of brokers", func() error { // the program asks any of them
		brokers, err := admin.ListBrokers(t.Context())
		if err == nil && len(brokers) != 2 {
			err = fmt.Errorf("the list is %v", brokers.NodeIDs())
		}
		return err
	})
	write(200, 100)
	c.Restart(node)
	c.Eventually(time.Minute, "the node returns through a snapshot", func() error {
		r, err := c.Replica(node, group)
		if err == nil && r.SnapshotsInstalled == 0 {
			err = fmt.Errorf("no snapshot was installed: %+v", r)
		}
		return err
	})
	write(300, 1)
}
