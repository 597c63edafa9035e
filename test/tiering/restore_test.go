package tiering

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/mirror/rig"
)

// TestRefusedRestoreHasAdvice: a store without an id takes no writes, and then a new topic has the old name.
func TestRefusedRestoreHasAdvice(t *testing.T) {
	rig.Run(t, func(r *rig.Rig) {
		s := &site{Rig: r, store: buckettest.NewMem()}
		s.c = r.ClusterWithStore("a", 1, s.store, nil)
		create := func(records int) {
			s.client = s.c.Client(kgo.DefaultProduceTopic("t"))
			_, err := kadm.NewClient(s.client).CreateTopic(r.T.Context(), 1, 1, nil, "t")
			s.must(err)
			s.produce(records)
		}
		refuses := func(query, want string) {
			r.T.Helper()
			err := s.c.Post(1, "/v1/topics/t/restore?at=last"+query, nil)
			if !strings.Contains(fmt.Sprint(err), want) {
				r.T.Errorf("%q: got %v, want %q", query, err, want)
			}
		}
		create(1)
		_, err := kadm.NewClient(s.client).DeleteTopic(r.T.Context(), "t")
		s.must(err)
		s.store.ReadOnly(true)
		time.Sleep(2 * time.Minute)
		refuses("&dry_run=true", "must be allowed to read and write")
		refuses("", "must be allowed to read and write")
		s.store.ReadOnly(false)
		time.Sleep(2 * time.Minute)
		s.must(s.c.Post(1, "/v1/topics/t/restore?at=last&dry_run=true", nil))
		create(3)
		refuses("", "holds at least 3 acknowledged records")
	})
}
