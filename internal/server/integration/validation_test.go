//go:build integration

package integration

import (
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/record"
)

func TestIDs(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values, keys)
		s.expect("orders", invalidRecord, schemaRecord(1, order))
		s.register("other", orderSchema)
		s.expect("orders", invalidRecord, schemaRecord(1, order))
		s.register("orders-value", orderSchema)
		s.expect("orders", accepted, schemaRecord(1, order), schemaRecord(1, "any content"), record.Record{}) // rule 1
		s.expect("orders", invalidRecord, schemaRecord(1, order), schemaRecord(2, order))
		s.expect("orders", invalidRecord, record.Record{Value: []byte{}})
		s.expectEnd("orders", 3)

		tombstone := record.Record{Key: schemaRecord(1, order).Value}
		s.expect("orders", invalidRecord, tombstone)
		testkit.NoErr(s.t, s.Registry(http.MethodPut, 2, "/config/orders-key", `{"alias":"other"}`, nil))
		s.expect("orders", accepted, tombstone)

		guid := md5.Sum([]byte(`"string"`))
		inHeader := withHeader("__value_schema_id", "\x01"+string(guid[:]), order)
		s.create("texts", values, content)
		s.expect("texts", invalidRecord, inHeader)
		s.register("texts-value", `"string"`)
		s.expect("texts", accepted, inHeader)
		s.expect("orders", invalidRecord, inHeader)
		s.expect("texts", invalidRecord, withHeader("__value_schema_id", "\x01short", order))

		if err := s.Registry(http.MethodPost, 2, "/chronik/claims", "[]", nil); err == nil {
			s.t.Error("a client may ask about all subjects")
		}
	})
}

func TestDeletedSubjects(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values)
		for _, busy := range []bool{false, true} {
			r := schemaRecord(s.register("orders-value", orderSchema), order)
			s.expect("orders", accepted, r)
			s.deleteSubject("orders-value")
			if busy {
				time.Sleep(11 * time.Second)
				s.expect("orders", accepted, r) // it does not wait for the refresh
				time.Sleep(time.Second)
			} else {
				time.Sleep(31 * time.Second)
			}
			s.expect("orders", invalidRecord, r)
		}
	})
}

func TestContent(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("avro", values, content)
		s.register("shop%2Forder", orderSchema)
		id := s.register("avro-value", `{"type":"array","items":"shop.Order"}`,
			`"references":[{"name":"shop.Order","subject":"shop/order","version":1}]`)
		long := "\x02" + string(binary.AppendVarint(nil, 100_000)) + strings.Repeat("x", 100_000) + "\x00"
		good, bad := schemaRecord(id, long), schemaRecord(id, "\x02\x06t")
		for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.Lz4, record.Zstd} {
			batch := buildBatch(&record.Builder{Codec: codec}, good, bad, good, schemaRecord(99, ""))
			got := s.send(9, "avro", batch).ErrorRecords
			if len(got) != 2 || got[0].RelativeOffset != 1 || got[1].RelativeOffset != 3 {
				s.t.Fatalf("%v: %+v", codec, got)
			}
			testkit.Golden(s.t, "the error of a record", *got[0].ErrorMessage)
			s.send(9, "avro", buildBatch(&record.Builder{Codec: codec}, good, good))
		}
		s.expectEnd("avro", 10)

		s.create("nulls", values, content)
		id = s.register("nulls-value", `{"type":"array","items":"null"}`)
		many := schemaRecord(id, string(binary.AppendVarint(nil, 600_000))+"\x00")
		s.expect("nulls", accepted, many)
		s.expect("nulls", invalidRecord, many, many) // rule 7
	})
}

func TestEncryption(t *testing.T) {
	const (
		fields  = `"ruleSet":{"domainRules":[{"name":"e","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT"}]}`
		payload = `"ruleSet":{"encodingRules":[{"name":"e","kind":"TRANSFORM","type":"ENCRYPT_PAYLOAD"}]}`
		json    = `"schemaType":"JSON"`
	)
	withValidationSite(t, func(s *validationSite) {
		for i, c := range []struct{ text, more, want string }{
			{orderSchema, fields, invalidRecord},
			{orderSchema, payload, accepted},
			{`{"maxLength":3}`, json, invalidRecord},
			{`{"maxLength":3}`, json + "," + fields, accepted},
		} {
			topic := fmt.Sprint("t", i)
			s.create(topic, values, content)
			s.expect(topic, c.want, schemaRecord(s.register(topic+"-value", c.text, c.more), `"c2VjcmV0"`))
		}
	})
}

