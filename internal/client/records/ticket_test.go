package records

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

func TestTicketAdmitsOnlyItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type request struct {
			topic kadm.TopicDetail
			to    Destination
			r     record.Record
		}
		original := request{
			kadm.TopicDetail{ID: [16]byte{1}, Partitions: kadm.PartitionDetails{0: {}, 1: {}}},
			Destination{Partition: -1},
			record.Record{Key: []byte("k"), Value: []byte{}},
		}
		head := ticketHead{
			Version: ticketVersion, TopicID: original.topic.ID, Content: contentOf(original.r),
			IssuedMs: time.Now().UnixMilli(),
		}
		given := testkit.Must(parseTicket(ticket{head, []int32{1}}.String()))

		for _, c := range []struct {
			name   string
			change func(*request)
			want   error
		}{
			{"another timestamp", func(q *request) { q.r.Timestamp++ }, nil},
			{"its partition", func(q *request) { q.to.Partition = 1 }, nil},
			{"another partition", func(q *request) { q.to.Partition = 0 }, api.ErrConflict},
			{"another topic", func(q *request) { q.topic.ID[0]++ }, api.ErrConflict},
			{"a tombstone", func(q *request) { q.r.Value = nil }, api.ErrConflict},
			{"another key", func(q *request) { q.r.Key = []byte("l") }, api.ErrConflict},
			{"a header", func(q *request) { q.r.Headers = []record.HeaderField{{Key: "h"}} }, api.ErrConflict},
			{"a new warning", func(q *request) { q.to.Overwrites = true }, api.ErrConflict},
			{"no such partition", func(q *request) { q.topic.Partitions = nil }, api.ErrInput},
			{"just in time", func(*request) { time.Sleep(TicketLifetime - time.Second) }, nil},
			{"too late", func(*request) { time.Sleep(time.Second) }, api.ErrConflict},
		} {
			q := original
			c.change(&q)
			if err := given.admits(q.topic, q.to, q.r); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", c.name, err, c.want)
			}
		}
	})
}

func FuzzTicket(f *testing.F) {
	testkit.AddCorpus(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		got, err := parseTicket(string(b))
		if (err == nil && len(got.partitions) == 0) || (err != nil && !errors.Is(err, api.ErrInput)) {
			t.Errorf("%+v, %v", got, err)
		}
	})
}
