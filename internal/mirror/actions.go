package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/diagnosis"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/survey"
	"chronik/internal/mirror/verify"
	"chronik/internal/security/acl"
)

// operator answers the requests of operators. It implements admin.Mirrors.
type operator struct {
	*diagnosis.Inspector
	opt  *link.Options
	link func(name string) *link.Link
}

// Allows returns an error unless the client may change mirrors (rule M18). Without logins at the admin address, all may
// do so as long as ACLs have no effect.
func (o *operator) Allows(c *acl.Client) error {
	security := o.opt.Metadata.Image().Security()
	if security.Superuser(c.Principal().Name) || (c.User == "" && security.Mode != metadata.ACLOn) {
		return nil
	}
	if c.User == "" {
		return errors.New("only superusers may change mirrors, and this address has no authentication: set " +
			"admin.security to users")
	}
	return fmt.Errorf("%s is no superuser", c.Principal())
}

// action is a change of topics.
type action struct {
	verb string
	// possible reports whether the action suits a Mirroring, also if it has had its effect already.
	possible func(*metadata.Mirroring) bool
	edit     func(*metadata.Topic, *metadata.Mirroring)
}

func (o *operator) act(ctx context.Context, name string, req api.MirrorAction, a action) (api.MirrorChanged, error) {
	names, err := o.Choose(ctx, name, req, a.verb, a.possible)
	if err != nil || req.DryRun {
		return api.MirrorChanged{Topics: names, DryRun: req.DryRun}, err
	}
	changed, err := o.opt.Change(ctx, name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		a.edit(t, &c.Mirroring)
		return a.possible(t.Mirroring)
	})
	if len(changed) > 0 {
		o.opt.Log.Info("mirror changed", "mirror", name, "action", a.verb, "topics", link.List(changed))
	}
	return api.MirrorChanged{Topics: link.OrEmpty(changed)}, diagnosis.ForOperator(err)
}

// Pause stops the mirroring of topics until Resume.
func (o *operator) Pause(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	return o.act(ctx, name, req, action{"pause", link.BeforeCutover, func(_ *metadata.Topic, c *metadata.Mirroring) {
		c.State, c.Promotion = metadata.Paused, metadata.Promotion{}
	}})
}

// Resume lets paused and stopped topics go on, and cancels promotions that have not cut over a partition yet. It does
// the same for rollbacks and reverts.
func (o *operator) Resume(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	var warnings []string
	leaders := o.opt.Gather(ctx, name, false)
	if !req.All { // only the name of a topic accepts a loss
		_, topics, _ := o.Find(name, req.Topics) // act reports unknown names
		if err := diagnosis.CheckResume(topics, &leaders, req.AcceptLoss); err != nil {
			return api.MirrorChanged{}, err
		}
	}

	accepts := req.AcceptLoss && !req.All
	possible := func(c *metadata.Mirroring) bool { return c.Live() || c.CopiesBack() }
	done, err := o.act(ctx, name, req, action{"resume", possible, func(t *metadata.Topic, c *metadata.Mirroring) {
		if !c.Live() {
			warnings = append(warnings, rollback.Resume(t.Name, accepts, c, leaders.Partitions(t))...)
			return
		}
		if c.Stopped.Reason == link.StopTooOld && accepts {
			c.CaughtUpAt = o.opt.Wall().UnixMilli()
			warnings = []string{"keys that the source has deleted may stay here; 'chronik mirror verify' finds them"}
		}
		c.Stopped = metadata.Stop{}
		if c.State != metadata.CuttingOver {
			c.State, c.Promotion = metadata.Following, metadata.Promotion{}
		}
	}})
	done.Warnings = warnings
	return done, err
}

// Promote begins the cutover of topics. The manager does the rest.
func (o *operator) Promote(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	possible := func(c *metadata.Mirroring) bool {
		return link.IsFetching(c) || (c.State == metadata.Promoted && !c.Reverting() && c.Step() != metadata.Reverted)
	}
	names, err := o.Choose(ctx, name, req, "promote", possible)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	warnings, err := o.CheckPromotion(ctx, name, names, req)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	if req.DryRun {
		warnings = append(warnings, o.WarnOfObstacles(ctx, name, names, req.AbortOpen)...)
	}
	done, err := o.act(ctx, name, req, action{"promote", possible, func(_ *metadata.Topic, c *metadata.Mirroring) {
		closes := diagnosis.ClosesSource(req, c) || (req.CloseSource == nil && c.Promotion.CloseSource)
		if c.State == metadata.Following {
			c.State = metadata.Promoting
		}
		c.Promotion = metadata.Promotion{ // the wishes of an earlier command stay until they are carried out
			Until:     o.opt.Wall().Add(req.Timeout).UnixMilli(),
			AbortOpen: req.AbortOpen || c.Promotion.AbortOpen, CloseSource: closes, KeepMs: c.Promotion.KeepMs,
		}
		switch {
		case req.KeepSource == nil:
		case c.State == metadata.Promoting:
			c.Promotion.KeepMs = req.KeepSource.Milliseconds()
		case c.CopiesBack() || (c.Step() == "" && *req.KeepSource > 0):
			rollback.KeepUntil(c, o.opt.Wall().Add(*req.KeepSource))
		}
	}})
	done.Warnings = warnings
	if req.DryRun {
		img := o.opt.Metadata.Image()
		promoted := func(name string) bool {
			t := img.Topic(name)
			return t != nil && t.Mirroring != nil && t.Mirroring.State == metadata.Promoted
		}
		done.AlreadyPromoted = link.Filter(done.Topics, promoted)
		done.Topics = slices.DeleteFunc(done.Topics, promoted)
	}
	return done, err
}

