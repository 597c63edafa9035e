//go:build integration

package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/schema/registry"
	"chronik/internal/storage/partition"
)

// leaveOnlyIncompleteVoters wipes the nodes 2 and 3, holds their backfills and kills node 1. It returns t's leader.
func (s *backfillSite) leaveOnlyIncompleteVoters() (leader int) {
	s.t.Helper()
	s.wipeHeld(2)
	s.wipeHeld(3)
	s.Crash(1) // during a clean stop, its successor could still read from it
	s.await("an incomplete replica leads", func() error {
		for _, leader = range s.Running() {
			if leads, _ := s.partition(leader).Leader(); leads {
				return nil
			}
		}
		return errors.New("none leads")
	})
	return leader
}

// completeFromBackup ends the backfills. That of the leader is first, or it would give up its leadership.
func (s *backfillSite) completeFromBackup(leader int) {
	s.t.Helper()
	s.exempt.Store(int32(leader))
	s.await("the leader is complete", func() error {
		if s.state(leader).IsIncomplete() {
			return errors.New("it has missing segments")
		}
		return nil
	})
	s.release()
	s.awaitComplete()
}

// fetchAt sends one Fetch, and returns the number of its records.
func (s *backfillSite) fetchAt(node int, version int16, offset int64, wait time.Duration) (int, error) {
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxWaitMillis = version, 1, int32(wait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	got := testkit.Must(s.Request(node, req)).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	return bytes.Count(got.RecordBatches, []byte("record ")), kerr.ErrorForCode(got.ErrorCode)
}

// searchFirst asks for the first record by its time, and returns the error.
func (s *backfillSite) searchFirst(node int, version int16) error {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Timestamp = 1
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = version
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	got := testkit.Must(s.Request(node, req)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return kerr.ErrorForCode(got.ErrorCode)
}

func (s *backfillSite) consumerAt(offset int) *kgo.Client {
	return s.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(int64(offset))}}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
}

// consume polls for some time, and wants exactly the records from first to before end.
func (s *backfillSite) consume(cl *kgo.Client, limit time.Duration, first, end int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	next := first
	for ctx.Err() == nil && (next < end || first == end) {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() == nil {
			testkit.NoErr(s.t, fetches.Err())
		}
		for _, r := range fetches.Records() {
			if r.Offset != int64(next) || !bytes.Equal(r.Value, valueOfRecord(next)) {
				s.t.Fatalf("the consumer at %d gets offset %d: %.20q", next, r.Offset, r.Value)
			}
			next++
		}
	}
	if next != end {
		s.t.Fatalf("the consumer is at %d, want %d", next, end)
	}
}

// Rules V4 and V6: an incomplete leader serves what it has, skips nothing, and gives way to a complete voter.
func TestIncompleteReplicaLeads(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		leader := s.leaveOnlyIncompleteVoters()
		atEnd, atStart := s.consumerAt(oldRecords), s.consumerAt(0)
		s.writeRecords(10)
		s.consume(atEnd, backfillPatience, oldRecords, s.written)

		s.consume(atStart, 10*time.Second, 0, 0)
		_, fetchErr := s.fetchAt(leader, 12, 0, 0)
		if searchErr := s.searchFirst(leader, 7); !kerr.IsRetriable(fetchErr) || !kerr.IsRetriable(searchErr) {
			s.t.Errorf("Fetch: %v, ListOffsets: %v", fetchErr, searchErr)
		}
		if err := s.Get(leader, "/v1/digest?topic=t", nil); !strings.Contains(fmt.Sprint(err), "backfill") {
			s.t.Errorf("the digest of an incomplete replica: %v", err)
		}
		testkit.NoErr(s.t, s.partition(leader).Scrub(s.t.Context(), nil))

		s.Start(1)
		s.consume(atStart, backfillPatience, 0, s.written)
		s.await("the complete replica leads", func() error {
			if leads, _ := s.partition(1).Leader(); !leads || len(s.marks()) != 2 {
				return fmt.Errorf("it leads: %v, the marks are %v", leads, s.marks())
			}
			return nil
		})

		s.release()
		s.awaitComplete()
		s.awaitEqual(1, 2, 3)
		s.wantNoCorruption()
	})
}

// isAboutMissing reports whether an answer that has come as text names missing records.
func isAboutMissing(answer any) bool {
	return strings.Contains(fmt.Sprint(answer), partition.ErrMissing.Error())
}

