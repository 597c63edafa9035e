package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/source"
)

// Defaults of a new mirror.
const (
	defaultRate      = 100_000_000
	defaultGroupWait = 5 * time.Minute
)

// Create tries the source from every node and surveys it. Unless that finds an error or is a dry run, it creates the
// mirror and its first topics.
func (o *operator) Create(ctx context.Context, name string, req api.NewMirror) (api.MirrorPlan, error) {
	m := metadata.Mirror{
		Name: name, Topics: []string{"*"}, Groups: []string{"*"}, MaxRate: defaultRate,
		GroupWaitMs: defaultGroupWait.Milliseconds(),
	}
	if err := metadata.CheckMirrorName(name); err != nil {
		return api.MirrorPlan{}, api.Errorf(api.ErrInput, "%v", forOperator(err))
	}
	if err := apply(&m, req.MirrorSettings); err != nil {
		return api.MirrorPlan{}, err
	}
	if err := o.opt.ReadMetadata(ctx); err != nil {
		return api.MirrorPlan{}, forOperator(err)
	}
	if old := o.opt.Metadata.Image().Mirror(name); old != nil {
		// Only a request can replace topics, so it may be repeated. The manager creates all others.
		if !req.Replace || !sameSettings(old, &m) {
			return api.MirrorPlan{}, conflict("it copies its topics by itself, and 'chronik mirror alter' changes it",
				"the mirror %s already exists", name)
		}
		m = *old
	}
	plan := api.MirrorPlan{Mirror: name, Topics: []api.PlannedTopic{}}
	o.tryAll(ctx, &m, &plan)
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
		plan.Errors = append(plan.Errors, "the source has a login, and here every client could read the copies: run "+
			"'chronik acl mode on' first, or accept this with --open")
	}
}

// Alter changes the settings of a mirror. New addresses are tried first.
func (o *operator) Alter(ctx context.Context, name string, set api.MirrorSettings) (api.MirrorPlan, error) {
	if err := o.opt.ReadMetadata(ctx); err != nil {
		return api.MirrorPlan{}, forOperator(err)
	}
	old, topics, err := o.find(name, nil)
	if err != nil {
		return api.MirrorPlan{}, err
	}
	m, plan := *old, api.MirrorPlan{Mirror: name, Topics: []api.PlannedTopic{}, Nodes: []api.MirrorAttempt{}}
	if err := apply(&m, set); err != nil {
		return plan, err
	}
	if set.From != nil || set.Resolve != nil {
		m.Login = false
		o.tryAll(ctx, &m, &plan)
		if !old.Login {
			o.checkOpen(&m, false, &plan)
		}
	}
	if len(plan.Errors) == 0 && set.Forward != nil && m.Forward {
		err = o.checkForwarding(ctx, &m, topics, &plan)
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
			"copied: "+list(left)+". 'chronik mirror failover' ends a copy")
	}
	if m.Forward && !old.Forward {
		plan.Warnings = append(plan.Warnings, o.oldProducers(ctx)...)
	}
	return plan, o.put(ctx, &m, &plan)
}

func (o *operator) put(ctx context.Context, m *metadata.Mirror, plan *api.MirrorPlan) error {
	if _, err := o.opt.Submit(ctx, &metadata.PutMirror{Mirror: *m}); err != nil {
		return forOperator(err)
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
		if name == "" || to == "" || strings.Contains(to, ":") && net.ParseIP(to) == nil {
			return nil, api.Errorf(api.ErrInput,
				"resolve %q: want NAME=HOST without ports, such as kafka1=10.0.0.5", pair)
		}
		all[name] = to
	}
	return all, nil
}

// methodTry asks a node to connect to all brokers of a source.
var methodTry = peers.Method[metadata.Mirror, api.MirrorAttempt]{Name: "mirror.try", Timeout: askTimeout}

func (o *operator) serveTry(ctx context.Context, m metadata.Mirror) (api.MirrorAttempt, error) {
	a := api.MirrorAttempt{Node: int32(o.opt.Node)}
	if err := o.try(ctx, &m, &a); err != nil {
		a.Error, a.Unusable = err.Error(), errors.Is(err, source.ErrUnusable)
	}
	return a, nil
}

func (o *operator) try(ctx context.Context, m *metadata.Mirror, a *api.MirrorAttempt) error {
	if err := metadata.CheckMirrorName(m.Name); err != nil {
		return err
	}
	login, err := o.opt.login(m.Name)
	a.Login = login != nil
	if err != nil {
		return err
	}
	src, err := o.opt.connect(m)
	if err != nil {
		return err
	}
	defer src.Close()
	if err := dialAll(ctx, src, m.From, false, a); err != nil {
		return err
	}
	layout, err := src.Layout(ctx, []string{})
	if err != nil {
		return err
	}
	a.Brokers = len(layout.Brokers)
	if err := dialAll(ctx, src, slices.Sorted(maps.Values(layout.Brokers)), true, a); err != nil {
		return fmt.Errorf("a broker that the source names: %w", err)
	}
	return nil
}

