package connect

import (
	"context"
	"errors"
	"regexp"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// deniedHint is the advice on missing permissions. Kafka's errors do not name the operation.
const deniedHint = "an administrator sees the missing permission with 'chronik acl denied', and gives it " +
	"with 'chronik acl create'"

// hints is the advice on errors from brokers.
var hints = []struct {
	err  error
	hint string
}{
	{kerr.UnknownTopicOrPartition, "'chronik topic list' shows the topics, 'chronik topic create' creates one"},
	{kerr.TopicAlreadyExists, "with --if-not-exists this is not an error"},
	{kerr.InvalidTopicException, "a name has at most 249 letters, digits, '.', '_' and '-'"},
	{kerr.InvalidConfig, "'chronik topic describe TOPIC -o wide' shows the settings a topic has"},
	{kerr.InvalidReplicationFactor, "'chronik status' shows the nodes"},
	{
		kerr.InvalidRecord, "a topic with cleanup.policy=compact needs a key in every record: see --key-separator. " +
			"One with schema validation needs a schema: see --encode",
	},
	{
		kerr.InvalidTimestamp, "the topic's settings message.timestamp.before.max.ms and " +
			"message.timestamp.after.max.ms limit the times of records",
	},
	{kerr.MessageTooLarge, "'chronik topic alter TOPIC --config max.message.bytes=N' allows more"},
	{kerr.GroupIDNotFound, "'chronik group list' shows the consumer groups and share groups"},
	{kerr.TransactionalIDNotFound, "'chronik txn list --all' shows the transactional ids"},
	{kerr.NonEmptyGroup, "stop the group's consumers first; 'chronik group describe' shows them"},
	{kerr.UnknownMemberID, "stop the group's consumers first; 'chronik group describe' shows them"},
	{kerr.NotEnoughReplicas, "'chronik status' shows which nodes are missing"},
	{kerr.NotEnoughReplicasAfterAppend, "'chronik status' shows which nodes are missing"},
	{
		kerr.KafkaStorageError,
		"a disk is full or failing, or old records wait for a backfill or a repair: 'chronik health' says which",
	},
	{kerr.LeaderNotAvailable, "'chronik health' says why the partition has no leader"},
	{kerr.CoordinatorNotAvailable, "'chronik status' shows which part of __consumer_offsets has no leader"},
	{kerr.SaslAuthenticationFailed, newPasswordHint},
	{kerr.TopicAuthorizationFailed, deniedHint},
	{kerr.GroupAuthorizationFailed, deniedHint},
	{kerr.TransactionalIDAuthorizationFailed, deniedHint},
	{kerr.ClusterAuthorizationFailed, deniedHint},
	{
		kerr.SecurityDisabled,
		"only superusers may do this until the ACL mode is on; --local DIR on a node makes you one",
	},
	{kerr.RequestTimedOut, "does a majority of the nodes run? 'chronik status' shows them"},
	{context.DeadlineExceeded, "does a majority of the nodes run? 'chronik status' shows them"},
}

// HintOf returns the advice on err: its own, or the advice on a broker's error in its chain.
func HintOf(err error) string {
	if advice := hint.Of(err); advice != "" {
		return advice
	}
	for _, h := range hints {
		if errors.Is(err, h.err) {
			return h.hint
		}
	}
	if errors.Is(kafkaerr.Typed(err), kafkaerr.ErrTooOld) || adminapi.CodeOf(err) == adminapi.UnknownRoute {
		return upgradeHint
	}
	return ""
}

// upgradeHint is the advice if a node is of an older release.
const upgradeHint = "finish the upgrade of all nodes; 'chronik status' shows their versions"

// RetryReason is a logger for a client. The client repeats requests without returning their errors; it only logs them.
// The errors of single partitions are in its debug messages, which it writes only while the command is stalled.
type RetryReason struct {
	stalled atomic.Bool
	reason  atomic.Pointer[string]
}

// Level implements kgo.Logger.
func (r *RetryReason) Level() kgo.LogLevel {
	if r.stalled.Load() {
		return kgo.LogLevelDebug
	}
	return kgo.LogLevelInfo
}

var retriedPartition = regexp.MustCompile(`retrying@[^(]*\(([A-Z_]+): `)

// Log implements kgo.Logger.
func (r *RetryReason) Log(_ kgo.LogLevel, _ string, pairs ...any) {
	for i := 0; i+1 < len(pairs); i += 2 {
		if err, ok := pairs[i+1].(error); ok && pairs[i] == "err" {
			r.reason.Store(new(kafkaerr.Text(err)))
		}
		if to, ok := pairs[i+1].(string); ok && pairs[i] == "to" {
			if m := retriedPartition.FindStringSubmatch(to); m != nil {
				r.reason.Store(new(explain(m[1])))
			}
		}
	}
}

// explain adds the advice on one of Kafka's errors to its name.
func explain(name string) string {
	for _, h := range hints {
		if ke := (*kerr.Error)(nil); errors.As(h.err, &ke) && ke.Message == name {
			return name + ": " + h.hint
		}
	}
	return name
}

// Reason returns the reason since the last call, or "". stalled tells whether the command makes no progress.
func (r *RetryReason) Reason(stalled bool) string {
	r.stalled.Store(stalled)
	if text := r.reason.Swap(nil); text != nil {
		return *text
	}
	return ""
}
