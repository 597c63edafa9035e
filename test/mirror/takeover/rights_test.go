package takeover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/harness"
	"chronik/test/harness/apache"
)

// TestRightsInOldKafka checks that the rights in docs/migrating.md are enough in Kafka 2.2.
func TestRightsInOldKafka(t *testing.T) {
	needKafka(t)
	k := startKafka(t, apache.Options{Version: apache.V2, Nodes: 1, Users: map[string]string{"mirror": "secret"}})
	k.create("orders", 1)
	testkit.NoErr(t, k.write("orders", "direct-", 3))
	k.createACLs(
		allow("mirror", kadm.OpRead, kadm.OpDescribeConfigs, kadm.OpWrite, kadm.OpAlterConfigs).Topics("*"),
		allow("mirror", kadm.OpRead).Groups("*"),
		allow("mirror", kadm.OpDescribe, kadm.OpDescribeConfigs, kadm.OpIdempotentWrite).Clusters(),
	)
	clients := t.TempDir()
	login := []byte(clientFile("mirror", "secret"))
	testkit.NoErr(t, os.WriteFile(filepath.Join(clients, "old.properties"), login, 0o600))
	old := &mirror{startChronik(t, harness.Options{Nodes: 1, Set: []string{"mirror.clients=" + clients}}), "old"}
	old.awaitPlan(k, "would copy 1 topic", "--open")
	old.run("create", "--from", k.bootstrap(), "--open")
	old.await(api.MirrorStateMirroring)
	old.run("forward", "on")
	testkit.NoErr(t, old.write("orders", "forwarded-", 3))
	old.run("promote", "orders", "--close-source")
	sameRecords(k.site, old.site, nil, "orders")
	if n := len(k.read(kgo.ReadUncommitted(), "orders")[part{"orders", 0}]); n != 6 {
		t.Errorf("the source has %d records, want 6", n)
	}
}

func clientFile(user, password string) string {
	return fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
		"org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;\n", user, password)
}

func allow(user string, ops ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).ResourcePatternType(kadm.ACLPatternLiteral).Operations(ops...)
}

func (k *kafka) createACLs(all ...*kadm.ACLBuilder) {
	k.t.Helper()
	for _, acls := range all {
		created, err := k.admin.CreateACLs(k.t.Context(), acls)
		for _, c := range created {
			err = errors.Join(err, c.Err)
		}
		testkit.NoErr(k.t, err)
	}
}
