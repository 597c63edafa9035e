package clone

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/storage/partition"
)

// This file replaces a topic that a client has created again (rules K8 to K10).

const (
	// closeTimeout limits the wait for the last backups of a closed topic.
	closeTimeout = 15 * time.Second
	// closedAtMost is the time after which any node opens a closed topic, because its restore or deletion has died.
	closedAtMost = 30 * time.Second
)

// checkTaken decides about a topic that has the name which an exact restore wants (rule K8).
func (p *plan) checkTaken(have *metadata.Topic) error {
	const beside = "--as NEW restores it beside that topic"
	switch {
	case have.Name != p.topic.Name:
		return exists(have.Name)
	case have.ID == p.topic.ID:
		return hint.With(exists(have.Name), beside+"; to put the topic itself back, check its backup with "+
			"'chronik backup verify', and only if that succeeds, delete it and then restore it")
	case !have.OnDemand() || p.folder.ID() != p.here.Folder():
		return hint.With(api.Errorf(api.ErrRefused, "topic %s already exists: it is another topic with this name, and "+
			"may have been created on purpose", have.Name), beside+"; or delete that topic, and then run 'chronik "+
			"backup restore --cluster="+p.out.Cluster+" -- "+p.out.SourceID+"'; "+p.recordsIn(have))
	case !p.opt.Rights.May(p.client, acl.Delete, acl.Topic, have.Name):
		return api.Errorf(api.ErrForbidden, "%s needs the operation Delete on topic %s, because a client has created "+
			"it again", p.client.Principal(), have.Name)
	}
	p.replaced = have
	return nil
}

// planAside uploads the topic that is replaced, and plans the topic that gets its records.
func (p *plan) planAside(ctx context.Context) (err error) {
	const suffix, longestStem = "-recreated", 230
	stem := p.replaced.Name[:min(len(p.replaced.Name), longestStem)] + suffix
	name := stem
	for n := 2; p.here.Topic(name) != nil; n++ {
		name = stem + "-" + strconv.Itoa(n)
	}
	p.aside, err = p.opt.plan(ctx, p.client, api.CloneRequest{Source: p.replaced.ID.String(), As: name, Exact: true})
	if err != nil {
		return fmt.Errorf("a client has created %s again, and its records cannot be kept: %w", p.replaced.Name, err)
	}
	p.out.Replaced = &api.ReplacedTopic{ID: p.replaced.ID.String(), Records: p.aside.out.Records}
	if p.aside.out.Records > 0 {
		p.out.Replaced.KeptAs = name
	}
	return nil
}

// replace closes the topic that is in the way, gives its records to another topic, and creates the wanted one.
func (p *plan) replace(ctx context.Context) (*metadata.Topic, error) {
	o, id := p.opt, p.replaced.ID
	if _, err := o.Submit(ctx, &metadata.CloseTopic{Topic: id}); err != nil {
		return nil, refusal(err)
	}
	closed := o.Metadata.Image().TopicByID(id)
	if closed == nil || closed.Closed == 0 {
		return nil, api.Errorf(api.ErrRefused, "topic %s has changed meanwhile", p.replaced.Name)
	}
	defer func() { _ = o.reopen(o.Life, closed) }() // reopenAbandoned repeats it
	p.wanted.Replaces = closed.Closed
	if err := p.awaitClosed(ctx); err != nil {
		return nil, hint.With(err, "the topic takes records again; run the command again, and if that fails too, "+
			"stop the producers first")
	}
	if p.out.Replaced.KeptAs != "" {
		if _, err := p.aside.create(ctx); err != nil {
			return nil, err
		}
	}
	return p.create(ctx)
}

// awaitClosed uploads the closed topic until its backups have all records that it will ever acknowledge (rule K9).
func (p *plan) awaitClosed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	reason := "its last records are not in the object store"
	for pause := askAgain; task.Sleep(ctx, pause); pause = task.NextBackoff(pause, askAgain, time.Second) {
		if err := p.planAside(ctx); err != nil && ctx.Err() == nil {
			return err
		} else if err != nil {
			break
		}
		open := func(st partition.State) bool { return st.Closed != p.wanted.Replaces }
		if p.aside.out.OpenTransactions > 0 {
			reason = "a transaction is open in it"
		} else if !slices.ContainsFunc(p.aside.states, open) {
			return nil
		}
	}
	return api.Errorf(api.ErrUnavailable, "a client has created %s again, and that topic cannot be replaced: %s",
		p.replaced.Name, reason)
}

// reopen opens a closed topic, unless it was replaced or opened meanwhile.
func (o *Options) reopen(ctx context.Context, t *metadata.Topic) error {
	if now := o.Metadata.Image().TopicByID(t.ID); now == nil || now.Closed != t.Closed {
		return nil
	}
	if _, err := o.Submit(ctx, &metadata.ReopenTopic{Topic: t.ID, Closed: t.Closed}); err != nil {
		return fmt.Errorf("topic %s: %w", t.Name, err)
	}
	o.Log.Warn("a closed topic was not replaced or deleted, and is opened again", "topic", t.Name)
	return nil
}

// reopenAbandoned opens the topics that have been closed for too long, until ctx ends.
func (c *Clones) reopenAbandoned(ctx context.Context) {
	c.opt.Jobs.Run(ctx, jobs.Job{
		Name: "reopen-topics", Retry: askAgain, Needs: jobs.Majority,
		Failure: "a topic stays closed after an unfinished deletion or restore",
		While:   func() bool { return len(closedIn(c.opt.Metadata.Image())) > 0 },
		Wake:    []jobs.Event{c.opt.Metadata.Changed},
		Do: func(ctx context.Context) (failed error) {
			closed := closedIn(c.opt.Metadata.Image())
			if !task.Sleep(ctx, closedAtMost) {
				return nil
			}
			for _, t := range closed {
				failed = errors.Join(failed, c.opt.reopen(ctx, t))
			}
			return failed
		},
	})
}

func closedIn(img *metadata.Image) (closed []*metadata.Topic) {
	for t := range img.Topics() {
		if t.Closed != 0 {
			closed = append(closed, t)
		}
	}
	return closed
}
