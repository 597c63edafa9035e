//go:build integration

package integration

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/security/acl"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const (
	deadLetterTopic = "errors.deadletterqueue.topic.name"
	deadLetterCopy  = "errors.deadletterqueue.copy.record.enable"
	allowed         = "errors.deadletterqueue.group.enable"
)

// set changes one setting of a topic, or of the group "jobs".
func (s *shareSite) set(of, name, value string) {
	s.t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: of,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}
	if of == "jobs" {
		resource.ResourceType = kmsg.ConfigResourceTypeGroupConfig
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp := testkit.Must(s.Request(s.Running()[0], req)).(*kmsg.IncrementalAlterConfigsResponse)
	testkit.NoErr(s.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

// createForDeadLetters makes a topic that allows dead-letter records. settings are further names and values.
func (s *shareSite) createForDeadLetters(name string, settings ...string) {
	configs := map[string]*string{allowed: new("true")}
	for i := 0; i < len(settings); i += 2 {
		configs[settings[i]] = &settings[i+1]
	}
	testkit.Must(s.admin.CreateTopic(s.t.Context(), 1, -1, configs, name))
}

// deadLetters returns the records of a topic.
func (s *shareSite) deadLetters(topic string) (all []*kgo.Record) {
	cl := s.Client(kgo.ConsumeTopics(topic))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 20*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		all = append(all, cl.PollFetches(ctx).Records()...)
	}
	return all
}

// expectDeadLetters compares the dead-letter records of a topic: "offset:key", and in brackets the reason why the copy
// is omitted.
func (s *shareSite) expectDeadLetters(topic, want string) {
	s.t.Helper()
	var words []string
	for _, r := range s.deadLetters(topic) {
		word := fmt.Sprintf("%s:%s", r.Headers[2].Value, r.Key)
		if h := r.Headers[6]; h.Key == api.DeadLetterHeaderOmitted {
			word += fmt.Sprintf("(%s)", h.Value)
		}
		words = append(words, word)
	}
	if got := strings.Join(words, " "); got != want {
		s.t.Fatalf("the dead-letter records are %q, want %q", got, want)
	}
}

// problems returns a line for each problem of dead-letter records in the cluster's health.
func (s *shareSite) problems() (lines string) {
	var state api.Health
	if err := s.Get(s.Running()[0], "/v1/health", &state); err != nil {
		return err.Error()
	}
	for _, p := range state.Problems {
		if strings.HasPrefix(p.Kind, "dead_letters") || strings.HasPrefix(p.Kind, "jobs_") {
			lines += fmt.Sprintf("%s %s: %s; %s\n", p.Level, p.Kind, p.Text, p.Advice)
		}
	}
	return lines
}

// expectProblem waits until the health has a problem of this level and kind. Several causes have one kind, so
// it compares the texts with the golden file.
func (s *shareSite) expectProblem(level, kind string) {
	s.t.Helper()
	time.Sleep(15 * time.Second) // the nodes drop an earlier cause
	var got string
	s.r.Eventually(45*time.Second, "the verdict has "+kind, func() error {
		if got = s.problems(); !strings.Contains(got, level+" "+kind) {
			return fmt.Errorf("it says: %s", got)
		}
		return nil
	})
	testkit.GoldenStep(s.t, kind, got, testkit.MaskPattern(`\d+ bytes`, "<n> bytes"))
}

func (s *shareSite) awaitNoProblem() {
	s.t.Helper()
	s.r.Eventually(time.Minute, "the verdict has no problem of the group", func() error {
		if got := s.problems(); got != "" {
			return fmt.Errorf("it says: %s", got)
		}
		return nil
	})
}

// expectStart waits until the group has this start offset and lag.
func (s *shareSite) expectStart(start, lag int64) {
	s.t.Helper()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "jobs"}}
	s.r.Eventually(time.Minute, fmt.Sprint("the group starts at ", start), func() error {
		resp, err := req.RequestWith(s.t.Context(), s.client)
		if err != nil || len(resp.Groups[0].Topics) == 0 {
			return fmt.Errorf("%+v: %w", resp, err)
		}
		if p := resp.Groups[0].Topics[0].Partitions[0]; p.StartOffset != start || p.Lag != lag {
			return fmt.Errorf("%+v", p)
		}
		return nil
	})
}