func TestStrategies(t *testing.T) {
	const proto = `syntax = "proto3"; package shop; message A { int32 n = 1; } message B { string s = 1; }`
	withValidationSite(t, func(s *validationSite) {
		s.create("any", values, content, strategy+"RecordNameStrategy")
		s.create("own", values, strategy+"TopicRecordNameStrategy", "confluent.schema.validation.context.name=default")
		avro := schemaRecord(s.register("shop.Order", orderSchema), order)
		json := schemaRecord(s.register("Note", `{"title":"Note"}`, `"schemaType":"JSON"`), "{}")
		id := s.register("shop.B", proto, `"schemaType":"PROTOBUF"`)
		b := schemaRecord(id, "\x02\x02\x0a\x01x")
		inHeader := withHeader("__value_schema_id", string(schemaRecord(id, "\x02\x02").Value), "\x0a\x01x")
		s.expect("any", accepted, avro, json, b, inHeader)
		s.expect("any", invalidRecord, b, schemaRecord(id, "\x00\x08\x01"))
		s.expect("any", invalidRecord, schemaRecord(id, "\x02\x02\x08\x01"))
		s.expect("any", invalidRecord, schemaRecord(s.register("any-value", `{}`, `"schemaType":"JSON"`), "{}"))
		s.expect("any", accepted, schemaRecord(s.register("string", `"string"`), "\x02x"))
		s.expect("own", accepted, schemaRecord(s.register("own-array", `{"type":"array","items":"int"}`), "\x00"))
		s.expect("any", invalidRecord, schemaRecord(s.register("number", `"long"`), "\x02"))
		s.expect("own", invalidRecord, avro)
		s.register("own-shop.Order", orderSchema)
		s.expect("own", accepted, avro)
	})
}

// Java's serializer does not count the map, so its index 1 means B. Others mean A.
func TestNestedMessageBehindAMap(t *testing.T) {
	const (
		proto = `syntax = "proto3"; message M { map<string, string> tags = 1;
			message A { int32 n = 1; } message B { string s = 1; } }`
		protobuf          = `"schemaType":"PROTOBUF"`
		second, third     = "\x04\x00\x02", "\x04\x00\x04"
		ofA, ofB, neither = "\x08\x01", "\x0a\x01x", "\x0dabcd"
	)
	withValidationSite(t, func(s *validationSite) {
		s.create("topic", values, content)
		id := s.register("topic-value", proto, protobuf)
		inHeader := withHeader("__value_schema_id", string(schemaRecord(id, second).Value), ofB)
		s.expect("topic", accepted, schemaRecord(id, second+ofA), schemaRecord(id, second+ofB),
			schemaRecord(id, third+ofB), inHeader)
		s.expect("topic", invalidRecord, schemaRecord(id, second+neither))
		s.expect("topic", invalidRecord, schemaRecord(id, third+ofA))

		s.create("named", values, content, strategy+"RecordNameStrategy")
		s.register("M.B", proto, protobuf)
		s.expect("named", accepted, schemaRecord(id, second+ofB), inHeader)
		began := time.Now()
		for range 100 {
			s.expect("named", accepted, schemaRecord(id, second+ofB))
		}
		if took := time.Since(began); took >= 900*time.Millisecond {
			s.t.Errorf("100 requests took %v, so each has waited for a lookup", took)
		}
		// The subject of A lacks the schema.
		s.expect("named", invalidRecord, schemaRecord(id, second+ofA))
		s.register("M.A", proto, protobuf)
		s.expect("named", accepted, schemaRecord(id, second+ofA), schemaRecord(id, second+ofB))
	})
}

