package connect

import (
	"context"
	"encoding/base64"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
)

// ResolveTopicIDs lets the arguments of c, which all name existing topics, be ids instead. It returns c.
func (b *Bootstrap) ResolveTopicIDs(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		names, err := b.TopicNames(c, args...)
		if err != nil {
			return err
		}
		return run(c, names)
	}
	return c
}

// TopicNames replaces each id of an existing topic by its name. It asks the cluster only about what looks like an id.
func (b *Bootstrap) TopicNames(c *cobra.Command, namesOrIDs ...string) ([]string, error) {
	names := slices.Clone(namesOrIDs)
	for i, text := range namesOrIDs {
		ref := ident.TopicRef(text)
		id, err := base64.RawURLEncoding.Strict().DecodeString(ref)
		if err != nil || len(id) != len(kmsg.MetadataRequestTopic{}.TopicID) {
			continue
		}

		err = b.WithClient(c, func(ctx context.Context, cl *kgo.Client) error {
			// A name wins. Otherwise, whoever may create a topic could redirect its deletion to another one.
			byName, err := MetadataRequest(ref).RequestWith(ctx, cl)
			if err != nil || len(byName.Topics) != 1 {
				return err
			}
			if byName.Topics[0].ErrorCode != kerr.UnknownTopicOrPartition.Code {
				return nil
			}

			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{TopicID: [16]byte(id)}}
			byID, err := req.RequestWith(ctx, cl)
			// An old Kafka knows no ids. The command then reports the unknown topic.
			if err == nil && len(byID.Topics) == 1 && byID.Topics[0].ErrorCode == 0 && byID.Topics[0].Topic != nil {
				names[i] = *byID.Topics[0].Topic
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}
