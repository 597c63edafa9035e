package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/security/acl"
)

// This file finds out whether topics are ready for the steps of a takeover. It changes nothing on either side.
//
// A step is ready unless a finding says otherwise. So each question without an answer must add an unknown finding.

// checker is one check. Its parts run at the same time, and each field of a row belongs to one part.
type checker struct {
	*link.Link
	inspector *Inspector
	user      account
	img       *metadata.Image
	req       api.MirrorCheckRequest
	// status has all topics of the mirror, and states has them by name.
	status mirrorStatus
	states map[string]*api.MirrorTopic
	rows   map[string]*api.CheckedTopic
	// layout has all topics of the mirror, too. same are the checked ones that the source still has, and live those of
	// them that are not promoted.
	layout     source.Layout
	same, live []string

	adding   sync.Mutex
	findings map[findingKey]*api.Finding
}

type findingKey struct{ step, result, text string }

// Check reports whether topics are ready for each step of a takeover.
func (in *Inspector) Check(ctx context.Context, name string, req api.MirrorCheckRequest) (api.MirrorCheck, error) {
	for _, step := range req.Steps {
		if !slices.Contains(api.MirrorSteps, step) {
			return api.MirrorCheck{}, api.Errorf(api.ErrInput, "there is no step %q: want one of %s", step,
				strings.Join(api.MirrorSteps, ", "))
		}
	}
	possible := func(c *metadata.Mirroring) bool {
		return c.State != metadata.FailedOver && c.Step() != metadata.Reverted
	}
	names, err := in.Choose(ctx, name, api.MirrorAction{Topics: req.Topics, All: len(req.Topics) == 0}, "check",
		possible)
	if err != nil {
		return api.MirrorCheck{}, err
	}
	c := &checker{
		Link: in.awaitLink(ctx, name), inspector: in, img: in.opt.Metadata.Image(), req: req,
		states: map[string]*api.MirrorTopic{}, rows: map[string]*api.CheckedTopic{},
		findings: map[findingKey]*api.Finding{},
	}
	if c.Link == nil {
		return api.MirrorCheck{}, ForOperator(link.ErrStarting)
	}
	c.user = accountOf(in.opt, c.Settings())
	if c.status, err = in.status(ctx, name, nil, true); err != nil {
		return api.MirrorCheck{}, err
	}
	for i := range c.status.Topics {
		c.states[c.status.Topics[i].Topic] = &c.status.Topics[i]
	}
	for _, topic := range names {
		if c.states[topic] == nil || c.MirroringOf(c.img, topic) == nil {
			return api.MirrorCheck{}, Conflict("check again", "the topic %s has just been deleted", topic)
		}
		c.rows[topic] = &api.CheckedTopic{Topic: topic, Bytes: -1, Steps: map[string]string{}}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*link.AskTimeout)
	defer cancel()
	c.checkStates(names)
	c.checkRollbacks(names)
	if c.findTopics(ctx, names) {
		task.Run(ctx, c.checkNodes, c.checkTopics, c.checkGroups, c.checkProducers, c.checkClients, c.checkPermissions)
	}
	return c.result(names), nil
}

func (c *checker) isLive(topic string) bool { return c.img.Topic(topic).Mirroring.Live() }

// add notes a finding about topics, or about all if none is named. Findings with the same text become one.
func (c *checker) add(step string, f link.Finding, topics ...string) {
	c.adding.Lock()
	defer c.adding.Unlock()
	f.Text = link.Printable(f.Text)
	key := findingKey{step, f.Result, f.Text}
	if c.findings[key] == nil {
		c.findings[key] = &api.Finding{Result: f.Result, Text: f.Text, Advice: f.Advice}
	}
	all := c.findings[key]
	all.Topics, all.Commands = append(all.Topics, topics...), append(all.Commands, f.Commands...)
}

func (c *checker) addAll(step string, all link.Findings) {
	for _, f := range all {
		c.add(step, f, f.Topics...)
	}
}

// worse returns the worse of two results.
func worse(a, b string) string {
	return api.CheckResults[min(slices.Index(api.CheckResults, a), slices.Index(api.CheckResults, b))]
}

