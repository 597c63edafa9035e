package connect

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// GrantHint returns the command that gives the user of this command a permission. access is the flags of 'chronik acl
// add' for it.
func GrantHint(ctx context.Context, access string) string {
	user, f := "ANONYMOUS", ClientFileOf(ctx)
	switch {
	case f != nil && f.User != "":
		user = f.User
	case f != nil && (f.Mechanism != "" || (f.TLS != nil && len(f.TLS.Certificates) > 0)):
		user = "USER" // the certificate or the token names it
	}
	return fmt.Sprintf("an administrator can allow it: 'chronik acl create --user %s %s'", user, access)
}

// WithGrant adds the command that gives the missing permission, if err is because of one.
func WithGrant(ctx context.Context, err error, access string) error {
	for _, refusal := range []error{
		kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.TransactionalIDAuthorizationFailed,
		kerr.ClusterAuthorizationFailed,
	} {
		if errors.Is(err, refusal) {
			return hint.With(err, GrantHint(ctx, access))
		}
	}
	return err
}

// permissions are the operations that a user may carry out on a topic, one bit for each.
type permissions int32

// PermissionsOn returns the permissions of the user. After an error all permissions are set: the next request has the
// error, too.
func PermissionsOn(ctx context.Context, cl *kgo.Client, topic string) permissions {
	req := MetadataRequest(topic)
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, cl)
	// the node does not know them
	if err != nil || len(resp.Topics) != 1 || resp.Topics[0].AuthorizedOperations == math.MinInt32 {
		return -1
	}
	return permissions(resp.Topics[0].AuthorizedOperations)
}

func (r permissions) Has(op kmsg.ACLOperation) bool { return r&(1<<op) != 0 }

// lookPermissions are the flags of 'chronik acl create' for the state of the cluster.
const lookPermissions = "--cluster --operation Describe --operation DescribeConfigs"

// waitingHint is the advice on a node that runs, and serves nobody.
const waitingHint = "on a node's host, 'chronik ready --data-dir DIR' says what it waits for, and needs no password"

// noAdmin describes why no admin address has answered. A refusal counts more than silence.
func noAdmin(ctx context.Context, errs []error, advice string) error {
	f := ClientFileOf(ctx)
	for _, err := range errs {
		code := adminapi.CodeOf(err)
		switch {
		case errors.Is(err, kerr.ClusterAuthorizationFailed), code == adminapi.Forbidden && f != nil:
			return hint.With(fmt.Errorf("the user lacks the permission to see the state of the cluster: %w", err),
				GrantHint(ctx, lookPermissions))
		case code == adminapi.LoginRequired && f != nil:
			return hint.With(err, loginHint(f))
		case code == adminapi.LoginRequired, code == adminapi.Forbidden:
			return hint.With(err, "--client FILE or --profile NAME supplies TLS settings and credentials")
		}
		if cause, advice := Refusal(f, err); cause != "" {
			return hint.With(fmt.Errorf("%s: %w", cause, err), advice)
		}
	}
	if slices.ContainsFunc(errs, func(err error) bool { return adminapi.CodeOf(err) == adminapi.Unavailable }) {
		return hint.With(fmt.Errorf("no node can show the cluster: %w", kafkaerr.Join(errs)), waitingHint)
	}
	return hint.With(fmt.Errorf("no node's admin address answers: %w", kafkaerr.Join(errs)), advice)
}
