//go:build bench

package bench

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	schemas "chronik/internal/schema"
	"chronik/internal/schema/avro"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

const orderSchema = `{"type":"record","name":"Order","fields":[
	{"name":"id","type":"long"}, {"name":"customer","type":"string"}, {"name":"email","type":"string"},
	{"name":"state","type":{"type":"enum","name":"State","symbols":["NEW","PAID"]}},
	{"name":"gift","type":"boolean"}, {"name":"note","type":["null","string"]},
	{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
		{"name":"sku","type":"string"}, {"name":"count","type":"int"}, {"name":"price","type":"double"}]}}}]}`

const (
	orderPartitions = 6
	orderSenders    = 4 // for each partition
	ordersInBatch   = 400
)

// TestValidation measures the cost of schema validation on three nodes. The client repeats one prepared batch, so
// that its own work does not hide that of the nodes.
func TestValidation(t *testing.T) {
	const id, content = "confluent.value.schema.validation=true", "schema.validation.content=true"
	r := &registry{Cluster: harness.Start(t, harness.Options{Exe: *exe}), web: &http.Client{}}
	t.Cleanup(r.web.CloseIdleConnections)
	runs := 0
	compare := func(name string, codec record.Codec, settings ...string) {
		batch := orderBatch(codec)
		measure := func(settings ...string) float64 {
			runs++
			return r.produceOrders(fmt.Sprint("orders", runs), batch, settings)
		}
		comparePairs(name, func() float64 { return measure() }, func() float64 { return measure(settings...) })
	}
	fmt.Println("| throughput | without | with | ratio, median of pairs | lowest, highest |\n|---|---:|---:|---:|---:|")
	compare("the id", record.None, id)
	compare("the id, lz4", record.Lz4, id)
	compare("the content of Avro", record.None, id, content)
	compare("the content of Avro, lz4", record.Lz4, id, content)
}

// orderBatch returns orders with 15 values each. Their schema has the id 1.
func orderBatch(codec record.Codec) []byte {
	parsed := testkit.Must(avro.Parse(&schemas.Source{Format: schemas.Avro, Text: orderSchema}))
	random := rand.New(rand.NewPCG(1, 2))
	item := func() string {
		return fmt.Sprintf(`{"sku":"SKU-%08d","count":%d,"price":%d.99}`, random.IntN(1e8), random.IntN(9), random.IntN(99))
	}
	b := record.Builder{Codec: codec}
	for range ordersInBatch {
		text := fmt.Appendf(nil, `{"id":%d,"customer":"%016x","email":"user%d@example.com","state":"PAID","gift":false,
			"note":"Please leave it at the door.","items":[%s,%s,%s]}`,
			random.IntN(1e9), random.Uint64(), random.IntN(1e6), item(), item(), item())
		payload, _, err := parsed.Encode(text, schemas.EncodeOptions{})
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: schemas.Join(1, testkit.Must(payload, err))})
	}
	return testkit.Must(b.Build())
}

// produceOrders returns the bytes a second that a new topic takes. It deletes the topic, so that the disk stays empty.
func (r *registry) produceOrders(topic string, batch []byte, settings []string) float64 {
	ctx, cl := r.TB.Context(), r.Client()
	r.CreateTopic(topic, orderPartitions, settings...)
	r.Eventually(time.Minute, "the registration", func() error {
		body := fmt.Sprintf(`{"schema":%q}`, orderSchema)
		return r.send(r.Node(1), http.MethodPost, "/subjects/"+topic+"-value/versions", body)
	})
	var detail kadm.TopicDetail
	r.Eventually(time.Minute, "the first batches", func() error {
		all, err := kadm.NewClient(cl).ListTopics(kadm.WithAuthorizedOps(ctx), topic) // this skips the client's cache
		detail = all[topic]
		for p := int32(0); p < orderPartitions && err == nil; p++ {
			err = r.sendBatch(cl, detail, p, batch)
		}
		return err
	})
	var wg sync.WaitGroup
	var sent atomic.Int64
	began := time.Now()
	for i := range int32(orderPartitions * orderSenders) {
		wg.Go(func() {
			for time.Since(began) < time.Duration(*seconds)*time.Second {
				if err := r.sendBatch(cl, detail, i%orderPartitions, batch); err != nil {
					r.TB.Errorf("%s: %v", topic, err)
					return
				}
				sent.Add(int64(len(batch)))
			}
		})
	}
	wg.Wait()
	perSecond := float64(sent.Load()) / time.Since(began).Seconds()
	testkit.Must(kadm.NewClient(cl).DeleteTopic(ctx, topic))
	time.Sleep(500 * time.Millisecond) // the nodes remove its files
	return perSecond
}

func (r *registry) sendBatch(cl *kgo.Client, t kadm.TopicDetail, partition int32, batch []byte) error {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: t.Topic, TopicID: t.ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}}
	resp, err := req.RequestWith(r.TB.Context(), cl.Broker(int(t.Partitions[partition].Leader)))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
