//go:build integration

package integration

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/security/acl"
	"chronik/test/lib/harness/testnode"
)

// TestRestoreAtARecoveryPoint has rules P5 and K6, and the refusals of times and names.
func TestRestoreAtARecoveryPoint(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 2, "retention.ms=600000")
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 3, 9) // the second one is beyond the end
		want, at, source := s.log("orders", 0), s.recoveryPoint(), s.folder("orders", 0)
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 10, 0)
		s.commit("later", "orders", 8)
		s.create("newer", 1)
		s.recoveryPoint()

		s.refuses("orders/restore?at="+at, http.StatusConflict)
		s.refuses("orders/restore?as=newer&at="+at, http.StatusConflict)
		s.refuses("orders/restore?as=a/b&at="+at, http.StatusBadRequest)
		s.refuses("orders/restore?as=_schemas&at="+at, http.StatusBadRequest)
		s.refuses("newer/restore?as=x&at="+at, http.StatusNotFound, at)
		s.refuses("__consumer_offsets/restore?as=x&at="+at, http.StatusConflict)
		s.refuses("orders/restore?as=x&at=soon", http.StatusBadRequest)
		s.refuses("orders/restore?as=x&at=last&cluster=..", http.StatusBadRequest)
		for _, outside := range []string{"1999-01-01T00:00:00Z", "2100-01-01T00:00:00Z"} {
			s.refuses("orders/restore?as=x&at="+outside, http.StatusConflict)
		}

		member := s.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders", "newer"), kgo.DisableAutoCommit())
		time.Sleep(5 * time.Second)
		s.copy("orders/restore?as=beside&at=" + at)
		s.expectOffsets("billing", "beside", 3, 0)
		s.delete("orders")
		s.refuses("orders/restore?at="+at, http.StatusConflict)
		member.Close()
		if got := s.copy("orders/restore?at=" + at); got.At.Format(time.RFC3339) != at || got.Records != 5 {
			s.t.Fatalf("%+v", got)
		}
		time.Sleep(15 * time.Minute) // longer than the retention of the source
		s.expectBeginning("orders", 0, want, 0)
		s.expectOffsets("billing", "orders", 3, 0)
		s.expectOffsets("later", "orders")

		s.lose(source + "manifests/")
		s.refuses("orders/restore?as=x&at="+at, http.StatusConflict, at)
	})
}

// TestRestoreTheLastState: the records come from the newest snapshots, the offsets from before the deletion.
func TestRestoreTheLastState(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 2, "max.message.bytes=900000")
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 1)
		s.recoveryPoint()
		s.commit("billing", "orders", 4)
		want, folder := s.log("orders", 0), s.folder("orders", 0)
		s.recoveryPoint()
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute - 100*time.Millisecond)))
		s.delete("orders")
		s.recoveryPoint()
		s.expectOffsets("billing", "orders")
		s.lose(folder + "deletion") // as if an older release had deleted the topic

		first := s.copy("orders/restore?at=last&wait=true")
		s.expectBeginning("orders", 0, want, 0)
		s.expectOffsets("billing", "orders", 4)
		s.expectSettings("orders", "max.message.bytes=900000")
		s.write("orders", 0, 1)
		s.recoveryPoint()
		s.delete("orders")
		s.refuses("orders/restore?at=last", http.StatusConflict, first.SourceID)
		s.refuses("other/restore?at=last", http.StatusConflict)
		s.copy(first.ID + "/restore?at=last")
		s.expectBeginning("orders", 0, want, 1)
		s.expectOffsets("billing", "orders", 4)
	})
}

