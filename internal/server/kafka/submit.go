package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/storage/partition"
)

// commands sends commands to the metadata leader.
type commands struct {
	cluster interface {
		Metadata
		Leaders
	}
	rights       *access
	settings     *topicSettings
	replicaLimit metadata.Limit
}

// submit sends a command to the metadata leader and returns its result, with the type that the command's docstring
// names. by is the client that has asked for it, nil for commands of the node itself.
func submit[T any](ctx context.Context, c *commands, by *acl.Client, cmd metadata.Command) (*T, error) {
	return submitOrTry[T](ctx, c, by, cmd, false)
}

// submitOrTry is submit. For validate_only it only returns the result that submit would have now.
func submitOrTry[T any](ctx context.Context, c *commands, by *acl.Client, cmd metadata.Command, try bool) (*T, error) {
	res, err := c.send(ctx, by, cmd, try)
	if err != nil {
		return nil, err
	}
	t, ok := res.(*T)
	if !ok || t == nil {
		return nil, errWrongResult(cmd, res)
	}
	return t, nil
}

func (c *commands) send(ctx context.Context, by *acl.Client, cmd metadata.Command, try bool) (any, error) {
	if try {
		return c.dryRun(by, cmd)
	}
	return c.execute(ctx, by, cmd, func(signed metadata.Command) (any, error) {
		res, err := c.cluster.Submit(ctx, signed)
		if _, ok := cmd.(*metadata.RevokeCertificates); ok {
			// The revocation can end the connection on which its answer would come. To revoke again does no harm.
			for again := 0; again < 2 && errors.Is(err, partition.ErrLeadershipLost); again++ {
				res, err = c.cluster.Submit(ctx, signed)
			}
		}
		return res, forAdministrator(err)
	})
}

// execute is the only way in which the command of a client reaches the metadata. It adds the client's identity, calls
// propose, and writes the audit lines.
func (c *commands) execute(
	ctx context.Context, by *acl.Client, cmd metadata.Command, propose func(signed metadata.Command) (any, error),
) (any, error) {
	if by == nil {
		return propose(cmd)
	}

	// Metadata and the heartbeats of Streams groups create topics, although they are no administrative requests.
	if !isConfirmed(ctx) {
		if err := c.rights.confirm(ctx, by); err != nil {
			return nil, err
		}
	}
	signed, err := c.signed(by, cmd)
	if err != nil {
		return nil, err
	}

	before := c.cluster.Image()
	res, err := propose(signed)
	for _, change := range c.changesOf(before, cmd, res) {
		if err != nil {
			change.err = err
		}
		c.rights.audit(by, change)
	}
	return res, err
}

// dryRun returns the result that a command would have now.
func (c *commands) dryRun(by *acl.Client, cmd metadata.Command) (any, error) {
	signed, err := c.signed(by, cmd)
	if err != nil {
		return nil, err
	}
	if err := c.cluster.Features().Require(metadata.FeatureOf(signed)); err != nil {
		return nil, err
	}
	r := c.cluster.Image().DryRunWithin(signed, c.replicaLimit)
	return r.Result, r.Err
}

// signed returns a command with the identity of the client that has asked for it, because the metadata decides again
// about its permissions.
func (c *commands) signed(by *acl.Client, cmd metadata.Command) (metadata.Command, error) {
	if by == nil || by.Local {
		return cmd, nil
	}
	return metadata.NewForClient(c.cluster.Image().Storable(by.Principal()), by.Addr, cmd)
}

// forAdministrator replaces the errors of a command whose time was up, or whose outcome is unknown. Administrators do
// not expect the errors of partitions.
func forAdministrator(err error) error {
	if errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrBusy) {
		return &failure{code: kerr.RequestTimedOut, text: err.Error()}
	}
	return err
}
