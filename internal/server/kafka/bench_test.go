package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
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
