package mirror

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/diagnosis"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/survey"
)

// defaultGroupWait is how long the consumers of a new mirror wait for the members in the source.
const defaultGroupWait = 5 * time.Minute

// Create tries the source from every node and surveys it. Unless that finds an error or is a dry run, it creates the
// mirror and its first topics.
func (o *operator) Create(ctx context.Context, name string, req api.NewMirror) (api.MirrorPlan, error) {
	m := metadata.Mirror{
		Name: name, Topics: []string{"*"}, Groups: []string{"*"}, MaxRate: diagnosis.DefaultRate,
		GroupWaitMs: defaultGroupWait.Milliseconds(),
	}
	if err := metadata.CheckMirrorName(name); err != nil {
		return api.MirrorPlan{}, api.Errorf(api.ErrInput, "%v", diagnosis.ForOperator(err))
	}
	if err := apply(&m, req.MirrorSettings); err != nil {
		return api.MirrorPlan{}, err
	}
	if err := o.opt.ReadMetadata(ctx); err != nil {
		return api.MirrorPlan{}, diagnosis.ForOperator(err)
	}
	if o.opt.Metadata.Image().IsStaging() { // a mirror can also write to its source
		return api.MirrorPlan{}, diagnosis.Conflict("mirror into an ordinary cluster",
			"a staging cluster connects to no other cluster, so it cannot have the mirror %s", name)
	}
	if old := o.opt.Metadata.Image().Mirror(name); old != nil {
		// Only a request can replace topics, so it may be repeated. The manager creates all others.
		if !req.Replace || !sameSettings(old, &m) {
			return api.MirrorPlan{}, diagnosis.Conflict(
				"it copies its topics by itself, and 'chronik mirror alter' changes it",
				"the mirror %s already exists", name)
		}
		m = *old
	}
	plan := api.MirrorPlan{Mirror: name, Topics: []api.PlannedTopic{}}
	o.TryAll(ctx, &m, &plan)
	if len(plan.Errors) > 0 {
		return plan, nil
	}
	o.checkOpen(&m, req.Open, &plan)
	return o.carryOut(ctx, &m, req, plan)
}

// sameSettings reports whether the same request would create both mirrors.
func sameSettings(a, b *metadata.Mirror) bool {
	patterns := slices.Equal(a.Topics, b.Topics) && slices.Equal(a.Exclude, b.Exclude) &&
		slices.Equal(a.Groups, b.Groups)
	others := a.MaxRate == b.MaxRate && a.GroupWaitMs == b.GroupWaitMs && a.Forward == b.Forward
	return patterns && others && slices.Equal(a.From, b.From) && maps.Equal(a.Resolve, b.Resolve)
}

// checkOpen refuses mirrored topics that all clients could read, although the source needs a login (rule M18).
func (o *operator) checkOpen(m *metadata.Mirror, open bool, plan *api.MirrorPlan) {
	if m.Login && !open && o.opt.Metadata.Image().Security().Mode != metadata.ACLOn {
		plan.Errors = append(plan.Errors, "the source requires authentication, and here every client could read the "+
			"copies: run 'chronik acl mode on' first, or accept this with --open")
	}
}

// Alter changes the settings of a mirror. New addresses are tried first.
func (o *operator) Alter(ctx context.Context, name string, set api.MirrorSettings) (api.MirrorPlan, error) {
	if err := o.opt.ReadMetadata(ctx); err != nil {
		return api.MirrorPlan{}, diagnosis.ForOperator(err)
	}
	old, topics, err := o.Find(name, nil)
	if err != nil {
		return api.MirrorPlan{}, err
	}
	m, plan := *old, api.MirrorPlan{Mirror: name, Topics: []api.PlannedTopic{}, Nodes: []api.MirrorAttempt{}}
	if err := apply(&m, set); err != nil {
		return plan, err
	}
	if set.From != nil || set.Resolve != nil {
		m.Login = false
		o.TryAll(ctx, &m, &plan)
		if !old.Login {
			o.checkOpen(&m, false, &plan)
		}
	}
	if len(plan.Errors) == 0 && set.Forward != nil && m.Forward {
		err = o.CheckForwarding(ctx, &m, topics, &plan)
	}
	if err != nil || len(plan.Errors) > 0 {
		return plan, err
	}
	var left []string
	for _, t := range topics {
		if t.Mirroring.Live() && !m.Selects(t.Name) {
			left = append(left, t.Name)
		}
	}
	if len(left) > 0 {
		plan.Warnings = append(plan.Warnings, "the patterns do not name these topics any more, but they are still "+
			"copied: "+link.List(left)+". 'chronik mirror failover' ends a copy")
	}
	if m.Forward && !old.Forward {
		plan.Warnings = append(plan.Warnings, o.OldProducers(ctx)...)
	}
	return plan, o.put(ctx, &m, &plan)
}

