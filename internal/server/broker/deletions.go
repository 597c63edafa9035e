package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
	"chronik/internal/server/kafka"
	"chronik/internal/server/redrive"
)

// maxDeletionChecks bounds the checks that a node makes at the same time. Each may read a dead-letter topic, and no
// quota applies to it.
const maxDeletionChecks = 2

// deletionRetries lets a check outlast the election of a coordinator, as a command does. Its timeout comes first.
const deletionRetries = 20

// deletionCheck returns the node's check of deletions.
func deletionCheck(connect *late[redrive.ConnectFunc]) kafka.DeletionCheck {
	slots := make(chan struct{}, maxDeletionChecks)
	return func(
		ctx context.Context, user *acl.Client, req *kafkaext.CheckDeletionRequest, hides func(group string) bool,
	) (map[string]error, error) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return nil, hint.With(api.Errorf(kerr.ThrottlingQuotaExceeded,
				"nothing was deleted: the node is busy with the checks of other deletions"), "repeat the command later")
		}

		// A node of 0.10 ignores Local, and answers with the user's permissions.
		unrestricted := *user
		unrestricted.Local = true
		client, err := connect.get()(&unrestricted, adminClientID, kgo.RequestRetries(deletionRetries))
		if err != nil {
			return nil, api.Errorf(api.ErrUnavailable, "nothing was deleted: %v", err)
		}
		defer client.Close()
		return operate.CheckDeletion(ctx, client, req, hides)
	}
}
