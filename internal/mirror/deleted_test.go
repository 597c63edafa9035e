package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/harness/inproc"
)

// weekLater lists the notes of deleted groups as if they were eight days older.
type weekLater struct{ *buckettest.Mem }

func (w weekLater) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return w.Mem.List(ctx, dir, func(o bucket.Object) error {
		if strings.Contains(o.Name, "/deleted/") && path.Base(o.Name) != "latest" {
			o.Modified = o.Modified.Add(-8 * 24 * time.Hour)
		}
		return fn(o)
	})
}

// TestDeletedTopicLeavesTheStore: rule W4. Each start of the node brings a search.
func TestDeletedTopicLeavesTheStore(t *testing.T) {
	inproc.Run(t, func(r *inproc.Env) {
		t, store := r.T, weekLater{buckettest.NewMem()}
		site := r.ClusterWithStore("site", 1, store, nil)
		client := site.Client(kgo.AllowAutoTopicCreation())
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "gone"}, &kgo.Record{Topic: "kept"}).FirstErr())
		count := func(part string) int { return strings.Count(fmt.Sprint(store.Names("")), part) }
		await := func(goal string, reached func() bool) {
			r.Eventually(3*time.Minute, goal, func() error {
				if !reached() {
					return errors.New(strings.Join(store.Names(""), "\n"))
				}
				return nil
			})
		}
		await("both topics are stored", func() bool { return count("/topics/") == 2 && count("/deleted/first") == 1 })
		_, err := kadm.NewClient(client).DeleteTopic(t.Context(), "gone")
		must(t, err)
		site.Stop(1)
		site.Start(1)
		await("the topic is noted", func() bool { return count("/deleted/") == 3 })
		site.Stop(1)
		site.Start(1)
		await("the topic is gone", func() bool { return count("/deleted/") == 2 && count("/topics/") == 1 })
		var topics map[string]any
		must(t, site.Post(1, "/v1/snapshots/forget?dry_run=true&topic=kept", &topics))
		if err := site.Post(1, "/v1/snapshots/forget?dry_run=true&topic=gone", nil); err == nil {
			t.Error("the store still has a snapshot of the deleted topic")
		}
	})
}