func (o *operator) put(ctx context.Context, m *metadata.Mirror, plan *api.MirrorPlan) error {
	if _, err := o.opt.Submit(ctx, &metadata.PutMirror{Mirror: *m}); err != nil {
		return diagnosis.ForOperator(err)
	}
	o.opt.Log.Info("mirror stored", "mirror", m.Name, "from", strings.Join(m.From, ","), "cluster", m.Cluster,
		"forward", m.Forward)
	plan.Done = true
	return nil
}

// apply checks the settings of a request and puts them into a mirror.
func apply(m *metadata.Mirror, set api.MirrorSettings) (err error) {
	for _, l := range []struct{ to, from *[]string }{
		{&m.From, &set.From}, {&m.Topics, &set.Topics}, {&m.Exclude, &set.Exclude}, {&m.Groups, &set.Groups},
	} {
		if *l.from != nil {
			*l.to = *l.from
		}
	}
	if set.MaxRate != nil {
		m.MaxRate = *set.MaxRate
	}
	if set.GroupWait != nil {
		m.GroupWaitMs = set.GroupWait.Milliseconds()
	}
	if set.Forward != nil {
		m.Forward = *set.Forward
	}
	if set.Resolve != nil {
		if m.Resolve, err = resolved(set.Resolve); err != nil {
			return err
		}
	}
	for _, pattern := range slices.Concat(m.Topics, m.Exclude) {
		if metadata.CheckTopicName("x"+strings.ReplaceAll(pattern[:min(len(pattern), 248)], "*", "")) != nil {
			return api.Errorf(api.ErrInput, "the pattern %q can name no topic: want letters, digits, "+
				"'.', '_', '-', and '*' for any characters", pattern)
		}
	}
	return checkAddrs(m.From)
}

func checkAddrs(addrs []string) error {
	if len(addrs) == 0 {
		return api.Errorf(api.ErrInput, "the addresses of the source are missing: want host:port")
	}
	for _, addr := range addrs {
		host, port, err := net.SplitHostPort(addr)
		if n, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || n == 0 || host == "" {
			return api.Errorf(api.ErrInput, "the address %q of the source: want host:port", addr)
		}
	}
	return nil
}

func resolved(pairs []string) (map[string]string, error) {
	all := map[string]string{}
	for _, pair := range pairs {
		name, to, _ := strings.Cut(pair, "=")
		name, to = strings.ToLower(strings.TrimSpace(name)), strings.Trim(strings.TrimSpace(to), "[]")
		if name == "" || to == "" || (strings.Contains(to, ":") && net.ParseIP(to) == nil) {
			return nil, api.Errorf(api.ErrInput,
				"resolve %q: want NAME=HOST without ports, such as kafka1=10.0.0.5", pair)
		}
		all[name] = to
	}
	return all, nil
}

// carryOut surveys the source of a new mirror, and creates the mirror if it may.
func (o *operator) carryOut(
	ctx context.Context, m *metadata.Mirror, req api.NewMirror, plan api.MirrorPlan,
) (api.MirrorPlan, error) {
	src, err := o.opt.Connect(m)
	if err != nil {
		return plan, err
	}
	defer src.Close()
	s := &survey.Survey{Opt: o.opt, Src: src, Mirror: m, Img: o.opt.Metadata.Image()}
	if req.Replace {
		s.Replaces = func(t *metadata.Topic) bool {
			return t.Mirroring == nil || (!t.Mirroring.Live() && t.Mirroring.Mirror != m.Name)
		}
	}
	layout, err := src.LayoutWithPermissions(ctx, nil)
	if err == nil {
		err = s.Look(ctx, layout)
	}
	if err != nil {
		plan.Errors = append(plan.Errors, err.Error())
		return plan, nil
	}
	after, err := s.Rehearse()
	if err != nil {
		return plan, diagnosis.ForOperator(err)
	}
	plan.Software = src.Software()
	diagnosis.DescribePlan(ctx, s, layout, after, &plan)
	for _, f := range o.JudgeReplacing(ctx, s) {
		plan.Errors = append(plan.Errors, f.Text+"; "+f.Advice)
	}
	if req.DryRun {
		o.ReadACLs(ctx, src, &plan)
	}
	if req.DryRun || len(plan.Errors) > 0 {
		return plan, nil
	}
	if err := o.put(ctx, m, &plan); err != nil {
		return plan, err
	}
	_, err = s.Submit(ctx)
	plan.Skipped = s.Skipped
	plan.Topics = slices.DeleteFunc(plan.Topics, func(t api.PlannedTopic) bool { return s.IsSkipped(t.Topic) })
	return plan, diagnosis.ForOperator(err)
}
