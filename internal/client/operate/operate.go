// Package operate has the actions of an operator over the Kafka protocol: on topics, records, consumer groups, share
// groups, transactions, users, ACLs and quotas. The commands and the web console both use it, so an action behaves in
// the same way in both.
//
//	flags, or parameters of HTTP ──▶ Cluster ──Kafka requests──▶ answer ──▶ table or JSON
//
// The requests are those of any client, so the ACLs of the client's user hold.
//
// # Errors
//
// An error wraps ErrInput, ErrConflict or an error of Kafka. Its hint is for the command line. An answer that comes
// together with an error is usable: the error names the nodes whose part is missing.
//
// # Not here
//
// Actions that need the admin address of a node: moves of replicas, checkpoints, compaction.
package operate

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// listTimeout limits a request that every node answers for its own part.
const listTimeout = 10 * time.Second

// Cluster is a cluster as one user sees it.
type Cluster struct {
	client *kgo.Client
	adm    *kadm.Client
	sizes  func(context.Context) Sizes
	// reached has the groups whose coordinator has answered.
	reached sync.Map
}

// New returns the cluster as the user of the client sees it. sizes asks the nodes for the sizes of partitions. Without
// it, the client asks for offsets, which wakes the idle groups of the topics.
func New(client *kgo.Client, sizes func(context.Context) Sizes) *Cluster {
	return &Cluster{client: client, adm: kadm.NewClient(client), sizes: sizes}
}

// Size describes the records of a partition, as its leader reports them.
type Size struct {
	Start, End  int64 // the first offset, and the one after the last record
	Stable      int64 // the last stable offset
	Bytes       int64 // on the disk
	RemoteBytes int64 // only in the object store
}

// Sizes has the partitions whose leader answers, by the names of their groups, such as "orders-0".
type Sizes map[string]Size

func (s Sizes) of(topic string, partition int32) (Size, bool) {
	size, ok := s[partitionName(topic, partition)]
	return size, ok
}

func partitionName(topic string, partition int32) string {
	return fmt.Sprintf("%s-%d", topic, partition)
}

// sizesOf returns the sizes of the topics. Without a function for them, the bytes are unknown, and an error that comes
// with the sizes names the leaders that do not answer.
func (c *Cluster) sizesOf(ctx context.Context, topics ...string) (Sizes, error) {
	if c.sizes != nil {
		return c.sizes(ctx), nil
	}
	if len(topics) == 0 {
		return Sizes{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	asks := []func(context.Context, ...string) (kadm.ListedOffsets, error){
		c.adm.ListStartOffsets, c.adm.ListEndOffsets, c.adm.ListCommittedOffsets,
	}
	lists := make([]kadm.ListedOffsets, len(asks))
	errs := make([]error, len(asks))
	var wg sync.WaitGroup
	for i, ask := range asks {
		wg.Go(func() { lists[i], errs[i] = ask(ctx, topics...) })
	}
	wg.Wait()
	var missing error
	for _, err := range errs {
		silent, err := missingParts(err, false)
		if err != nil {
			return nil, err
		}
		missing = cmp.Or(missing, silent)
	}
	sizes := Sizes{}
	lists[0].Each(func(start kadm.ListedOffset) {
		end, ok1 := lists[1].Lookup(start.Topic, start.Partition)
		stable, ok2 := lists[2].Lookup(start.Topic, start.Partition)
		if ok1 && ok2 && cmp.Or(start.Err, end.Err, stable.Err) == nil {
			sizes[partitionName(start.Topic, start.Partition)] = Size{start.Offset, end.Offset, stable.Offset, -1, 0}
		}
	})
	return sizes, missing
}

// Nodes returns the id of the cluster and the nodes with their addresses for clients.
func (c *Cluster) Nodes(ctx context.Context) (kadm.Metadata, error) { return c.adm.BrokerMetadata(ctx) }