// result sums the findings up.
func (c *checker) result(names []string) api.MirrorCheck {
	out := api.MirrorCheck{Mirror: c.Name, Result: api.CheckReady, Topics: []api.CheckedTopic{}}
	needed := c.req.Steps
	if len(needed) == 0 {
		needed = api.UsualSteps
	}
	for _, step := range api.MirrorSteps {
		s := c.stepResult(step, names)
		s.Needed = slices.Contains(needed, step)
		if s.Needed {
			out.Result = worse(out.Result, s.Result)
		}
		out.Steps = append(out.Steps, s)
	}
	for _, name := range names {
		row := c.rows[name]
		row.Result = api.CheckDone
		for _, step := range needed {
			row.Result = worse(row.Result, row.Steps[step])
		}
		out.Topics = append(out.Topics, *row)
	}
	return out
}

// checkRollbacks adds the reasons why the source cannot get the new records of promoted topics.
func (c *checker) checkRollbacks(names []string) {
	for _, name := range names {
		t, advice := c.states[name], "'chronik mirror status "+c.Name+"' shows the next commands"
		if t.LateRecords > 0 {
			c.add(api.StepPromote, lateRecords(c.Name), name)
		}
		switch impossible := judgeRollback(c.img.Topic(name), &c.status.reports); {
		case len(impossible) > 0:
			c.addAll(api.StepRollbackCopy, impossible)
		case t.RollbackCopy != nil && t.RollbackCopy.Problem+t.Problem != "":
			c.add(api.StepRollbackCopy, notReady(cmp.Or(t.RollbackCopy.Problem, t.Problem), advice), name)
		case t.LateRecords > 0:
			c.add(api.StepRollbackCopy, notReady("the source has late records, which stop a rollback copy", advice), name)
		}
	}
}

// stepResult sums up the findings of a step, and puts its result into each row.
func (c *checker) stepResult(step string, names []string) api.CheckedStep {
	s := api.CheckedStep{Step: step, Result: api.CheckDone}
	ahead := names
	if step != api.StepCloseSource && step != api.StepRollbackCopy {
		ahead = link.Filter(names, c.isLive)
	}
	for _, name := range names {
		c.rows[name].Steps[step] = api.CheckDone
	}
	if len(ahead) == 0 && len(names) > 0 {
		return s
	}
	mark := func(result string, topics []string) {
		s.Result = worse(s.Result, result)
		for _, name := range topics {
			if row := c.rows[name]; row != nil {
				row.Steps[step] = worse(row.Steps[step], result)
			}
		}
	}
	mark(api.CheckReady, ahead)
	for key, f := range c.findings {
		if key.step != step {
			continue
		}
		f.Topics, f.Commands = sortedSet(f.Topics), sortedSet(f.Commands)
		mark(f.Result, f.Topics)
		if len(f.Topics) == 0 {
			mark(f.Result, ahead)
		}
		s.Findings = append(s.Findings, *f)
	}
	slices.SortFunc(s.Findings, func(a, b api.Finding) int {
		return cmp.Or(slices.Index(api.CheckResults, a.Result)-slices.Index(api.CheckResults, b.Result),
			strings.Compare(a.Text, b.Text))
	})
	return s
}

// command returns a command of 'chronik mirror' for this mirror.
func (c *checker) command(verb string, words ...string) string {
	return strings.Join(append([]string{"chronik mirror", verb, c.Name}, words...), " ")
}

// checkStates adds what the mirror's status knows.
func (c *checker) checkStates(names []string) {
	details := "'" + c.command("status", "TOPIC") + "' shows how far it is, and the next commands"
	for _, name := range link.Filter(names, c.isLive) {
		t := c.states[name]
		if !c.caughtUp(name) {
			f := notReady(strings.TrimSuffix("the topic is "+t.State+": "+t.Problem, ": "), details)
			if t.State == api.MirrorStatePaused {
				f.Advice, f.Commands = "let it go on", []string{c.command("resume", name)}
			}
			for _, step := range []string{api.StepCopy, api.StepConsumers, api.StepForward, api.StepPromote} {
				c.add(step, f, name)
			}
			continue
		}
		for _, why := range wouldWait(*c.img.Topic(name).Mirroring, t.Details, c.req.AbortOpen) {
			c.add(api.StepPromote, notReady(why, moveProducers+". --abort-open ends a transaction that hangs"), name)
		}
		if hasOpenTransaction(t.Details) {
			c.add(api.StepPromote, fact(commitInSource), name)
		}
	}
	for _, f := range c.status.problems {
		if f.Step != "" {
			c.add(f.Step, f)
		}
	}
	if len(names) == 0 {
		for _, step := range api.MirrorSteps {
			c.add(step, notReady("the mirror has no topic to cut over",
				"'"+c.command("alter", "--topics")+"' adds some; 'mirror recopy' copies a reverted one again, and "+
					"'mirror create --replace' one whose name exists here"))
		}
	}
	for _, s := range c.status.Skipped {
		if len(c.req.Topics) == 0 {
			c.add(api.StepCopy, notReady("the topic is not copied: "+s.Reason,
				"remove the cause, or leave it out with '"+c.command("alter", "--exclude")+"'"), s.Topic)
		}
	}
}

