//go:build integration

package integration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/schema"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const (
	values   = "confluent.value.schema.validation=true"
	keys     = "confluent.key.schema.validation=true"
	content  = "schema.validation.content=true"
	counting = "schema.validation.mode=count"
	strategy = "confluent.value.subject.name.strategy=io.confluent.kafka.serializers.subject."

	orderSchema = `{"type":"record","name":"shop.Order","fields":[{"name":"item","type":"string"}]}`
	order       = "\x06tea"

	accepted      = ""
	invalidRecord = "INVALID_RECORD"
)

// validationSite is a cluster whose topics are on node 1. Its registry begins on node 3.
type validationSite struct {
	*inproc.Cluster
	r *inproc.Env
	t *testing.T
}

func withValidationSite(t *testing.T, test func(s *validationSite)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := &validationSite{r.Cluster("site", 3, nil), r, r.T}
		s.createOn(3, "_schemas", "cleanup.policy=compact")
		test(s)
	})
}

func (s *validationSite) create(topic string, settings ...string) { s.createOn(1, topic, settings...) }

func (s *validationSite) createOn(node int32, topic string, settings ...string) {
	s.t.Helper()
	wanted := kmsg.CreateTopicsRequestTopic{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{node}}},
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		wanted.Configs = append(wanted.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{wanted}}
	resp := testkit.Must(s.Request(1, req)).(*kmsg.CreateTopicsResponse)
	testkit.NoErr(s.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	s.r.Eventually(time.Minute, "a leader", func() error {
		_, err := s.Leader(topic, 0)
		return err
	})
	time.Sleep(time.Second)
}

// register registers a schema through node 2. more has further members of the request.
func (s *validationSite) register(subject, text string, more ...string) int32 {
	s.t.Helper()
	var answer struct{ ID int32 }
	body := "{" + strings.Join(append(more, fmt.Sprintf(`"schema":%q`, text)), ",") + "}"
	testkit.NoErr(s.t, s.Registry(http.MethodPost, 2, "/subjects/"+subject+"/versions", body, &answer))
	return answer.ID
}

func (s *validationSite) deleteSubject(subject string) {
	s.t.Helper()
	testkit.NoErr(s.t, s.Registry(http.MethodDelete, 2, "/subjects/"+subject, "", nil))
}

func schemaRecord(id int32, payload string) record.Record {
	return record.Record{Value: schema.Join(id, []byte(payload))}
}

func withHeader(key, header, payload string) record.Record {
	return record.Record{Value: []byte(payload), Headers: []record.HeaderField{{Key: key, Value: []byte(header)}}}
}

func buildBatch(b *record.Builder, records ...record.Record) []byte {
	for _, r := range records {
		r.Timestamp = cmp.Or(r.Timestamp, time.Now().UnixMilli())
		b.Append(r)
	}
	return testkit.Must(b.Build())
}

func produceRequest(version int16, topic string, batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: version, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
}

func (s *validationSite) send(version int16, topic string, batch []byte) kmsg.ProduceResponseTopicPartition {
	resp := testkit.Must(s.Request(1, produceRequest(version, topic, batch))).(*kmsg.ProduceResponse)
	return resp.Topics[0].Partitions[0]
}

// expect sends a batch once. want is its error code. The message is in the golden file.
func (s *validationSite) expect(topic, want string, records ...record.Record) {
	s.t.Helper()
	if message := s.expectCode(topic, want, records...); want != accepted {
		testkit.GoldenStep(s.t, topic, message, testkit.MaskDurations)
	}
}

// expectCode is expect without the golden file. It returns the message.
func (s *validationSite) expectCode(topic, want string, records ...record.Record) (message string) {
	s.t.Helper()
	got := accepted
	if answer := s.send(9, topic, buildBatch(&record.Builder{}, records...)); answer.ErrorCode != 0 {
		got, message = kerr.TypedErrorForCode(answer.ErrorCode).Message, *cmp.Or(answer.ErrorMessage, new(""))
	}
	if got != want {
		s.t.Errorf("%s: got %q, want %q: %s", topic, got, want, message)
	}
	return message
}

func (s *validationSite) expectEnd(topic string, want int64) {
	s.t.Helper()
	ends := testkit.Must(kadm.NewClient(s.Client()).ListEndOffsets(s.t.Context(), topic))
	if got := ends[topic][0].Offset; got != want {
		s.t.Errorf("%s ends at %d, want %d", topic, got, want)
	}
}

// page returns a page of node 1, which must have these texts.
func (s *validationSite) page(path string, texts ...string) (page string) {
	s.t.Helper()
	testkit.NoErr(s.t, s.Get(1, path, &page))
	for _, text := range texts {
		if !strings.Contains(page, text) {
			s.t.Errorf("%s lacks %q: %.3000s", path, text, page)
		}
	}
	return page
}

func (s *validationSite) metric(name string) (n int) {
	_, rest, _ := strings.Cut(s.page("/metrics"), "\nchronik_validation_"+name+" ")
	testkit.Must(fmt.Sscan(rest, &n))
	return n
}

// expectNote waits for the next report of the nodes, and compares its notes about a topic with the golden file. The
// report must have no content of a record.
func (s *validationSite) expectNote(topic string) {
	s.t.Helper()
	time.Sleep(10 * time.Second)
	page := s.page("/v1/health", `"kind":"invalid_records"`)
	if strings.Contains(page, "secret") {
		s.t.Errorf("the health has content of a record: %s", page)
	}

	var h api.Health
	testkit.NoErr(s.t, json.Unmarshal([]byte(page), &h))
	var notes string
	for _, p := range h.Problems {
		if p.Kind == "invalid_records" && slices.Contains(p.Topics, topic) {
			notes += p.Text + "\n"
		}
	}
	testkit.GoldenStep(s.t, "note about "+topic, notes, testkit.MaskDurations)
}
