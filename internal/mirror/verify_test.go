//go:build integration

package mirror_test

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// verified returns the comparison of the only partition of a topic.
func (s *site) verified(topic string) api.Verified {
	s.r.T.Helper()
	var got struct{ Partitions []api.Verified }
	must(s.r.T, s.post("verify", &got, "topic="+topic))
	if len(got.Partitions) != 1 {
		s.r.T.Fatalf("%+v", got)
	}
	return got.Partitions[0]
}

// checkVerified verifies a topic. The problem names the section of the golden file, or is "" if there must be none.
func (s *site) checkVerified(topic string, records int64, problem string) {
	s.r.T.Helper()
	got := s.verified(topic)
	text := cmp.Or(got.Difference, got.Error)
	if got.Records != records || (text == "") != (problem == "") {
		s.r.T.Errorf("got %+v, want %d records and the problem %q", got, records, problem)
	}
	if problem != "" {
		golden(s.r.T, problem, text)
	}
}

// copied returns a cluster of one node when it has the whole topic "t", and has paused it.
func copied(r *inproc.Env, old *kafkamodel.Cluster) *site {
	r.T.Helper()
	s := mirrorOf(r, 1, old.Addrs())
	r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "t", 0) })
	s.do("pause", "topic=t")
	time.Sleep(2 * time.Second)
	return s
}

func TestVerifyFindsEachDifference(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		old := r.Kafka("old", kafkamodel.Options{})
		p := old.CreateTopic("t", 1).Partition(0)
		p.Append("a=1", "b=2")
		s := copied(r, old)
		p.Append("c=3")
		s.checkVerified("t", 2, "")
		// The first batch has a header of 61 bytes, and then records of 9 bytes.
		for at, field := range map[int]string{15: "leader epoch", 34: "timestamp", 66: "key", 68: "value or headers"} {
			old.Hook(func(kafkamodel.Call) kafkamodel.Action {
				return kafkamodel.Action{Edit: func(resp kmsg.Response) {
					if fetch, ok := resp.(*kmsg.FetchResponse); ok {
						part := &fetch.Topics[0].Partitions[0]
						part.RecordBatches = flipped(part.RecordBatches, at)
					}
				}}
			})
			s.checkVerified("t", 0, field)
		}
		old.Hook(nil)
		p.MoveStart(1)
		s.checkVerified("t", 1, "")
		p.Compact(kafkamodel.Cleaning{})
		old.CreateTopic("t", 1)
		s.checkVerified("t", 0, "new topic")
	})
}

// flipped returns batches with another byte in the first one, and its checksum.
func flipped(batches []byte, at int) []byte {
	b := append([]byte(nil), batches...)
	b[at] ^= 1
	first := b[:12+binary.BigEndian.Uint32(b[8:])]
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(first[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

func TestVerifyComparesTransactions(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		old := r.Kafka("old", kafkamodel.Options{})
		p, producer := old.CreateTopic("t", 1).Partition(0), kafkamodel.Producer{ID: 7, Transactional: true}
		p.AppendAs(producer, "a=aborted")
		p.Abort(producer)
		p.AppendAs(producer, "a=open")
		s := copied(r, old)
		s.checkVerified("t", 1, "")
		s.do("failover", "topic=t", "accept_loss=true")
		p.Commit(producer)
		must(r.T, s.Client().ProduceSync(r.T.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		s.checkVerified("t", 1, "transaction")
	})
}

func TestVerifyKnowsCompaction(t *testing.T) {
	for policy, want := range map[string]string{"compact": "", "delete": "missing record"} {
		t.Run(policy, func(t *testing.T) {
			inproc.Run(t, testnode.Start, func(r *inproc.Env) {
				old := r.Kafka("old", kafkamodel.Options{})
				p := old.CreateTopic("t", 1, "cleanup.policy="+policy).Partition(0)
				p.Append("a=1", "b=1", "c=1", "b=", "d=1", "e=1")
				s := copied(r, old)
				p.Append("a=2", "f=1") // the copy lacks the record that supersedes the first one
				p.Compact(kafkamodel.Cleaning{Tombstones: true})
				s.checkVerified("t", map[string]int64{"compact": 3}[policy], want)
				if want != "" {
					return
				}
				p.Append("c=", "g=1")
				p.Compact(kafkamodel.Cleaning{Tombstones: true})
				s.checkVerified("t", 2, "missing key")
			})
		})
	}
}

func TestHealthAndMetricsNameProblems(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		old := r.Kafka("old", kafkamodel.Options{})
		old.CreateTopic("carts", 1)
		old.CreateTopic("orders", 1).Partition(0).Append("a=1")
		s := mirrorOf(r, 1, old.Addrs())
		s.await("orders", api.MirrorStateMirroring)
		s.awaitHealth()
		old.DeleteTopic("carts")
		s.healthExplains(finding.MirrorStopped.Name)
		s.shows(`chronik_mirror_stopped_partitions{mirror="old",reason="deleted"} 1`, "/metrics")
		p := old.Topic("orders").Partition(0)
		p.Withhold(true)
		p.Append("b=1", "c=1")
		s.shows(`chronik_mirror_lag_records{mirror="old",partition="0",topic="orders"} 2`, "/metrics")
		r.Net.Cut(inproc.Everyone, old.Addrs()...)
		mentions(r.T, s.awaitProblem(finding.MirrorWaits.Name).Text, "orders-0")
		s.shows(`"kind":"`+finding.MirrorWaits.Name+`"`, "/v1/overview")
		r.Net.Heal(inproc.Everyone, old.Addrs()...)
		p.Withhold(false)
		s.do("failover", "topic=carts", "accept_loss=true")
		s.awaitHealth()
	})
}
