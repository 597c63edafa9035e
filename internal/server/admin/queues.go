package admin

import (
	"context"

	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/acl"
)

func queueRoutes(with backend[kafka]) []Route {
	return []Route{
		handle(with, listDelayedRecords),
		handle(with, countDeadLetters),
	}
}

func listDelayedRecords(ctx context.Context, c kafka, r adminapi.ListDelayedRecords) (*adminapi.DelayedRecords, error) {
	var schemas schemaclient.Finder
	if r.Decode {
		schemas = c.registryOf(&acl.Client{Local: true}) // as in searchRecords
	}
	return c.DelayedRecords(ctx, r, c.gateway.Delayed, schemas)
}

// countDeadLetters asks only about the groups whose dead-letter records the user may list. The console repeats this
// request, and would otherwise fill the log of refusals.
func countDeadLetters(ctx context.Context, c kafka, _ adminapi.CountDeadLetters) (adminapi.DeadLetterCounts, error) {
	user := userOf(ctx)
	counts, err := c.CountDeadLetters(ctx, operate.DeadLetterAccess{
		Group: func(name string) bool {
			return c.permissions.Sees(user, acl.DescribeConfigs, acl.Group, name) &&
				c.permissions.Sees(user, acl.Describe, acl.Group, name+kafkaext.NotesSuffix)
		},
		Topic: func(name string) bool { return c.permissions.Sees(user, acl.Read, acl.Topic, name) },
	})
	gaps, err := partial(counts, err)
	return adminapi.DeadLetterCounts{Groups: counts, Partial: gaps}, err
}
