package connect

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
)

// changingRequests are the Kafka requests with which commands change a cluster. Producers report their own outcome.
var changingRequests = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.DeleteRecords, kmsg.CreatePartitions, kmsg.IncrementalAlterConfigs,
	kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials,
	kmsg.DeleteGroups, kmsg.OffsetCommit, kmsg.OffsetDelete, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets,
}

// Changes follows the changing Kafka requests of one command. The error of a command does not show a lost answer: the
// client repeats such a request, which then fails because of its own first effect.
type Changes struct{ sent, answered atomic.Int64 }

type changesKey struct{}

// WatchChanges returns a context in which all Kafka clients report to the returned Changes.
func WatchChanges(ctx context.Context) (context.Context, *Changes) {
	changes := &Changes{}
	return context.WithValue(ctx, changesKey{}, changes), changes
}

func changeHooks(ctx context.Context) kgo.Opt {
	if changes, watched := ctx.Value(changesKey{}).(*Changes); watched {
		return kgo.WithHooks(changes)
	}
	return kgo.WithHooks()
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (c *Changes) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, written int, _, _ time.Duration, _ error) {
	if written > 0 && slices.Contains(changingRequests, kmsg.Key(key)) {
		c.sent.Add(1)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (c *Changes) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil && slices.Contains(changingRequests, kmsg.Key(key)) {
		c.answered.Add(1)
	}
}

// OutcomeUnknown reports whether a command that has failed with err may have made its change.
func (c *Changes) OutcomeUnknown(err error) bool {
	sent := c.sent.Load()
	timedOut := sent > 0 && errors.Is(err, kerr.RequestTimedOut)
	return timedOut || sent > c.answered.Load() || errors.Is(err, api.ErrOutcomeUnknown)
}