// TestOldMessages also shows that the second pass keeps the time of the broker.
func TestOldMessages(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values, "message.timestamp.type=LogAppendTime")
		send := func(id int32) kmsg.ProduceResponseTopicPartition {
			set := (&kmsg.MessageV1{Magic: 1, Value: schemaRecord(id, order).Value}).AppendTo(nil)
			binary.BigEndian.PutUint32(set[8:], uint32(len(set)-12))
			binary.BigEndian.PutUint32(set[12:], crc32.ChecksumIEEE(set[16:]))
			return s.send(2, "orders", set)
		}
		good, bad := send(s.register("orders-value", orderSchema)), send(99)
		if good.ErrorCode != 0 || good.LogAppendTime <= 0 || bad.ErrorCode != kerr.InvalidRecord.Code {
			s.t.Errorf("%+v, %+v", good, bad)
		}
	})
}

func TestRegistryIsAway(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("known", values, content)
		s.create("new", values)
		s.create("counted", values, counting)
		s.register("new-value", orderSchema)
		r := schemaRecord(s.register("known-value", orderSchema), order)
		s.expect("known", accepted, r)

		// The registry loses its majority. So does the metadata, which a producer needs for its id.
		producer := s.r.Client([]string{s.Addr(1)})
		testkit.NoErr(s.t, producer.ProduceSync(s.t.Context(), &kgo.Record{Topic: "known", Value: r.Value}).FirstErr())
		s.Crash(2, 3)
		time.Sleep(time.Minute)
		s.expect("known", accepted, r)
		time.Sleep(10 * time.Second)

		began := time.Now()
		s.expect("known", accepted, r)
		s.expect("known", invalidRecord, schemaRecord(1, ""))
		s.expect("new", "NOT_ENOUGH_REPLICAS", r)
		s.expect("counted", accepted, r)
		if waited := time.Since(began); waited >= time.Second || s.metric("unchecked_records_total") != 1 {
			s.t.Errorf("the requests have waited for %v, or the unchecked record is not counted", waited)
		}

		result := make(chan error, 1)
		producer.Produce(s.t.Context(), &kgo.Record{Topic: "new", Value: r.Value},
			func(_ *kgo.Record, err error) { result <- err })
		time.Sleep(10 * time.Second)
		s.Start(2, 3)
		s.AwaitReady()
		testkit.NoErr(s.t, <-result)
		s.expectEnd("new", 1)
	})
}

func TestFloodOfUnknownIDs(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values)
		began := time.Now()
		var wg sync.WaitGroup
		for client := range int32(40) {
			wg.Go(func() {
				for batch := range int32(5) {
					var records []record.Record
					for i := range int32(100) {
						records = append(records, schemaRecord(client<<16|batch<<8|i, order))
					}
					message := s.expectCode("orders", invalidRecord, records...)
					testkit.Golden(s.t, "each batch", message, testkit.MaskPattern(`id \d+`, "id <n>"))
				}
			})
		}
		wg.Wait()
		lookups := s.metric("lookups_total")
		if most := 1 + int(time.Since(began)/(10*time.Millisecond)); lookups > min(most, 100) {
			s.t.Errorf("%d lookups in %v", lookups, time.Since(began))
		}
		time.Sleep(time.Minute)
		if now := s.metric("lookups_total"); now > lookups+1 {
			s.t.Errorf("an idle node has made %d lookups", now-lookups)
		}
	})
}

func TestIdempotentProducer(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values)
		r := schemaRecord(s.register("orders-value", orderSchema), order)
		producer, _, err := s.Client().ProducerID(s.t.Context())
		testkit.NoErr(s.t, err)
		batch := func(sequence int32, r record.Record) []byte {
			var b record.Builder
			b.SetProducer(producer, 0, sequence)
			return buildBatch(&b, r)
		}

		// The first batch waits for a lookup. The second one needs none, and must not overtake it.
		conn := testkit.Must(s.r.Connect(s.Addr(1)))
		frame := func(b []byte) []byte {
			return new(kmsg.RequestFormatter).AppendRequest(nil, produceRequest(9, "orders", b), 1)
		}
		go func() { _, _ = io.Copy(io.Discard, conn) }()
		testkit.Must(conn.Write(slices.Concat(frame(batch(0, r)), frame(batch(1, record.Record{})))))
		time.Sleep(5 * time.Second)
		testkit.NoErr(s.t, conn.Close())
		s.expectEnd("orders", 2)

		s.deleteSubject("orders-value")
		time.Sleep(time.Minute)
		if got := s.send(9, "orders", batch(0, r)); got.ErrorCode != 0 || got.BaseOffset != 0 {
			s.t.Errorf("the retry of a stored batch: %+v", got)
		}
		if got := s.send(9, "orders", batch(2, r)); got.ErrorCode != kerr.InvalidRecord.Code {
			s.t.Errorf("a new batch: %+v", got)
		}
		s.send(9, "orders", batch(2, record.Record{})) // the refusal has not used the sequence
		s.expectEnd("orders", 3)
	})
}

