package records

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cluster/topicconfig"
)

// receiver is the topic to which records are sent.
type receiver struct {
	partitions int
	limit      int           // the largest batch that it accepts, in bytes
	retention  time.Duration // 0 if it is unlimited or unknown
	appendTime bool          // whether it replaces the times of records
}

// prepare waits until the topic has a leader, and checks that the user may write to it.
func (f *produceFlags) prepare(ctx context.Context, topic string) (*receiver, error) {
	cl, err := f.b.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	r := &receiver{limit: 1_000_012} // franz-go's default; the default setting of every broker accepts it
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
	// as usual for producers; a refused request would appear in the node's audit log
	if !may.Has(kmsg.ACLOperationDescribeConfigs) {
		return r, nil
	}
	configs, err := kadm.NewClient(cl).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	settings := map[string]string{}
	for _, rc := range configs {
		for _, cfg := range rc.Configs {
			settings[cfg.Key] = cfg.MaybeValue()
		}
	}
	r.read(settings)
	if f.fields.delivery != nil && len(settings) > 0 && settings[topicconfig.DeliverAt] != "true" {
		return nil, hint.With(fmt.Errorf("nothing was sent: topic %s would ignore --deliver-at", topic),
			fmt.Sprintf("'chronik topic alter %s --config share.deliver.at.enable=true' turns delays on", topic))
	}
	return r, nil
}

func mayNotWrite(topic string) error {
	return fmt.Errorf("the user may not write to topic %s: %w", topic, kerr.TopicAuthorizationFailed)
}

// checkRight checks that the user may write to the topic, and does not create it. If the topic does not exist, a node
// only says whether the user may see it.
func (f *produceFlags) checkRight(ctx context.Context, topic string) error {
	cl, err := f.b.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	resp, err := connect.MetadataRequest(topic).RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	if errors.Is(connect.TopicError(resp), kerr.TopicAuthorizationFailed) ||
		!connect.PermissionsOn(ctx, cl, topic).Has(kmsg.ACLOperationWrite) {
		return mayNotWrite(topic)
	}
	return nil
}

// read takes the limits from the settings of the topic.
func (r *receiver) read(settings map[string]string) {
	if n, err := strconv.Atoi(settings["max.message.bytes"]); err == nil {
		r.limit = min(max(n, 512), 64<<20)
	}
	r.appendTime = settings["message.timestamp.type"] == "LogAppendTime"
	if !strings.Contains(settings["cleanup.policy"], "delete") || r.appendTime {
		return // the times of the records delete nothing
	}
	if ms, err := strconv.ParseInt(settings["retention.ms"], 10, 64); err == nil && ms > 0 && ms < 1<<40 {
		r.retention = time.Duration(ms) * time.Millisecond
	}
}
