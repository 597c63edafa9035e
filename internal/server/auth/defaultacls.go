package auth

import (
	"context"
	"time"

	"chronik/internal/base/jobs"
	"chronik/internal/cluster/metadata"
)

// authentication returns this node's report for the default of the ACL mode (rule A45).
func (c *Clients) authentication() *metadata.ReportAuthentication {
	return &metadata.ReportAuthentication{
		Node: c.opt.Node, Required: c.opt.Config.AuthenticatesAll(), At: c.opt.Wall().UnixMilli(),
	}
}

// reportAuthentication keeps the report in the metadata. It may be due long after the start: at the end of an upgrade,
// and when the last node that admits anonymous clients is removed.
func (c *Clients) reportAuthentication(ctx context.Context) {
	c.opt.Jobs.Run(ctx, jobs.Job{
		Name: "report-authentication", Wake: []jobs.Event{c.opt.Metadata.Changed}, Retry: time.Second,
		Failure: "the cluster does not know yet whether this node requires authentication", Needs: jobs.Majority,
		Do: func(ctx context.Context) error {
			report := c.authentication()
			if !c.opt.Metadata.Image().Needs(report) {
				return nil
			}
			if _, err := c.opt.Submit(ctx, report); err != nil {
				return err
			}
			if report.Required && c.opt.Metadata.Image().Security().Mode == metadata.ACLOn {
				c.opt.Log.Info("the ACL mode is on, because all nodes require authentication: " +
					"only superusers have access without an ACL")
			}
			return nil
		},
	})
}

// AwaitStart returns once the node may serve clients. Run must be running.
//
// A script logs in as soon as the node is ready, so Run must have tried to create the superuser of auth.first_user. A
// wrong file does not keep the node from starting. The ACL mode must be decided, so that no user gets in before.
func (c *Clients) AwaitStart(ctx context.Context) error {
	select {
	case <-c.firstUserTried:
	case <-ctx.Done():
		return ctx.Err()
	}

	for {
		changed := c.opt.Metadata.Changed()
		if !c.opt.Metadata.Image().Needs(c.authentication()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