func TestTransactions(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values)
		good := schemaRecord(s.register("orders-value", orderSchema), order).Value
		ctx, cl := s.t.Context(), s.Client(kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("orders"))
		testkit.NoErr(s.t, cl.BeginTransaction())
		testkit.NoErr(s.t, cl.ProduceSync(ctx, kgo.SliceRecord(good)).FirstErr())
		if err := cl.ProduceSync(ctx, kgo.StringRecord("text")).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
			s.t.Errorf("an invalid record: %v", err)
		}
		testkit.NoErr(s.t, cl.EndTransaction(ctx, kgo.TryAbort))
		testkit.NoErr(s.t, cl.BeginTransaction())
		testkit.NoErr(s.t, cl.ProduceSync(ctx, kgo.SliceRecord(good)).FirstErr())
		testkit.NoErr(s.t, cl.EndTransaction(ctx, kgo.TryCommit))
		time.Sleep(5 * time.Second)
		s.expectEnd("orders", 4) // with two markers
	})
}

func TestCounting(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("orders", values, content, counting)
		id := s.register("orders-value", `{"additionalProperties":false}`, `"schemaType":"JSON"`)
		for i, text := range []string{`{}`, `{"secret":1}`, `{"secret":2}`} {
			cl := s.Client(kgo.ClientID(fmt.Sprint("shop\x1b-", i)), kgo.DefaultProduceTopic("orders"))
			testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), kgo.SliceRecord(schemaRecord(id, text).Value)).FirstErr())
		}
		s.expectEnd("orders", 3)
		s.expectNote("orders")
		if n := s.metric(`invalid_records_total{action="counted"}`); n != 2 {
			s.t.Errorf("%d records are counted", n)
		}
	})
}

// dueIn returns a record of this minute's beginning, and delays it. The time within the minute depends on the elections.
func dueIn(d time.Duration) record.Record {
	at := time.Now().Truncate(time.Minute)
	r := withHeader(record.DeliverAtHeader, fmt.Sprint(at.Add(d).UnixMilli()), "")
	r.Timestamp = at.UnixMilli()
	return r
}

func TestDeliveryTimes(t *testing.T) {
	const delays, hour = "share.deliver.at.enable=true", "retention.ms=3600000"
	withValidationSite(t, func(s *validationSite) {
		s.create("jobs", delays, hour)
		s.create("stamped", delays, hour, "message.timestamp.type=LogAppendTime")
		s.create("forever", delays, "retention.ms=-1")
		s.create("plain", hour, values, counting)
		unreadable, old := withHeader(record.DeliverAtHeader, "soon", ""), dueIn(40*time.Minute)
		old.Timestamp -= (30 * time.Minute).Milliseconds()
		s.expect("jobs", accepted, dueIn(59*time.Minute), dueIn(-time.Hour), record.Record{})
		s.expect("jobs", invalidRecord, dueIn(0), unreadable)
		s.expect("jobs", invalidRecord, dueIn(61*time.Minute))
		s.expect("jobs", invalidRecord, old)
		s.expect("stamped", accepted, old)
		s.expect("forever", accepted, dueIn(1000*time.Hour))
		s.expect("plain", accepted, unreadable, dueIn(2*time.Hour))
	})
}