// reject lets a member reject the offsets up to last, and leave.
func (s *shareSite) reject(last int64) {
	s.t.Helper()
	a := s.join("a")
	a.gets(fmt.Sprintf("0-%dx1", last))
	a.gets("", ackOf(0, last, sharestate.Reject))
	testkit.NoErr(s.t, a.conn.Close())
	s.heartbeat("a", -1)
}

// The first six headers are those that Kafka 4.4 writes.
func TestDeadLettersHaveTheHeadersOfKafka(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, "share.delivery.count.limit", "2")
		s.createForDeadLetters("dlq.work")
		s.produce(s.client, 0, "a", "b", "c")
		a := s.join("a")
		a.gets("0-2x1")
		s.set("jobs", deadLetterTopic, "dlq.work") // it also holds for records that are in flight
		a.gets("2-2x2", ackOf(0, 0, sharestate.Accept), ackOf(1, 1, sharestate.Reject), ackOf(2, 2, sharestate.Release))
		s.expectStart(2, 1)
		s.set("jobs", deadLetterCopy, "true")
		testkit.NoErr(s.t, a.conn.Close())
		s.expectStart(3, 0)
		got := ""
		for _, r := range s.deadLetters("dlq.work") {
			got += fmt.Sprintf("%s=%s %v %s\n", r.Key, r.Value, r.Value == nil, r.Headers)
		}
		const form = "[{__dlq.errors.topic work} {__dlq.errors.partition 0} {__dlq.errors.offset %d} " +
			"{__dlq.errors.group jobs} {__dlq.errors.delivery.count %[1]d} {__dlq.errors.message %s} " +
			"{__chronik.topic.id %x}]\n"
		want := "= true " + fmt.Sprintf(form, 1, "Offset rejected by client.", s.topic) +
			"c=v false " + fmt.Sprintf(form, 2, "Offset delivery count exceeded the threshold.", s.topic)
		if got != want {
			s.t.Errorf("the dead-letter records are\n%swant\n%s", got, want)
		}
	})
}

// Kafka drops the dead-letter record in each of these cases, or writes dead-letter records without an end.
func TestDeadLettersWaitUntilTheirTopicIsRepaired(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(map[string]*string{allowed: new("true")}, deadLetterTopic, "dlq.missing")
		s.createForDeadLetters("other")
		s.createForDeadLetters("dlq.off", allowed, "false")
		s.createForDeadLetters("dlq.compacted", "cleanup.policy", "compact")
		s.createForDeadLetters("dlq.tiny", "max.message.bytes", "100")
		s.expectProblem(api.LevelNote, finding.DeadLettersWait.Name)
		s.set("jobs", deadLetterTopic, "work")
		s.join("early").gets("")
		s.expectProblem(api.LevelNote, finding.DeadLettersWait.Name)
		s.heartbeat("early", -1)
		s.produce(s.client, 0, "a", "b")
		s.reject(1)
		s.expectProblem(api.LevelWarning, finding.DeadLettersWait.Name)
		for _, topic := range []string{"dlq.missing", "other", "work", "dlq.compacted", "dlq.tiny", "dlq.off"} {
			s.set("jobs", deadLetterTopic, topic)
			s.expectProblem(api.LevelWarning, finding.DeadLettersWait.Name)
			s.expectStart(0, 2)
		}
		if got := s.problems(); strings.Count(got, "\n") != 1 {
			s.t.Errorf("one cause has these problems:\n%s", got)
		}
		s.set("dlq.off", allowed, "true")
		s.expectStart(2, 0)
		s.awaitNoProblem()
		s.expectDeadLetters("dlq.off", "0: 1:")
	})
}

// The topic works at first. Then it is compacted, and then deleted.
func TestDeadLettersOfATopicThatChanges(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work", deadLetterCopy, "true")
		s.createForDeadLetters("dlq.work")
		s.produce(s.client, 0, "a", "b")
		a := s.join("a")
		a.gets("0-1x1")
		s.set("dlq.work", "cleanup.policy", "compact")
		a.gets("", ackOf(0, 0, sharestate.Reject))
		s.expectStart(1, 1)
		s.expectProblem(api.LevelNote, finding.DeadLettersCompacted.Name)
		testkit.Must(s.admin.DeleteTopic(s.t.Context(), "dlq.work"))
		a.gets("", ackOf(1, 1, sharestate.Reject))
		s.expectProblem(api.LevelWarning, finding.DeadLettersWait.Name)
		s.createForDeadLetters("dlq.work")
		s.expectStart(2, 0)
		s.expectDeadLetters("dlq.work", "1:b")
		s.awaitNoProblem()
	})
}

