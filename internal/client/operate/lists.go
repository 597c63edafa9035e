package operate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/kafkaerr"
)

// Each node lists the groups or the transactional ids of the coordinator shards that it leads. A list is complete when
// each shard has been listed. That all nodes have answered proves nothing, because a shard may have no leader, or may
// move between two answers.

const (
	// listTimeout limits a list with all its attempts.
	listTimeout = 10 * time.Second
	// listPause is the time between two requests to a node.
	listPause = 500 * time.Millisecond
)

// listing collects the answers to one request for a list.
type listing struct {
	nodes int

	mu sync.Mutex
	// last has the result of each node's last attempt.
	last map[int32]error
	// listed has those of the total shards that a node has listed.
	listed map[int]bool
	total  int
	// hasAnswer: a node has answered. isVague: one has not named its shards, like a broker of Kafka.
	hasAnswer, isVague bool
	// hasNoShards: a node with current metadata has said so. The first group or transaction creates them.
	hasNoShards bool
}

// askAllShards asks each node until the list is complete, as often as the client repeats other requests. topic is that
// of the shards. use takes a response, also a repeated one, and returns its error code and its tags.
//
// With missing, some shards were not listed. With failed, no node has answered.
func askAllShards[R kmsg.Response](
	ctx context.Context, c *Cluster, topic string, request func() kmsg.Request,
	use func(node int32, resp R) (int16, *kmsg.Tags),
) (missing, failed error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	var cluster *kmsg.MetadataResponse
	err := c.RepeatWhileAway(ctx, func() (err error) {
		cluster, err = (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.client)
		return err
	})
	if err != nil {
		return nil, err
	}

	l := &listing{nodes: len(cluster.Brokers), last: map[int32]error{}, listed: map[int]bool{}}
	// attempt reports whether another one may help.
	attempt := func(node int32) bool {
		resp, err := c.client.Broker(int(node)).Request(ctx, request())
		l.mu.Lock()
		defer l.mu.Unlock()
		if err == nil {
			err = l.addAnswer(use(node, resp.(R)))
		}
		if _, isRepeated := l.last[node]; !isRepeated || ctx.Err() == nil {
			l.last[node] = err
		}
		if l.isComplete() {
			cancel()
		}
		return err == nil || isAway(err)
	}

	retries := c.client.OptValue(kgo.RequestRetries).(int64)
	var wg sync.WaitGroup
	for _, node := range cluster.Brokers {
		wg.Go(func() {
			for left := retries; attempt(node.NodeID) && left > 0 && task.Sleep(ctx, listPause); {
				left--
			}
		})
	}
	wg.Wait()
	return l.result(topic)
}

// addAnswer notes the shards of a response, and returns its error.
func (l *listing) addAnswer(code int16, tags *kmsg.Tags) error {
	var shards api.ListedShards
	detail := detailOf(tags)
	isVague := detail == nil || codec.UnmarshalJSON(detail, &shards) != nil
	l.hasAnswer = l.hasAnswer || code == 0 || !isVague
	l.isVague = l.isVague || isVague
	if !isVague {
		l.total = max(l.total, shards.Total)
		l.hasNoShards = l.hasNoShards || (shards.Total == 0 && code == 0)
		for _, shard := range shards.Listed {
			l.listed[shard] = true
		}
	}
	return kerr.ErrorForCode(code)
}

// countsShards reports whether the answers tell how many shards are missing.
func (l *listing) countsShards() bool { return l.total > 0 && !l.isVague }

func (l *listing) isComplete() bool {
	if (l.total > 0 || l.hasNoShards) && len(l.listed) >= l.total {
		return true
	}
	if l.countsShards() || len(l.last) < l.nodes {
		return false
	}
	missing, failed := l.byNodes()
	return missing == nil && failed == nil
}

// byNodes judges by the errors alone.
func (l *listing) byNodes() (missing, failed error) {
	all := &kadm.ShardErrors{AllFailed: !l.hasAnswer}
	for _, node := range slices.Sorted(maps.Keys(l.last)) {
		if err := l.last[node]; err != nil {
			all.Errs = append(all.Errs, kadm.ShardError{Err: err, Broker: kgo.BrokerMetadata{NodeID: node}})
		}
	}
	switch {
	case l.hasAnswer:
		return kafkaerr.MissingParts(all, true)
	case len(all.Errs) == 0:
		return nil, kerr.BrokerNotAvailable // the metadata has named none
	}
	return nil, fmt.Errorf("node %d: %w", all.Errs[0].Broker.NodeID, all.Errs[0].Err)
}

func (l *listing) result(topic string) (missing, failed error) {
	if l.isComplete() {
		return nil, nil
	}
	if !l.countsShards() {
		return l.byNodes()
	}

	errs := []error{api.Errorf(kerr.CoordinatorNotAvailable,
		"no coordinator has answered for %d of the %d partitions of %s", l.total-len(l.listed), l.total, topic)}
	for _, node := range slices.Sorted(maps.Keys(l.last)) {
		if err := l.last[node]; err != nil && !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			errs = append(errs, fmt.Errorf("node %d: %w", node, err))
		}
	}
	return hint.With(kafkaerr.Incomplete(errs...), "'chronik status' shows the partitions without a leader"), nil
}