// TestTwoRequestsForOneName: the topic has the offsets that belong to its records (rule K1).
func TestTwoRequestsForOneName(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		var points []string
		for i := range int64(4) {
			s.write("orders", 0, 1)
			s.commit("billing", "orders", i+1)
			points = append(points, s.recoveryPoint())
		}
		var asking sync.WaitGroup
		errs := make([]error, len(points))
		for i, at := range points {
			asking.Go(func() { _, errs[i] = s.ask("orders/restore?as=test&at=" + at) })
		}
		asking.Wait()
		winner := slices.Index(errs, nil)
		for i, err := range errs {
			if i != winner {
				testkit.GoldenErr(s.t, "the other requests", err)
			}
		}
		s.expectOffsets("billing", "test", int64(winner+1))
		if end := s.log("test", 0).End; end != int64(winner+1) {
			s.t.Errorf("request %d has created a topic with %d records", winner, end)
		}

		// The metadata refuses this name, because it collides with another one.
		s.create("a.b", 1)
		s.refuses("orders/clone?as=a_b", http.StatusConflict)
		s.expectOffsets("billing", "a_b")
	})
}

// TestTopicOfAnotherCluster: the new cluster has no shards yet, and writes nothing into the other folder (rule W6).
func TestTopicOfAnotherCluster(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1, tiered...)
		s.fill("orders", 0, 2)
		s.commit("billing", "orders", 1)
		want, at, id := s.log("orders", 0), s.recoveryPoint(), testnode.Broker(s.Cluster, 1).Source().Cluster().ClusterID
		s.client.Close()
		s.Stop(1)
		before := s.store.Names(id)

		other := newShop(s.r, "other", 1, s.store)
		other.copy("orders/restore?wait=true&cluster=" + id + "&at=" + at)
		if after := s.store.Names(id); !slices.Equal(before, after) {
			s.t.Errorf("the folder of the source had %q, and has %q", before, after)
		}
		s.lose(id)
		other.expectBeginning("orders", 0, want, 0)
		other.expectOffsets("billing", "orders", 1)
	})
}

// restoreCluster replaces the cluster of one node by one that is restored from the object store. It returns the old id.
func (s *shop) restoreCluster() string {
	s.t.Helper()
	s.recoveryPoint()
	old := testnode.Broker(s.Cluster, 1).Source().Cluster().ClusterID
	s.client.Close()
	s.Stop(1)
	testkit.NoErr(s.t, s.Disk(1).RemoveAll("/data"))
	testkit.Must(restore.Restore(context.Background(), restore.Options{
		FS: s.Disk(1), Archive: layout.New(s.store), From: old, Dir: "/data", Node: 1,
	}))
	s.Start(1)
	s.AwaitReady()
	s.connect()
	return old
}

// TestRestoredClusterCopiesItsRemoteSegments: the cluster is restored again before it has copied a segment, and one of
// its topics is an unfinished clone. It only reads in the folders of its ancestors (rule W6).
func TestRestoredClusterCopiesItsRemoteSegments(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1, tiered...)
		s.fill("orders", 0, 3)
		want := s.log("orders", 0)
		failSegmentWrites(s.store)
		s.copy("orders/clone?as=test")
		first, second := s.restoreCluster(), s.restoreCluster()
		time.Sleep(time.Minute)
		ancestors := func() []string { return testnode.Broker(s.Cluster, 1).Source().Cluster().Ancestors }
		if got := ancestors(); !slices.Equal(got, []string{second, first}) {
			s.t.Fatalf("no segment is copied, and the ancestors are %q", got)
		}
		s.refuses("orders/clone?as=other", http.StatusConflict)
		before := slices.Concat(s.store.Names(first), s.store.Names(second))
		s.store.Fault(nil)
		s.await("the end of the copy", func() bool { return len(ancestors()) == 0 })
		if after := slices.Concat(s.store.Names(first), s.store.Names(second)); !slices.Equal(before, after) {
			s.t.Errorf("the folders of the ancestors had %q, and have %q", before, after)
		}
		s.lose(first)
		s.lose(second)
		s.expectBeginning("orders", 0, want, 0)
		s.expectBeginning("test", 0, want, 0)
	})
}