// The schema registry, compaction and uploads wait for the backfill of their leader, which here reads the backup.
func TestServicesOfAnIncompleteLeader(t *testing.T) {
	kind := topicKind{configs: topicKinds["compacted"].configs, store: true}
	withBackfillSite(t, 3, kind, nil, func(s *backfillSite) {
		ask := func(node int, method, path, body string) registry.Answer {
			req := &registry.Request{Method: method, Path: path, Body: []byte(body), Local: true}
			// The limit lies between two repetitions, so the answer is not that of a repetition without time.
			ctx, cancel := context.WithTimeout(s.t.Context(), 990*time.Millisecond)
			defer cancel()
			return s.parts(node).schemas.Ask(ctx, req)
		}
		wantOK := func(node int, method, path, body string) {
			s.await("the registry answers", func() error {
				if a := ask(node, method, path, body); a.Status != http.StatusOK {
					return fmt.Errorf("%s", a.Body)
				}
				return nil
			})
		}
		large := `{"type":"enum","name":"e","symbols":["a"],"doc":"` + strings.Repeat("n", 2000) + `"}`
		wantOK(1, http.MethodPost, "/subjects/s/versions", fmt.Sprintf(`{"schema":%q}`, large))
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots?nodes=all&upload=true", nil))
		leader := s.leaveOnlyIncompleteVoters()
		s.writeRecords(10)

		a := ask(leader, http.MethodGet, "/subjects", "")
		if a.Repeat != registry.Always || !isAboutMissing(string(a.Body)) {
			s.t.Errorf("the registry answers %s, repeat: %v", a.Body, a.Repeat)
		}
		compact := func() api.PartitionCompaction {
			var done api.Compactions
			testkit.NoErr(s.t, s.Post(leader, "/v1/topics/t/compact?wait=true", &done))
			return done.Partitions[0]
		}
		if c := compact(); c.State != api.CompactionWaiting || !strings.Contains(c.Reason, "backfills") {
			s.t.Errorf("compaction: %+v", c)
		}
		upload := func() string {
			var answer string
			err := s.Post(leader, "/v1/snapshots?topic=t&upload=true", &answer)
			return fmt.Sprint(answer, err)
		}
		if answer := upload(); !isAboutMissing(answer) {
			s.t.Errorf("an upload: %s", answer)
		}

		s.completeFromBackup(leader)
		wantOK(leader, http.MethodGet, "/schemas/ids/1", "")
		if c := compact(); c.Last == nil || c.Reason != "" {
			s.t.Errorf("compaction after the backfill: %+v", c)
		}
		if answer := upload(); strings.Contains(answer, `"error"`) || !strings.HasSuffix(answer, "<nil>") {
			s.t.Errorf("an upload after the backfill: %s", answer)
		}
		s.awaitEqual(2, 3)
		s.wantNoCorruption()
	})
}

// shareMember joins a share group that begins at the first record of t. The result sends a ShareFetch to the leader,
// and returns the error or the first locked offset with its delivery count.
func (s *backfillSite) shareMember(leader int) (fetch func(wait time.Duration) string) {
	s.t.Helper()
	settings := testkit.Must(s.Request(leader, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: new("earliest")},
			},
		}},
	})).(*kmsg.IncrementalAlterConfigsResponse)
	testkit.NoErr(s.t, kerr.ErrorForCode(settings.Resources[0].ErrorCode))

	cl, epoch := s.client(leader), int32(0)
	conn := testkit.Must(s.env.Connect(s.Addr(leader)))
	return func(wait time.Duration) string {
		s.await("the member has joined", func() error {
			join := kmsg.ShareGroupHeartbeatRequest{GroupID: "jobs", MemberID: "a", SubscribedTopicNames: []string{"t"}}
			return kerr.ErrorForCode(testkit.Must(join.RequestWith(s.t.Context(), cl)).ErrorCode)
		})
		resp := testkit.Must(conn.Request(&kmsg.ShareFetchRequest{
			Version: 1, GroupID: new("jobs"), MemberID: new("a"), ShareSessionEpoch: epoch,
			MaxBytes: 1 << 20, MaxRecords: 1, MaxWaitMillis: int32(wait.Milliseconds()),
			Topics: []kmsg.ShareFetchRequestTopic{{
				TopicID:    s.parts(leader).meta.Image().Topic("t").ID,
				Partitions: []kmsg.ShareFetchRequestTopicPartition{{}},
			}},
		})).(*kmsg.ShareFetchResponse)
		epoch++
		testkit.NoErr(s.t, kerr.ErrorForCode(resp.ErrorCode))
		if len(resp.Topics) == 0 {
			return "nothing"
		}
		p := resp.Topics[0].Partitions[0]
		if len(p.AcquiredRecords) > 0 {
			return fmt.Sprintf("offset %d, delivery %d", p.AcquiredRecords[0].FirstOffset,
				p.AcquiredRecords[0].DeliveryCount)
		}
		return fmt.Sprint(kerr.ErrorForCode(p.ErrorCode))
	}
}

// A share group neither skips missing records nor counts attempts for them.
func TestShareGroupOfAnIncompleteLeader(t *testing.T) {
	withBackfillSite(t, 3, topicKind{store: true}, nil, func(s *backfillSite) {
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots?nodes=all&upload=true", nil))
		leader := s.leaveOnlyIncompleteVoters()
		fetch := s.shareMember(leader)
		s.writeRecords(1)
		for range 10 { // more than the delivery limit
			if got := fetch(3 * time.Second); got != kerr.KafkaStorageError.Error() {
				s.t.Fatalf("the member gets %s", got)
			}
		}

		s.completeFromBackup(leader)
		if got := fetch(3 * time.Second); got != "offset 0, delivery 1" {
			s.t.Errorf("after the backfill, the member gets %s", got)
		}
	})
}

// The leaderships of a stopping node move only when its requests are answered.
func TestWaitingFetchDoesNotDelayAStop(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		answered := make(chan time.Time, 1)
		go func() {
			defer close(answered)
			_, _ = s.fetchAt(1, 11, int64(s.written), 5*time.Second) // the leader may have moved by then
			answered <- time.Now()
		}()
		time.Sleep(time.Second)

		began := time.Now()
		s.Stop(1)
		if at, ok := <-answered; !ok || at.Sub(began) > drainTimeout/4 {
			s.t.Errorf("the fetch was answered %v after the stop began", at.Sub(began))
		}
	})
}