// dialAll connects to the addresses and notes their cluster id. Unless each is needed, one that answers is enough.
func dialAll(ctx context.Context, src *source.Client, addrs []string, each bool, a *api.MirrorAttempt) (first error) {
	type result struct {
		cluster       string
		err, unusable error
	}
	answered := false
	for i, r := range task.Map(addrs, func(addr string) result {
		conn, err := src.Dial(ctx, addr)
		if err != nil && !strings.Contains(err.Error(), addr) {
			err = fmt.Errorf("%s: %w", addr, err)
		}
		if err != nil {
			return result{err: err}
		}
		defer func() { _ = conn.Close() }()
		return result{cluster: conn.Cluster, unusable: conn.Usable()}
	}) {
		first, answered = cmp.Or(first, r.err), answered || r.err == nil
		a.Cluster = cmp.Or(a.Cluster, r.cluster)
		switch {
		case r.unusable != nil:
			return r.unusable
		case r.err == nil && r.cluster != a.Cluster:
			return fmt.Errorf("%s has the cluster id %s, other addresses have %s", addrs[i], r.cluster, a.Cluster)
		}
	}
	if answered && !each {
		return nil
	}
	return first
}

// tryAll tries the source from every node that runs. It fills in the mirror's cluster id and whether it has a login.
func (o *operator) tryAll(ctx context.Context, m *metadata.Mirror, plan *api.MirrorPlan) {
	img := o.opt.Metadata.Image()
	absent := o.opt.Absent(img)
	nodes := slices.DeleteFunc(o.opt.Nodes(), func(n ident.NodeID) bool { return slices.Contains(absent, n) })
	if len(absent) > 0 {
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("the nodes %v are away, and have not tried it", absent))
	}
	for _, r := range methodTry.AskEach(ctx, o.opt.Self, nodes, *m) {
		if r.Err != nil {
			r.Answer = api.MirrorAttempt{Node: int32(r.Node), Error: r.Err.Error()}
		}
		plan.Nodes = append(plan.Nodes, r.Answer)
	}
	first := plan.Nodes[0]
	some := func(cond func(api.MirrorAttempt) bool) bool { return slices.ContainsFunc(plan.Nodes, cond) }
	switch {
	case some(func(a api.MirrorAttempt) bool { return a.Error != "" }):
		plan.Errors = append(plan.Errors, "not every node can use the source")
	case some(func(a api.MirrorAttempt) bool { return a.Login != first.Login }):
		plan.Errors = append(plan.Errors, "only some nodes have the file "+m.Name+".properties in mirror.clients")
	case some(func(a api.MirrorAttempt) bool { return a.Cluster != first.Cluster }):
		plan.Errors = append(plan.Errors, "the addresses lead the nodes to different clusters")
	case first.Cluster == img.ClusterID:
		plan.Errors = append(plan.Errors, "the addresses lead to this cluster itself")
	}
	m.Cluster, m.Login, plan.Cluster = first.Cluster, first.Login, first.Cluster
}

// carryOut surveys the source of a new mirror, and creates the mirror if it may.
func (o *operator) carryOut(
	ctx context.Context, m *metadata.Mirror, req api.NewMirror, plan api.MirrorPlan,
) (api.MirrorPlan, error) {
	src, err := o.opt.connect(m)
	if err != nil {
		return plan, err
	}
	defer src.Close()
	s := &survey{opt: o.opt, src: src, mirror: m, img: o.opt.Metadata.Image()}
	if req.Replace {
		s.replaces = func(t *metadata.Topic) bool {
			return t.Mirroring == nil || !t.Mirroring.Live() && t.Mirroring.Mirror != m.Name
		}
	}
	layout, err := src.LayoutWithRights(ctx, nil)
	if err == nil {
		err = s.look(ctx, layout)
	}
	if err != nil {
		plan.Errors = append(plan.Errors, err.Error())
		return plan, nil
	}
	after, err := s.rehearse()
	if err != nil {
		return plan, forOperator(err)
	}
	plan.Software = src.Software()
	s.describe(ctx, layout, after, &plan)
	plan.Warnings = append(plan.Warnings, o.warnOfReplacing(ctx, s)...)
	if req.DryRun {
		o.opt.readRights(ctx, src, &plan)
	}
	if req.DryRun || len(plan.Errors) > 0 {
		return plan, nil
	}
	if err := o.put(ctx, m, &plan); err != nil {
		return plan, err
	}
	_, err = s.submit(ctx)
	plan.Skipped = s.skipped
	plan.Topics = slices.DeleteFunc(plan.Topics, func(t api.PlannedTopic) bool { return s.isSkipped(t.Topic) })
	return plan, forOperator(err)
}