// TestRights has rule K4.
func TestRights(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		t, ctx := s.t, context.Background()
		first := filepath.Join(t.TempDir(), "first")
		testkit.NoErr(t, os.WriteFile(first, []byte("root:a long password"), 0o600))
		s.Configure(func(c *config.Config) { c.Auth.FirstUser = first })
		s.Stop(1)
		s.Start(1)
		s.AwaitReady()
		node := testnode.Broker(s.Cluster, 1).Source()
		for _, topic := range []string{"orders", "salaries", "deleted"} {
			s.create(topic, 1)
			s.write(topic, 0, 2)
		}
		s.commit("billing", "orders", 1)
		s.commit("secret", "orders", 2)
		s.recoveryPoint()
		s.delete("deleted")
		s.create("deleted", 1) // the permission for the new topic is none for the old one
		root := testkit.Must(node.Kafka(&acl.Client{User: "root"}))
		defer root.Close()
		operator := operate.New(root, nil)
		allow := func(op acl.Operation, typ acl.Resource, name string) {
			testkit.NoErr(t, operator.CreateACLs(ctx, []acl.ACL{{
				Resource: typ, Name: name, Pattern: acl.Prefixed, Principal: "User:anna", Host: acl.Wildcard,
				Operation: op, Permission: acl.Allow,
			}}))
		}
		allow(acl.Read, acl.Topic, "orders")
		allow(acl.Read, acl.Topic, "deleted")
		allow(acl.Create, acl.Topic, "anna-")
		allow(acl.Read, acl.Group, "billing")
		testkit.NoErr(t, operator.AlterSetting(ctx, kadm.SetConfig, operate.ACLMode, "on"))

		anna := &acl.Client{User: "anna"}
		for _, req := range []api.CloneRequest{
			{Source: "salaries", As: "anna-1"},
			{Source: "orders", As: "other"},
			{Source: "deleted", As: "anna-1", Last: true, DryRun: true},
			{Source: "orders", As: "anna-1", Last: true, Cluster: "other"},
			{Source: "unknown", As: "anna-1", Last: true},
		} {
			_, err := node.Clone(ctx, anna, req)
			testkit.WantErr(t, err, api.ErrForbidden)
			golden(t, "clone "+req.Source+" as "+req.As, err.Error())
		}
		s.refuses("orders/clone?as=anna-1", http.StatusForbidden)

		asAnna := testkit.Must(node.Kafka(anna))
		defer asAnna.Close()
		reader := operate.New(asAnna, nil)
		refusal := reader.CheckDelete(ctx, "orders")
		done := testkit.Must(reader.DeleteTopics(ctx, testkit.Must(reader.TopicsToDelete(ctx, "orders"))...))
		if refusal == nil || fmt.Sprint(done[0].Err) != refusal.Error() {
			t.Errorf("the dry run of a deletion: %v; the real one: %v", refusal, done)
		}
		testkit.NoErr(t, operator.CheckDelete(ctx, "orders"))

		got, err := node.Clone(ctx, anna, api.CloneRequest{Source: "orders", As: "anna-1"})
		if err != nil || len(got.LeftOut) != 1 || got.LeftOut[0].Group != "secret" {
			t.Fatalf("%+v, %v", got, err)
		}
		s.admin = kadm.NewClient(root)
		s.expectOffsets("billing", "anna-1", 1)
		s.expectOffsets("secret", "anna-1")
		if !strings.Contains(s.r.Logs(), `change="create topic anna-1 from topic orders (`) {
			t.Error("the audit log lacks the clone")
		}
		testkit.NoErr(t, operator.CreateACLs(ctx, []acl.ACL{{
			Resource: acl.Cluster, Name: acl.ClusterName, Pattern: acl.Literal, Principal: "User:anna",
			Host: acl.Wildcard, Operation: acl.Alter, Permission: acl.Allow,
		}}))
		_, err = node.Clone(ctx, anna, api.CloneRequest{Source: "deleted", As: "anna-2", Last: true})
		testkit.NoErr(t, err)
	})
}
