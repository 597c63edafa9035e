//go:build integration

package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// customer is the erased key. Each of its values has it, too.
const customer = "customer-to-forget"

const eraseWithin = 2 * time.Minute

// withPrivateShop is withShop with short bounds for removed records, and further settings.
func withPrivateShop(t *testing.T, nodes int, more map[string]string, test func(*shop)) {
	t.Helper()
	settings := map[string]string{"group.partitions": "1", "object_store.keep": "1h", "object_store.grace": "2m"}
	maps.Copy(settings, more)
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := &shop{t: r.T, r: r, store: buckettest.NewMem()}
		s.Cluster = r.ClusterWithStore("shop", nodes, s.store, settings)
		s.connect()
		test(s)
	})
}

var codecs = []kgo.CompressionCodec{
	kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
}

// batches writes one batch for each pattern to partition 0. In a pattern, x is a record of the customer.
func (s *shop) batches(client *kgo.Client, topic string, patterns ...string) {
	s.t.Helper()
	for _, pattern := range patterns {
		results := make(chan error, len(pattern))
		for _, name := range pattern {
			key := strings.Replace(string(name), "x", customer, 1)
			r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(strings.Repeat("the data of "+key, 20))}
			client.Produce(s.t.Context(), r, func(_ *kgo.Record, err error) { results <- err })
		}
		testkit.NoErr(s.t, client.Flush(s.t.Context()))
		for range pattern {
			testkit.NoErr(s.t, <-results)
		}
	}
}

func (s *shop) producer(opts ...kgo.Opt) *kgo.Client {
	return s.Client(append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())...)
}

// plant writes records of the customer at each place of a batch, with each codec.
func (s *shop) plant(topic string) (records int64) {
	for _, codec := range codecs {
		client := s.producer(kgo.ProducerBatchCompression(codec))
		s.batches(client, topic, "xab", "cxd", "ef", "xx", "gx")
		client.Close()
	}
	return 5 * int64(len(codecs))
}

func (s *shop) askToErase(query string, keys ...string) (e api.Erasure, err error) {
	body := testkit.Must(json.Marshal(adminapi.ErasedKeys{Text: keys}))
	return e, s.Do(http.MethodPost, s.Running()[0], "/v1/erasures?"+query, bytes.NewReader(body), &e)
}

func (s *shop) erase(topics ...string) api.Erasure {
	s.t.Helper()
	e, err := s.askToErase("topic="+strings.Join(topics, "&topic="), customer)
	testkit.NoErr(s.t, err)
	return e
}

func (s *shop) receipt(id string) (e api.Erasure, err error) {
	return e, s.Get(s.Running()[0], "/v1/erasures/"+id, &e)
}

// awaitErased waits until an erasure has left the disks. No file may have the customer at that moment.
func (s *shop) awaitErased(id string) (e api.Erasure) {
	s.t.Helper()
	s.r.Eventually(5*waitTimeout, "the end of the erasure", func() (err error) {
		if e, err = s.receipt(id); err == nil && e.State == api.ErasurePending {
			err = fmt.Errorf("%+v", e)
		}
		return err
	})
	if files := s.FilesWith(customer); len(files) > 0 {
		s.t.Fatalf("the receipt says %s, but these files have the customer: %q", e.State, files)
	}
	return e
}

func (s *shop) objectsWith(text string) []string {
	return slices.DeleteFunc(s.store.Names(""), func(name string) bool { return !inproc.Has(s.store.Bytes(name), text) })
}

// content is a log without its markers, in a form that can be compared.
func (s *shop) content(topic string) (lines []string) {
	s.t.Helper()
	var log inproc.Log
	s.r.Eventually(waitTimeout, "the records of "+topic, func() (err error) {
		log, err = s.Read(topic, 0)
		if n := len(log.Records); err == nil && log.End > log.Start && (n == 0 || log.Records[n-1].Offset != log.End-1) {
			err = errors.New("no record or marker has the last offset") // a remote segment is not here yet
		}
		return err
	})
	for _, r := range slices.DeleteFunc(log.Records, func(r kafkamodel.Record) bool { return r.Marker }) {
		lines = append(lines, fmt.Sprintf("%d %s=%.40s at %d by %d in %d, aborted: %t", r.Offset, r.Key, r.Value, r.Time,
			r.Producer, r.Epoch, r.Aborted))
	}
	return append(lines, fmt.Sprint("from ", log.Start, " to ", log.Stable, " and ", log.End))
}

// others is the content that the erasure of the customer must leave.
func (s *shop) others(topic string) []string {
	return slices.DeleteFunc(s.content(topic), func(line string) bool { return strings.Contains(line, customer) })
}

func (s *shop) wantContent(topic string, want []string) {
	s.t.Helper()
	if got := s.content(topic); !slices.Equal(got, want) {
		s.t.Fatalf("%s has\n%s\nwant\n%s", topic, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (s *shop) wantEqualReplicas(topic string) {
	s.t.Helper()
	s.r.Eventually(waitTimeout, "equal replicas of "+topic, func() error {
		digests := map[api.Digest]bool{}
		for _, id := range s.Running() {
			var d api.Digest
			if err := s.Get(id, "/v1/digest?partition=0&topic="+topic, &d); err != nil {
				return err
			}
			digests[d] = true
		}
		if len(digests) > 1 {
			return fmt.Errorf("%+v", digests)
		}
		return nil
	})
}

func (s *shop) hasProblem(kind string) bool {
	var h api.Health
	testkit.NoErr(s.t, s.Get(s.Running()[0], "/v1/health", &h))
	return slices.ContainsFunc(h.Problems, func(p api.Problem) bool { return p.Kind == kind })
}