// The notes name the schema and the field, but no content: neither a value, nor a key of a map, nor an unknown id.
func TestNotesNameTheField(t *testing.T) {
	const document = `{"$schema":"http://json-schema.org/draft-07/schema#","required":["id"],"properties":{` +
		`"created":{"format":"date-time"},"tags":{"additionalProperties":{"items":{"type":"integer"}}}},` +
		`"patternProperties":{"^id$":{}},"additionalProperties":false}`
	const proto = `syntax = "proto3"; message Order { string item = 1; }`
	withValidationSite(t, func(s *validationSite) {
		s.create("json", values, content)
		s.create("avro", values, content)
		s.create("proto", values, content)
		json := s.register("json-value", document, `"schemaType":"JSON"`)
		avro := s.register("avro-value", orderSchema)
		protobuf := s.register("proto-value", proto, `"schemaType":"PROTOBUF"`)
		for _, c := range []struct {
			topic  string
			record record.Record
		}{
			{"json", schemaRecord(json, `{"id":1,"created":"secret"}`)},
			{"json", schemaRecord(json, `{"id":1,"tags":{"secret":[1,"secret"]}}`)},
			{"json", schemaRecord(json, `{"id":1,"secret":1}`)},
			{"json", schemaRecord(json, `{}`)},
			{"json", schemaRecord(json, `secret`)},
			{"json", schemaRecord(avro, order)},
			{"json", schemaRecord(7654321, order)},
			{"avro", schemaRecord(avro, "\x40secret")},
			{"proto", schemaRecord(protobuf, "\x00\x08\x01")},
		} {
			s.expect(c.topic, invalidRecord, c.record)
			s.expectNote(c.topic)
		}
		if logs := s.r.Logs(); strings.Contains(logs, "secret") || strings.Count(logs, "sends invalid records") < 3 {
			s.t.Errorf("the logs: %.3000s", logs)
		}
	})
}

func TestInvalidDeliveryTimesAreReported(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("jobs", "share.deliver.at.enable=true", "retention.ms=3600000", values, counting)
		at := func(text string) record.Record { return withHeader(record.DeliverAtHeader, text, "") }
		s.expect("jobs", invalidRecord, at("secret"), at("1893456000000.5"), record.Record{Value: []byte("text")})
		s.expectNote("jobs")
		s.expect("jobs", invalidRecord, dueIn(2*time.Hour))
		s.expectNote("jobs")

		refused := s.metric(`invalid_records_total{action="refused"}`)
		if stored := s.metric(`invalid_records_total{action="counted"}`); refused != 3 || stored != 0 {
			s.t.Errorf("%d records are refused, and %d stored", refused, stored)
		}
		logs := s.r.Logs()
		if strings.Count(logs, record.DeliverAtHeader) != 1 || strings.Contains(logs, "secret") {
			s.t.Errorf("the logs: %.3000s", logs)
		}
	})
}

func TestAllInvalidWritersAreListed(t *testing.T) {
	withValidationSite(t, func(s *validationSite) {
		s.create("strict", values)
		s.create("lenient", values, counting)
		const clients = 14
		for i := range clients {
			cl := s.Client(kgo.ClientID(fmt.Sprintf("app-%c", 'g'+i)))
			for _, topic := range []string{"strict", "lenient"} {
				err := cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: []byte("text")}).FirstErr()
				if errors.Is(err, kerr.InvalidRecord) != (topic == "strict") {
					s.t.Fatalf("%s: %v", topic, err)
				}
			}
		}

		for topic, want := range map[string]struct {
			action           string
			written, refused int64
		}{"strict": {"refused", 0, 1}, "lenient": {"counted", 1, 0}} {
			var list adminapi.ClientList
			testkit.NoErr(s.t, s.Get(2, "/v1/clients?topic="+topic, &list))
			if len(list.Clients) != clients || len(list.InvalidWriters) != clients {
				s.t.Fatalf("%s has %d writers, %d invalid", topic, len(list.Clients), len(list.InvalidWriters))
			}
			w, invalid := list.Clients[0].Writes[0], list.InvalidWriters[0]
			if w.Records.Total != want.written || w.Refused != want.refused || invalid.Action != want.action ||
				invalid.Records != 1 {
				s.t.Errorf("%s: %+v, %+v", topic, w, invalid)
			}
			testkit.Golden(s.t, "cause in "+topic, invalid.Cause)
		}

		var one adminapi.ClientList
		testkit.NoErr(s.t, s.Get(2, "/v1/clients?topic=strict&client_id=app-h&user=ANONYMOUS", &one))
		if len(one.InvalidWriters) != 1 {
			s.t.Errorf("the filter finds %+v", one.InvalidWriters)
		}
	})
}