func TestMissingTopicOfDeadLettersIsCreated(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		settings := map[string]string{"errors.deadletterqueue.auto.create.topics.enable": "true"}
		s := &shareSite{Cluster: r.Cluster("site", 1, settings), r: r, t: r.T}
		s.client = s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		s.admin = kadm.NewClient(s.client)
		s.create(nil, deadLetterTopic, "dlq.work")
		s.awaitNoProblem()
		s.produce(s.client, 0, "a")
		s.reject(0)
		s.expectStart(1, 0)
		s.expectDeadLetters("dlq.work", "0:")
	})
}

// As in Kafka, the node writes the dead-letter records, so the members need no permission for the dead-letter topic.
func TestDeadLettersNeedNoPermission(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work")
		s.createForDeadLetters("dlq.work")
		first := filepath.Join(s.t.TempDir(), "first")
		testkit.NoErr(s.t, os.WriteFile(first, []byte("root:a long password"), 0o600))
		s.Configure(func(c *config.Config) { c.Auth.FirstUser = first })
		s.Stop(1)
		s.Start(1)
		s.AwaitReady()
		root := testkit.Must(testnode.Broker(s.Cluster, 1).Source().Kafka(&acl.Client{User: "root"}))
		defer root.Close()
		rule := func(typ acl.Resource, name string, op acl.Operation) acl.ACL {
			return acl.ACL{
				Resource: typ, Name: name, Pattern: acl.Literal, Principal: "User:*", Host: acl.Wildcard,
				Operation: op, Permission: acl.Allow,
			}
		}
		operator, ctx := operate.New(root, nil), s.t.Context()
		testkit.NoErr(s.t, operator.CreateACLs(ctx, []acl.ACL{
			rule(acl.Topic, "work", acl.All), rule(acl.Group, "jobs", acl.All), rule(acl.Topic, "dlq.work", acl.Read),
		}))
		testkit.NoErr(s.t, operator.AlterSetting(ctx, kadm.SetConfig, operate.ACLMode, "on"))
		err := s.client.ProduceSync(ctx, &kgo.Record{Topic: "dlq.work"}).FirstErr()
		testkit.WantErr(s.t, err, kerr.TopicAuthorizationFailed)
		s.produce(s.client, 0, "a")
		s.reject(0)
		s.expectStart(1, 0)
		s.expectDeadLetters("dlq.work", "0:")
	})
}

// Rule Q13. An operator who removes the setting discards the dead-letter records.
func TestWaitingDeadLettersKeepTheirGroup(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.missing")
		s.produce(s.client, 0, "a")
		s.reject(0)
		remove := func() error { return testkit.Must(s.admin.DeleteGroups(s.t.Context(), "jobs")).Error() }
		testkit.WantErr(s.t, remove(), kerr.NonEmptyGroup)
		reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "jobs", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "work", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
		}}
		code := testkit.Must(reset.RequestWith(s.t.Context(), s.client)).ErrorCode
		testkit.WantErr(s.t, kerr.ErrorForCode(code), kerr.NonEmptyGroup)
		s.set("jobs", deadLetterTopic, "")
		s.expectStart(1, 0)
		testkit.NoErr(s.t, remove())
		if !strings.Contains(s.r.Logs(), "dead-letter records are discarded") {
			s.t.Error("the log does not name the discarded dead-letter records")
		}
	})
}

// The records are one batch. Their dead-letter records need several, and some lack their copies.
func TestDeadLettersOfRemovedAndLargeRecords(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work", deadLetterCopy, "true")
		var records []*kgo.Record
		for i, size := range []int{1, 1, 400, 400, 1000, 400} {
			value := make([]byte, size)
			testkit.Must(rand.NewChaCha8([32]byte{byte(i)}).Read(value))
			records = append(records, &kgo.Record{Topic: "work", Key: []byte{'a' + byte(i)}, Value: value})
		}
		testkit.NoErr(s.t, s.client.ProduceSync(s.t.Context(), records...).FirstErr())
		s.reject(5)
		testkit.Must(s.Request(1, &kmsg.DeleteRecordsRequest{
			TimeoutMillis: 5000,
			Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: "work", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}},
			},
		}))
		s.join("b").gets("") // the leader now skips to the start of the log
		s.createForDeadLetters("dlq.work", "max.message.bytes", "1000", "compression.type", "gzip")
		s.expectStart(6, 0)
		s.expectDeadLetters("dlq.work", "0:(removed) 1:(removed) 2:c 3:d 4:(too large) 5:f")
		s.expectProblem(api.LevelNote, finding.DeadLettersNoCopy.Name)
		time.Sleep(time.Hour)
		s.awaitNoProblem()
	})
}

