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
			_, err := c.opt.Submit(ctx, report)
			return err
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
		if img := c.opt.Metadata.Image(); !img.Needs(c.authentication()) {
			if text, advice := modeWarning(img.Security(), c.opt.Config.AuthenticatesAll()); text != "" {
				c.opt.Log.Warn(text, "hint", advice)
			}
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// modeWarning says how the ACL mode locks out the clients of a starting node, or soon will. The text may be empty.
func modeWarning(s *metadata.Security, authenticatesAll bool) (text, advice string) {
	const (
		createSuperuser = "run 'chronik user create NAME --superuser --local DIR'"
		turnOff         = "to check no ACLs, run 'chronik acl mode off --local DIR'; DIR is this node's data directory"
	)
	switch {
	case s.Default.Pending && len(s.Default.OpenNodes) == 0:
		return "each client that authenticates may do everything: the ACL mode will go on with the first superuser",
			createSuperuser + ", and then ACLs for the applications; " + turnOff
	case s.Default.Pending && authenticatesAll:
		return "the ACL mode will go on when the last node requires authentication: then users without ACLs are refused",
			"'chronik acl mode audit' delays that, and shows which ACLs are missing; " + turnOff
	case s.Mode != metadata.ACLOn || s.HasACLs():
		return "", ""
	case s.Superusers() == 0:
		return "the ACL mode is on, and there is no superuser and no ACL: all clients are refused",
			createSuperuser + "; " + turnOff
	case !authenticatesAll || len(s.Users) > s.Superusers():
		return "the ACL mode is on, and there is no ACL: only superusers have access",
			"'chronik acl create' gives others access; " + turnOff
	}
	return "", ""
}