// Failover makes topics ordinary ones at once, with the records that they have.
func (o *operator) Failover(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	possible := func(c *metadata.Mirroring) bool { return c.State != metadata.Promoted }
	names, err := o.Choose(ctx, name, req, "fail over", possible)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	if err := o.CheckFailover(ctx, name, names, req.AcceptLoss); err != nil {
		return api.MirrorChanged{}, err
	}
	warnings := o.WarnOfFailover(ctx, name, names)
	done, err := o.act(ctx, name, req, action{"fail over", possible, func(_ *metadata.Topic, c *metadata.Mirroring) {
		c.Back = metadata.RollbackCopy{}
		c.State, c.Promotion, c.Stopped = metadata.FailedOver, metadata.Promotion{}, metadata.Stop{}
	}})
	if err == nil {
		done.Warnings = append(warnings, o.OldProducers(ctx)...)
	}
	return done, err
}

// mayRecopy reports whether the source owns a topic.
func mayRecopy(c *metadata.Mirroring) bool {
	return link.BeforeCutover(c) || c.Step() == metadata.Reverted
}

// Recopy deletes the copies of topics and begins new ones. With All, these are the stopped topics.
func (o *operator) Recopy(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	names, err := o.Choose(ctx, name, req, "recopy", func(c *metadata.Mirroring) bool {
		return mayRecopy(c) && (!req.All || c.Stopped.Reason != "")
	})
	if err != nil || len(names) == 0 {
		return api.MirrorChanged{Topics: names, DryRun: req.DryRun}, err
	}
	img, l := o.opt.Metadata.Image(), o.link(name)
	if l == nil {
		return api.MirrorChanged{}, diagnosis.ForOperator(link.ErrStarting)
	}
	s := &survey.Survey{Opt: o.opt, Src: l.Src, Mirror: l.Settings(), Img: img, Replaces: func(t *metadata.Topic) bool {
		return mayRecopy(t.Mirroring) && t.Mirroring.Mirror == name
	}}
	layout, err := l.Src.Layout(ctx, names)
	if err == nil {
		err = s.Look(ctx, layout)
	}
	if err == nil {
		if all := o.JudgeReplacing(ctx, s); len(all) > 0 {
			return api.MirrorChanged{}, diagnosis.Conflict(all[0].Advice, "nothing was changed: %v", all[0])
		}
	}

	var created []string
	switch {
	case err != nil || (!req.All && len(s.Skipped) > 0):
	case req.DryRun:
		created = link.Filter(names, func(name string) bool { return !s.IsSkipped(name) })
	default:
		created, err = s.Submit(ctx)
	}
	done := api.MirrorChanged{Topics: link.OrEmpty(created), DryRun: req.DryRun}
	for _, skipped := range s.Skipped {
		if !req.All {
			return done, diagnosis.Conflict("'chronik mirror failover' keeps the records that are here",
				"cannot recopy topic %s: %s", skipped.Topic, skipped.Reason)
		}
		done.Warnings = append(done.Warnings, fmt.Sprintf("%s stays as it is: %s", skipped.Topic, skipped.Reason))
	}
	return done, diagnosis.ForOperator(err)
}

// Delete deletes a mirror. The result has the topics that have not cut over before: they do so now, as in a failover.
func (o *operator) Delete(ctx context.Context, name string, dry, acceptLoss bool) (api.MirrorChanged, error) {
	live, err := o.Choose(ctx, name, api.MirrorAction{All: true}, "delete", (*metadata.Mirroring).Live)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	if err := o.CheckDeletion(ctx, name, live, acceptLoss); err != nil {
		return api.MirrorChanged{}, err
	}
	done := api.MirrorChanged{Topics: live, Warnings: o.WarnOfDeletion(ctx, name, live), DryRun: dry}
	if dry && len(live) > 0 {
		done.Warnings = slices.Insert(done.Warnings, 0, "these topics are not promoted, and would take writes of "+
			"their own: "+link.List(live)+". A new mirror can only replace them")
	}
	if dry {
		return done, nil
	}
	if _, err := o.opt.Submit(ctx, &metadata.DeleteMirror{Name: name}); err != nil {
		return api.MirrorChanged{}, diagnosis.ForOperator(err)
	}
	o.opt.Log.Info("mirror deleted", "mirror", name)
	return done, nil
}

// Revert gives topics back to the source. The manager does the steps.
func (o *operator) Revert(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	a := action{verb: "revert", possible: func(c *metadata.Mirroring) bool {
		return c.State == metadata.Promoted && (c.Step() != metadata.Ended || !req.All)
	}}
	names, err := o.Choose(ctx, name, req, a.verb, a.possible)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	warnings, err := o.CheckRollback(ctx, name, names, true)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	now := o.opt.Wall()
	a.edit = func(_ *metadata.Topic, c *metadata.Mirroring) { rollback.BeginRevert(c, now, req.Timeout) }
	done, err := o.act(ctx, name, req, a)
	done.Warnings = warnings
	return done, err
}

// Verify compares the partitions of a topic that this node leads with those of the source.
func (o *operator) Verify(ctx context.Context, name, topic string) ([]api.Verified, error) {
	if topic == "" {
		return nil, api.Errorf(api.ErrInput, "the parameter topic is missing")
	}
	m, topics, err := o.Find(name, []string{topic})
	if err != nil {
		return nil, err
	}
	return verify.Topic(ctx, o.opt, m, topics[0])
}
