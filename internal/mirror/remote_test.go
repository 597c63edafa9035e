package mirror_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/harness/inproc"
	"chronik/test/harness/kafkamodel"
)

// TestRemoteRecordsOfAMirror: the console's search and verify read records that are only in the object store.
func TestRemoteRecordsOfAMirror(t *testing.T) {
	inproc.Run(t, func(r *inproc.Env) {
		t, store, old := r.T, buckettest.NewMem(), r.Kafka("old", kafkamodel.Options{})
		old.CreateTopic("t", 1).Partition(0).Append("a=1", "b=2", "c=3")
		s := &site{r.ClusterWithStore("site", 1, store, nil), r}
		s.create(old.Addrs())
		r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "t", 0) })
		changed, err := kadm.NewClient(s.Client()).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("1")},
		}, "t")
		must(t, err)
		must(t, changed[0].Err)
		r.Eventually(3*time.Minute, "all records are cold", func() error {
			var got api.TopicStorage
			if err := s.Get(1, "/v1/topics/t/storage", &got); err != nil || got.DiskBytes > 0 || got.RemoteBytes == 0 {
				return fmt.Errorf("%+v, %w", got, err)
			}
			return nil
		})
		search := func(want string) {
			t.Helper()
			var got string
			err := s.Get(1, "/v1/topics/t/records?from=earliest", &got)
			if !strings.Contains(got, want) {
				t.Errorf("the search answers %s, %v; want %s", got, err, want)
			}
		}

		store.Fault(func(_ buckettest.Op, name string) error {
			if strings.Contains(name, "/segments/") {
				return errors.New("out of order")
			}
			return nil
		})
		search("may still be on their way from the object store")
		time.Sleep(30 * time.Second)
		s.checkVerified("t", 0, "out of order")
		search("cannot read these records from the object store")

		store.Fault(nil)
		time.Sleep(3 * time.Minute) // the node forgets the failure
		s.checkVerified("t", 3, "")
		search(`"offset":2`)
	})
}