func TestDeadLetterHasTheSchemaIDsOfItsCopy(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work", deadLetterCopy, "true")
		s.createForDeadLetters("dlq.work", "max.message.bytes", "1000", "compression.type", "uncompressed")
		headers := []kgo.RecordHeader{
			{Key: "__key_schema_id", Value: []byte("k1")},
			{Key: "trace", Value: []byte("t")},
			{Key: "__value_schema_id", Value: []byte("v2")},
		}
		huge := []kgo.RecordHeader{{Key: "__key_schema_id", Value: make([]byte, 1000)}}
		s.send(&kgo.Record{Topic: "work", Key: []byte("a"), Value: []byte("v"), Headers: headers},
			&kgo.Record{Topic: "work", Key: []byte("b"), Value: []byte("v")},
			&kgo.Record{Topic: "work", Key: []byte("c"), Value: make([]byte, 1000), Headers: headers},
			&kgo.Record{Topic: "work", Headers: huge})
		s.reject(3)
		s.expectStart(4, 0)

		var got []string
		for _, r := range s.deadLetters("dlq.work") {
			own := func(h kgo.RecordHeader) bool { return strings.Contains(h.Key, ".") }
			got = append(got, fmt.Sprintf("%s%s", r.Key, slices.DeleteFunc(r.Headers, own)))
		}
		want := []string{"a[{__key_schema_id k1} {__value_schema_id v2}]", "b[]", "[]", "[]"}
		if !slices.Equal(got, want) {
			s.t.Errorf("the keys and the copied headers are %q, want %q", got, want)
		}
	})
}

// The second value repeats itself at a distance that is beyond the window of gzip.
func TestDeadLetterHasTheCopyOfARecordThatFitsOnlyWithCompression(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		limit := "100000"
		s.create(map[string]*string{"max.message.bytes": &limit}, deadLetterTopic, "dlq.work", deadLetterCopy, "true")
		s.createForDeadLetters("dlq.work", "max.message.bytes", limit)
		noise := make([]byte, 50_000)
		testkit.Must(rand.NewChaCha8([32]byte{}).Read(noise))
		values := [][]byte{bytes.Repeat([]byte("job"), 100_000), bytes.Repeat(noise, 4), []byte("small")}
		for _, value := range values { // the zstd of franz-go has a small window, too
			b := record.Builder{Codec: record.Zstd}
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: value})
			batch := []kmsg.ProduceRequestTopicPartition{{Records: testkit.Must(b.Build())}}
			testkit.Must(s.Request(1, &kmsg.ProduceRequest{
				Version: 9, Acks: -1, TimeoutMillis: 5000,
				Topics: []kmsg.ProduceRequestTopic{{Topic: "work", Partitions: batch}},
			}))
		}
		s.workers(1, 20*time.Second, func(*kgo.Record) kgo.AckStatus { return kgo.AckReject })()
		s.expectStart(3, 0)

		var got [][]byte
		for _, r := range s.deadLetters("dlq.work") {
			got = append(got, r.Value)
		}
		if !slices.EqualFunc(got, values, bytes.Equal) {
			s.t.Errorf("the %d dead-letter records do not have the values of the jobs. %s", len(got), s.problems())
		}
	})
}

// Rules Q11 and Q12. Each node dies once while dead-letter records wait, so the source, the dead-letter topic and the
// coordinator all get new leaders. No member comes again.
func TestNextLeaderWritesTheDeadLetters(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(nil, deadLetterTopic, "dlq.work", deadLetterCopy, "true")
		s.createForDeadLetters("dlq.work", allowed, "false")
		s.produce(s.client, 0, "a", "b")
		s.reject(1)
		for node := 1; node <= 3; node++ {
			s.Crash(node)
			time.Sleep(10 * time.Second)
			s.Start(node)
			s.AwaitReady()
		}
		s.expectProblem(api.LevelWarning, finding.DeadLettersWait.Name)
		s.set("dlq.work", allowed, "true")
		s.Crash(testkit.Must(s.Leader("dlq.work", 0)))
		s.expectStart(2, 0)
		s.expectDeadLetters("dlq.work", "0:a 1:b")
	})
}
