//go:build integration

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// The user may delete all topics, and describe no group. The groups have their coordinators on several nodes.
func TestTopicOfAHiddenGroupIsNotDeleted(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, ctx := r.T, r.T.Context()
		first := filepath.Join(t.TempDir(), "first")
		testkit.NoErr(t, os.WriteFile(first, []byte("root:a long password"), 0o600))
		site := r.Cluster("site", 3, map[string]string{"auth.first_user": first, "group.partitions": "8"})
		connect := func(user string) *kgo.Client {
			client := testkit.Must(testnode.Broker(site, 1).Source().Kafka(&acl.Client{User: user}))
			t.Cleanup(client.Close)
			return client
		}
		root, anna, bert := connect("root"), operate.New(connect("anna"), nil), connect("bert")

		rule := func(user string, op acl.Operation, typ acl.Resource) acl.ACL {
			return acl.ACL{
				Resource: typ, Name: acl.Wildcard, Pattern: acl.Literal, Principal: "User:" + user, Host: acl.Wildcard,
				Operation: op, Permission: acl.Allow,
			}
		}
		testkit.NoErr(t, operate.New(root, nil).CreateACLs(ctx, []acl.ACL{
			rule("anna", acl.Delete, acl.Topic), rule("ANONYMOUS", acl.All, acl.Topic), rule("ANONYMOUS", acl.All, acl.Group),
		}))
		testkit.NoErr(t, operate.New(root, nil).AlterSetting(ctx, kadm.SetConfig, operate.ACLMode, "on"))

		coordinators := map[int32]bool{}
		for i := range 12 {
			topic, group := fmt.Sprint("orders-", i), fmt.Sprint("secret-", i)
			testkit.Must(kadm.NewClient(root).CreateTopic(ctx, 1, 3, nil, topic))
			member := site.Client(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
			testkit.NoErr(t, member.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
			testkit.NoErr(t, member.PollFetches(ctx).Err())
			coordinators[kadm.NewClient(root).FindGroupCoordinators(ctx, group)[group].NodeID] = true

			_, err := anna.TopicsToDelete(ctx, topic)
			testkit.WantErr(t, err, api.ErrConflict)
			if strings.Contains(err.Error()+hint.Of(err), group) {
				t.Errorf("the refusal names the group: %v", err)
			}

			// A user who may not delete the topic learns nothing about its readers.
			req := &kafkaext.CheckDeletionRequest{Topics: []string{topic}}
			if resp := testkit.Must(bert.Request(ctx, req)).(*kafkaext.CheckDeletionResponse); resp.ErrorCode != 0 {
				t.Errorf("without a permission: %+v", resp)
			}

			member.Close()
			testkit.Must(anna.TopicsToDelete(ctx, topic))
		}
		if len(coordinators) < 2 {
			t.Errorf("the groups have the coordinators %v, so no check may have asked another node", coordinators)
		}
	})
}