// caughtUp reports whether all partitions of a topic have the source's records.
func (c *checker) caughtUp(topic string) bool {
	t := c.states[topic]
	lags := slices.ContainsFunc(t.Details, func(p api.MirrorPartition) bool { return !p.CaughtUp && !p.CutOver })
	return !lags && t.State != api.MirrorStatePaused && t.State != api.MirrorStateStopped
}

// findTopics asks the source for the mirror's topics. It reports whether the source has some of the checked ones.
func (c *checker) findTopics(ctx context.Context, names []string) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*link.CheckTimeout)
	defer cancel()
	all := namesOf(c.img.MirroredTopics(c.Name), func(*metadata.Topic) bool { return true })
	var err error
	if c.layout, err = c.Src.LayoutWithPermissions(ctx, link.OrEmpty(all)); err != nil {
		for _, step := range api.MirrorSteps {
			c.add(step, unknown("the source does not answer: "+err.Error(), checkAgain))
		}
		return false
	}
	for _, name := range names {
		err := link.CheckIdentity(c.img.Topic(name).Mirroring, c.layout.Topics[name])
		if err == nil {
			c.same = append(c.same, name)
			continue
		}
		f := unknown(fmt.Sprint("the source does not describe the topic: ", err), checkAgain)
		switch {
		case errors.Is(err, link.ErrDeleted):
			f = notReady(err.Error(), "'"+c.command("status", "TOPIC")+"' shows the commands that go on")
		case source.Forbidden(err):
			f = c.user.lacks(acl.Read, name)[0]
		}
		for _, step := range api.MirrorSteps {
			closes := step == api.StepCloseSource && !errors.Is(err, link.ErrDeleted)
			if c.isLive(name) || step == api.StepRollbackCopy || closes {
				c.add(step, f, name)
			}
		}
	}
	c.live = link.Filter(c.same, c.isLive)
	return len(c.same) > 0
}

// checkNodes lets every node try the source, because each may come to lead a partition.
func (c *checker) checkNodes(ctx context.Context) {
	var plan api.MirrorPlan
	c.inspector.TryAll(ctx, new(*c.Settings()), &plan)
	for _, a := range plan.Nodes {
		if a.Error != "" {
			c.add(api.StepCopy, notReady(fmt.Sprintf("node %d cannot use the source: %s", a.Node, a.Error),
				"start all brokers of the source, and look at the node's network and its client properties file"))
		}
	}
}

func (c *checker) checkPermissions(ctx context.Context) {
	c.addAll(api.StepCopy, c.user.judgeTopics(c.layout, acl.Read, c.live))
	c.addAll(api.StepCopy, c.user.judgeTopics(c.layout, acl.DescribeConfigs, c.live))
	c.addAll(api.StepForward, c.user.judgeTopics(c.layout, acl.Write, c.live))
	c.addAll(api.StepRollbackCopy, c.user.judgeTopics(c.layout, acl.Write, c.same))
	if !c.Src.Serves(kmsg.ListTransactions) { // it came with Kafka 3.0
		f := unknown("Kafka before 3.0 also needs the permission IdempotentWrite, which is not checked", grantAdvice,
			c.user.clusterGrant("IdempotentWrite"))
		c.add(api.StepForward, f)
		c.add(api.StepRollbackCopy, f)
	}
	c.addAll(api.StepCloseSource, c.user.judgeClosing(ctx, c.Link, c.same, false))
}
