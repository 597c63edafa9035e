package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/client/records"
	"chronik/internal/cluster/topicconfig"
)

// receiver is the topic to which records are sent.
type receiver struct {
	partitions int
	created    bool              // by this command
	limit      records.SizeLimit // unknown only before the topic exists
	// limitAssumed: the user may not read the topic's settings.
	limitAssumed bool
	retention    time.Duration // 0 if it is unlimited or unknown
	appendTime   bool          // whether it replaces the times of records
	compacted    bool
}

// prepare waits until the topic has a leader, and checks that the user may write to it.
func (f *produceFlags) prepare(ctx context.Context, topic string) (*receiver, error) {
	cl, err := f.b.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	r := &receiver{created: isMissing(ctx, cl, topic)}
	if r.partitions, err = connect.AwaitTopic(ctx, cl, topic, true); err != nil {
		return nil, err
	}
	if err := f.txn.check(ctx, cl); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	may := connect.PermissionsOn(ctx, cl, topic)
	if !may.Has(kmsg.ACLOperationWrite) {
		return nil, mayNotWrite(topic)
	}
	settings, err := r.describe(ctx, cl, topic, may.Has(kmsg.ACLOperationDescribeConfigs))
	if err != nil {
		return nil, err
	}
	if f.fields.delivery != nil && len(settings) > 0 && settings[topicconfig.DeliverAt] != "true" {
		return nil, hint.With(fmt.Errorf("nothing was sent: topic %s would ignore --deliver-at", topic),
			fmt.Sprintf("'chronik topic alter %s --config share.deliver.at.enable=true' turns delays on", topic))
	}
	return r, nil
}

// isMissing reports whether a topic is unknown to the node that answers.
func isMissing(ctx context.Context, cl *kgo.Client, topic string) bool {
	ctx, cancel := context.WithTimeout(ctx, connect.AskTimeout)
	defer cancel()
	resp, err := connect.MetadataRequest(topic).RequestWith(ctx, cl)
	return err == nil && errors.Is(connect.TopicError(resp), kerr.UnknownTopicOrPartition)
}

func mayNotWrite(topic string) error {
	return fmt.Errorf("the user may not write to topic %s: %w", topic, kerr.TopicAuthorizationFailed)
}

// inspect returns the topic for a check of the input, and does not create it. A dry run also checks that the user may
// write to it. If the topic does not exist, a node only says whether the user may see it.
func (f *produceFlags) inspect(ctx context.Context, topic string) (*receiver, error) {
	cl, err := f.b.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()

	resp, err := connect.MetadataRequest(topic).RequestWith(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	topicErr, may := connect.TopicError(resp), connect.PermissionsOn(ctx, cl, topic)
	if f.dryRun && (errors.Is(topicErr, kerr.TopicAuthorizationFailed) || !may.Has(kmsg.ACLOperationWrite)) {
		return nil, mayNotWrite(topic)
	}

	r := &receiver{partitions: math.MaxInt32}
	if topicErr == nil {
		_, err = r.describe(ctx, cl, topic, may.Has(kmsg.ACLOperationDescribeConfigs))
	}
	return r, err
}

// assumedLimit is franz-go's default. The default setting of every broker accepts it.
const assumedLimit = 1_000_012

// describe takes the limits from the settings of the topic, and returns these. Producers often may not read them, and a
// denied request would appear in the node's audit log.
func (r *receiver) describe(ctx context.Context, cl *kgo.Client, topic string, allowed bool,
) (settings map[string]string, err error) {
	if allowed {
		settings, err = records.New(cl, nil).TopicSettings(ctx, topic)
	}
	r.read(settings)
	return settings, err
}

func (r *receiver) read(settings map[string]string) {
	if r.limit = records.SizeLimitOf(settings); !r.limit.Known {
		r.limit, r.limitAssumed = records.SizeLimit{Known: true, MaxBytes: assumedLimit}, true
	}
	r.appendTime = settings["message.timestamp.type"] == "LogAppendTime"
	r.compacted = strings.Contains(settings["cleanup.policy"], "compact")
	if !strings.Contains(settings["cleanup.policy"], "delete") || r.appendTime {
		return // the times of the records delete nothing
	}
	if ms, err := strconv.ParseInt(settings["retention.ms"], 10, 64); err == nil && ms > 0 && ms < 1<<40 {
		r.retention = time.Duration(ms) * time.Millisecond
	}
}

// batchBytes returns the topic's limit within the range that franz-go allows.
func (r *receiver) batchBytes() int {
	if !r.limit.Known {
		return maxBuffered
	}
	return min(max(r.limit.MaxBytes, 512), maxBuffered)
}
