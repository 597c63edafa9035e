package source

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file asks for the permissions of the mirror's user. No question changes the source.

// Permissions has a bit for each operation that the user may do on a topic or a consumer group.
type Permissions int32

// Known reports whether the source has named the permissions. Apache Kafka does so from 2.3 on.
func (r Permissions) Known() bool { return r > 0 }

// Lack reports whether the user is known to lack a permission.
func (r Permissions) Lack(op kmsg.ACLOperation) bool { return r.Known() && r&(1<<op) == 0 }

// probe returns a name that fits a pattern. A source refuses a question about it before it looks whether it exists.
func probe(pattern string) string { return strings.ReplaceAll(pattern, "*", "chronik-probe") }

// HiddenTopics returns the patterns for which the source may have topics that it does not list for the user.
func (c *Client) HiddenTopics(ctx context.Context, patterns []string) (hidden []string, _ error) {
	names := []string{}
	for _, pattern := range patterns {
		names = append(names, probe(pattern))
	}
	layout, err := c.Layout(ctx, names)
	for _, pattern := range patterns {
		if t := layout.Topics[probe(pattern)]; t != nil && errors.Is(t.Err, kerr.TopicAuthorizationFailed) {
			hidden = append(hidden, pattern)
		}
	}
	return hidden, err
}

// HiddenGroups is HiddenTopics for consumer groups.
func (c *Client) HiddenGroups(ctx context.Context, patterns []string) (hidden []string, _ error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	layout, err := c.Layout(ctx, []string{})
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrDescribeGroupsRequest()
	for _, pattern := range patterns {
		req.Groups = append(req.Groups, probe(pattern))
	}
	// Any broker checks the permission. A search for the coordinator could make Kafka create its topic for offsets.
	resp, err := req.RequestWith(ctx, c.anyBroker(layout))
	if err != nil {
		return nil, cause(err)
	}
	for _, g := range resp.Groups {
		if i := slices.Index(req.Groups, g.Group); i >= 0 && g.ErrorCode == kerr.GroupAuthorizationFailed.Code {
			hidden = append(hidden, patterns[i])
		}
	}
	if len(hidden) == 0 || c.describesCluster(ctx) {
		return nil, nil
	}
	return hidden, nil
}

func (c *Client) anyBroker(layout Layout) *kgo.Broker {
	return c.Kafka.Broker(int(slices.Min(slices.Collect(maps.Keys(layout.Brokers)))))
}

// MayCommit returns nil if the user has the permission Read on a consumer group, which need not exist. Any broker
// checks the permission for a heartbeat. Then it refuses the request, because the group has no such member.
func (c *Client) MayCommit(ctx context.Context, layout Layout, group string) error {
	req := &kmsg.HeartbeatRequest{Group: group, Generation: -1, MemberID: probe("*")}
	resp, err := req.RequestWith(ctx, c.anyBroker(layout))
	if err != nil {
		return cause(err)
	}
	switch resp.ErrorCode {
	case kerr.UnknownMemberID.Code, kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code:
		return nil
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// describesCluster reports whether the user may describe the cluster. Then the source lists all consumer groups.
func (c *Client) describesCluster(ctx context.Context) bool {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeCluster, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationDescribe, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, c)
	return err == nil && resp.ErrorCode == 0
}
