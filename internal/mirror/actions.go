package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
)

// operator answers the requests of operators. It implements admin.Mirrors.
type operator struct {
	opt  *Options
	link func(name string) *link
}

var errStarting = errors.New("the mirror is starting")

func notFound(err error, advice string) error {
	return api.Mark(hint.With(err, advice), api.ErrNotFound)
}

func conflict(advice, format string, args ...any) error {
	return api.Mark(hint.With(fmt.Errorf(format, args...), advice), api.ErrRefused)
}

// Allows returns an error unless the client may change mirrors (rule M18). Without logins at the admin address, all may
// do so as long as ACLs have no effect.
func (o *operator) Allows(c *acl.Client) error {
	security := o.opt.Metadata.Image().Security()
	if security.Superuser(c.Principal()) || c.User == "" && security.Mode != metadata.ACLOn {
		return nil
	}
	if c.User == "" {
		return errors.New("only superusers may change mirrors, and this address has no login: set admin.security " +
			"to users")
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

// choose returns the topics of an action. If it does not suit a named one, the error is for all.
func (o *operator) choose(ctx context.Context, name string, req api.MirrorAction, a action) ([]string, error) {
	if err := o.opt.ReadMetadata(ctx); err != nil {
		return nil, forOperator(err)
	}
	_, topics, err := o.find(name, req.Topics)
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, t := range topics {
		switch {
		case a.possible(t.Mirroring):
			names = append(names, t.Name)
		case !req.All:
			return nil, conflict("'chronik mirror status "+name+" "+t.Name+"' shows its state",
				"cannot %s topic %s: it is %s", a.verb, t.Name, stateOf(t.Mirroring, true))
		}
	}
	return names, nil
}

func (o *operator) act(ctx context.Context, name string, req api.MirrorAction, a action) (api.MirrorChanged, error) {
	names, err := o.choose(ctx, name, req, a)
	if err != nil || req.DryRun {
		return api.MirrorChanged{Topics: names, DryRun: req.DryRun}, err
	}
	changed, err := o.opt.change(ctx, name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		a.edit(t, &c.Mirroring)
		return a.possible(t.Mirroring)
	})
	if len(changed) > 0 {
		o.opt.Log.Info("mirror changed", "mirror", name, "action", a.verb, "topics", list(changed))
	}
	return api.MirrorChanged{Topics: orEmpty(changed)}, forOperator(err)
}

// beforeCutover reports whether no partition of the topic can have taken writes of clients.
func beforeCutover(c *metadata.Mirroring) bool { return c.Live() && c.State != metadata.CuttingOver }

// Pause stops the mirroring of topics until Resume.
func (o *operator) Pause(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	return o.act(ctx, name, req, action{"pause", beforeCutover, func(_ *metadata.Topic, c *metadata.Mirroring) {
		c.State, c.Promotion = metadata.Paused, metadata.Promotion{}
	}})
}

// Resume lets paused and stopped topics go on, and cancels promotions that have not cut over a partition yet. It does
// the same for ways back and reverts.
func (o *operator) Resume(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	var warnings []string
	leaders := o.gather(ctx, name, false)
	possible := func(c *metadata.Mirroring) bool { return c.Live() || c.CopiesBack() }
	done, err := o.act(ctx, name, req, action{"resume", possible, func(t *metadata.Topic, c *metadata.Mirroring) {
		if !c.Live() {
			warnings = append(warnings, resumeWayBack(t.Name, !req.All, c, leaders.partitions(t))...)
			return
		}
		if c.Stopped.Reason == tooOld && !req.All { // the operator has accepted the risk for this topic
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
		return isFetching(c) || c.State == metadata.Promoted && !c.Reverting() && c.Step() != metadata.Reverted
	}
	names, err := o.choose(ctx, name, req, action{verb: "promote", possible: possible})
	if err != nil {
		return api.MirrorChanged{}, err
	}
	warnings, err := o.checkPromotion(ctx, name, names, req)
	if err != nil {
		return api.MirrorChanged{}, err
	}
	if req.DryRun {
		warnings = append(warnings, o.warnOfObstacles(ctx, name, names, req.AbortOpen)...)
	}
	done, err := o.act(ctx, name, req, action{"promote", possible, func(_ *metadata.Topic, c *metadata.Mirroring) {
		if c.State == metadata.Following {
			c.State = metadata.Promoting
		}
		c.Promotion = metadata.Promotion{ // the wishes of an earlier command stay until they are carried out
			Until:     o.opt.Wall().Add(req.Timeout).UnixMilli(),
			AbortOpen: req.AbortOpen || c.Promotion.AbortOpen, CloseSource: req.CloseSource || c.Promotion.CloseSource,
			KeepMs: c.Promotion.KeepMs,
		}
		switch {
		case req.KeepSource == nil:
		case c.State == metadata.Promoting:
			c.Promotion.KeepMs = req.KeepSource.Milliseconds()
		case c.CopiesBack() || c.Step() == "" && *req.KeepSource > 0:
			keep(c, o.opt.Wall().Add(*req.KeepSource))
		}
	}})
	done.Warnings = warnings
	if req.DryRun {
		img := o.opt.Metadata.Image()
		promoted := func(name string) bool {
			t := img.Topic(name)
			return t != nil && t.Mirroring != nil && t.Mirroring.State == metadata.Promoted
		}
		done.AlreadyPromoted = only(done.Topics, promoted)
		done.Topics = slices.DeleteFunc(done.Topics, promoted)
	}
	return done, err
}

// Failover makes topics ordinary ones at once, with the records that they have.
func (o *operator) Failover(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	possible := func(c *metadata.Mirroring) bool { return c.State != metadata.Promoted }
	names, err := o.choose(ctx, name, req, action{verb: "fail over", possible: possible})
	if err != nil {
		return api.MirrorChanged{}, err
	}
	warnings := o.warnOfFailover(ctx, name, names)
	done, err := o.act(ctx, name, req, action{"fail over", possible, func(_ *metadata.Topic, c *metadata.Mirroring) {
		c.Back = metadata.WayBack{}
		c.State, c.Promotion, c.Stopped = metadata.FailedOver, metadata.Promotion{}, metadata.Stop{}
	}})
	if err == nil {
		done.Warnings = append(warnings, o.oldProducers(ctx)...)
	}
	return done, err
}

// mayRecopy reports whether the source owns a topic.
func mayRecopy(c *metadata.Mirroring) bool { return beforeCutover(c) || c.Step() == metadata.Reverted }

// Recopy deletes the copies of topics and begins new ones. With All, these are the stopped topics.
func (o *operator) Recopy(ctx context.Context, name string, req api.MirrorAction) (api.MirrorChanged, error) {
	names, err := o.choose(ctx, name, req, action{verb: "recopy", possible: func(c *metadata.Mirroring) bool {
		return mayRecopy(c) && (!req.All || c.Stopped.Reason != "")
	}})
	if err != nil || len(names) == 0 {
		return api.MirrorChanged{Topics: names, DryRun: req.DryRun}, err
	}
	img, l := o.opt.Metadata.Image(), o.link(name)
	if l == nil {
		return api.MirrorChanged{}, forOperator(errStarting)
	}
	s := &survey{opt: o.opt, src: l.src, mirror: l.settings(), img: img, replaces: func(t *metadata.Topic) bool {
		return mayRecopy(t.Mirroring) && t.Mirroring.Mirror == name
	}}
	layout, err := l.src.Layout(ctx, names)
	if err == nil {
		err = s.look(ctx, layout)
	}
	var created, warnings []string
	switch {
	case err != nil || !req.All && len(s.skipped) > 0:
	case req.DryRun:
		warnings = o.warnOfReplacing(ctx, s)
		created = only(names, func(name string) bool { return !s.isSkipped(name) })
	default:
		warnings = o.warnOfReplacing(ctx, s)
		created, err = s.submit(ctx)
	}
	done := api.MirrorChanged{Topics: orEmpty(created), Warnings: warnings, DryRun: req.DryRun}
	for _, skipped := range s.skipped {
		if !req.All {
			return done, conflict("'chronik mirror failover' keeps the records that are here",
				"cannot recopy topic %s: %s", skipped.Topic, skipped.Reason)
		}
		done.Warnings = append(done.Warnings, fmt.Sprintf("%s stays as it is: %s", skipped.Topic, skipped.Reason))
	}
	return done, forOperator(err)
}

// Delete deletes a mirror. The result has the topics that have not cut over before: they do so now, as in a failover.
func (o *operator) Delete(ctx context.Context, name string, dry bool) (api.MirrorChanged, error) {
	live, err := o.choose(ctx, name, api.MirrorAction{All: true}, action{possible: (*metadata.Mirroring).Live})
	if err != nil {
		return api.MirrorChanged{}, err
	}
	done := api.MirrorChanged{Topics: live, Warnings: o.warnOfDeletion(ctx, name, live), DryRun: dry}
	if dry && len(live) > 0 {
		done.Warnings = slices.Insert(done.Warnings, 0, "these topics are not promoted, and would take writes of "+
			"their own: "+list(live)+". A new mirror can only replace them")
	}
	if dry {
		return done, nil
	}
	if _, err := o.opt.Submit(ctx, &metadata.DeleteMirror{Name: name}); err != nil {
		return api.MirrorChanged{}, forOperator(err)
	}
	o.opt.Log.Info("mirror deleted", "mirror", name)
	return done, nil
}

// methodOldProducers asks a node for the topics to which producers with the ids of a release before 0.6 write.
var methodOldProducers = peers.Method[struct{}, []string]{Name: "mirror.old_producers", Timeout: reportTimeout}

// activeWithin is the time within which a producer that still runs has probably written.
const activeWithin = time.Hour

func (o *operator) serveOldProducers(context.Context, struct{}) (topics []string, _ error) {
	img := o.opt.Metadata.Image()
	for _, p := range o.opt.Partitions.Led() {
		mp := img.Partition(p.RaftGroup)
		if mp == nil || mp.FirstTerm != 0 {
			continue
		}
		for _, producer := range p.Producers() {
			if producer.ID < img.NextProducerID && producer.Idle < activeWithin {
				topics = append(topics, mp.Topic)
				break
			}
		}
	}
	return topics, nil
}

// oldProducers returns a warning if producers may have the same ids as those of a source (rule M13).
func (o *operator) oldProducers(ctx context.Context) []string {
	var topics []string
	for _, r := range methodOldProducers.AskAll(ctx, o.opt.Self, struct{}{}) {
		topics = append(topics, r.Answer...) // a node that does not answer leads nothing
	}
	if len(topics) == 0 {
		return nil
	}
	slices.Sort(topics)
	return []string{"producers of these topics have ids from before release 0.6, which the source may have given " +
		"out, too: " + list(slices.Compact(topics)) + ". Restart them before they write to a topic of the mirror"}
}
