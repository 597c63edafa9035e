package kafka

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// nothing is a partition that accepts and forgets.
type nothing struct{ *fakePartition }

func (nothing) Append(_ []byte, _ partition.AppendOptions, done func(partition.AppendResult)) {
	done(partition.AppendResult{LogAppendTimeMs: -1})
}

// oneFake is a cluster whose only partition is nothing.
type oneFake struct {
	*fakeCluster
	p Partition
}

func (o *oneFake) Partition(ident.RaftGroupID) Partition { return o.p }

// BenchmarkProduce is the handler's own cost for one batch of 16 KiB: lookup,
// validation, response.
func BenchmarkProduce(b *testing.B) {
	f := newFakeCluster(b)
	f.topic("orders", 1, nil)
	h := handlerOver(&oneFake{f, nothing{newFakePartition()}}, Options{})
	builder := record.Builder{}
	for range 16 {
		builder.Append(record.Record{Timestamp: now(), Key: []byte("k"), Value: make([]byte, 1000)})
	}
	raw, err := builder.Build()
	if err != nil {
		b.Fatal(err)
	}
	req := request(b, produceOf("orders", -1, raw))
	b.ReportAllocs()
	for b.Loop() {
		h.Serve(b.Context(), nil, req, func(kmsg.Response) {})
	}
}

// BenchmarkRight is the cost of the permission to a topic, which Produce and Fetch check for each topic: without ACLs,
// with a remembered decision, and with one among a thousand ACLs.
func BenchmarkRight(b *testing.B) {
	f := newFakeCluster(b)
	f.topic("orders", 1, nil)
	h := handlerOver(f, Options{})
	cmd := &metadata.AlterACLs{Create: []acl.ACL{right{acl.Write, acl.Topic}.acl()}}
	for i := range 999 {
		a := right{acl.Write, acl.Topic}.acl()
		a.Name, a.Principal = fmt.Sprint("t", i), fmt.Sprint("User:", i)
		cmd.Create = append(cmd.Create, a)
	}
	f.apply(cmd)
	ask := func(mode metadata.ACLMode, cache *aclCache) func(b *testing.B) {
		return func(b *testing.B) {
			if mode != metadata.ACLOff {
				f.secure(mode)
			}
			r, t := &wire.Request{Key: kmsg.Produce.Int16()}, f.Image().Topic("orders")
			r.SetClient(userClient)
			b.ReportAllocs()
			for b.Loop() {
				if err := h.access.authorizeTopic(cache, r, t); err != nil {
					b.Fatal(err)
				}
			}
		}
	}
	b.Run("off", ask(metadata.ACLOff, nil))
	b.Run("cached", ask(metadata.ACLOn, new(aclCache)))
	b.Run("decided", ask(metadata.ACLOn, nil))
}

// BenchmarkConsumersOfNewRecords sends batches of 16 KB to 32 consumers that wait for them, on loopback. Only the first
// of their partitions gets records. The time includes the system calls of the consumers.
func BenchmarkConsumersOfNewRecords(b *testing.B) {
	const consumers = 32
	for _, partitions := range []int32{1, 64} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			h, f := newHandler(b)
			p := f.topic("orders", partitions, nil)[0]
			withFiles(b, p)
			served := &countingHandler{Handler: h}
			addr := listenWith(b, wire.Options{Handler: served, Responses: wire.NewResponseBudget(128 << 20)}, f)
			var conns []*bufio.ReadWriter
			for range consumers {
				c := testkit.Must(net.Dial("tcp", addr))
				b.Cleanup(func() { _ = c.Close() })
				conns = append(conns, bufio.NewReadWriter(bufio.NewReaderSize(c, 64<<10), bufio.NewWriter(c)))
			}

			var batch record.Builder
			batch.Append(record.Record{Timestamp: 1, Value: testkit.Noise(1, 16_000)})
			raw, req := testkit.Must(batch.Build()), fetchOfAll("orders", partitions)
			for b.Loop() {
				frame := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
				for _, c := range conns {
					testkit.Must(c.Write(frame))
					testkit.NoErr(b, c.Flush())
				}
				for served.requests.Load() < consumers*(p.HighWatermark()+1) {
					runtime.Gosched()
				}
				appendBatch(b, p, raw)
				for _, c := range conns {
					testkit.Must(c.Discard(4 + int(binary.BigEndian.Uint32(testkit.Must(c.Peek(4))))))
				}
				req.Topics[0].Partitions[0].FetchOffset++
			}

			deliveries := float64(b.N * consumers)
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/deliveries, "ns/delivery")
			b.ReportMetric(float64(p.checks.Load())/deliveries, "checks/delivery")
			b.ReportMetric(float64(p.watches.Load())/deliveries, "watches/delivery")
		})
	}
}

// countingHandler counts the requests that have begun.
type countingHandler struct {
	*Handler
	requests atomic.Int64
}

func (h *countingHandler) Serve(ctx context.Context, c *wire.ConnState, r *wire.Request, reply func(kmsg.Response)) {
	h.requests.Add(1)
	h.Handler.Serve(ctx, c, r, reply)
}
