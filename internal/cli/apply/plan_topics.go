package apply

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
)

// parallel is the number of requests about single topics or subjects that are sent at the same time.
const parallel = 8

// topicPlan has the changes of topics and of the cluster's settings.
type topicPlan struct {
	// growing are the topics that ask a single node for more replicas. They get the default, which grows with the cluster.
	growing []string

	*plan
	// defaults are the cluster's settings afterwards, and node has those below them. defaults is nil unless the file
	// has settings for the cluster.
	defaults, node map[string]string
	// The settings of a topic change before those of the cluster, unless it would then lose records.
	early, late    batch[operate.Alteration]
	created, grown batch[operate.NewTopic]
	// settings has the values of existing topics before and after all changes.
	settings map[string]operate.SettingsChange
	// witnessing is known only if the file names an even replication factor.
	witnessing operate.Witnessing
	// minReplicas is the number to which the cluster raises the replicas of a new topic, 0 if none is known.
	minReplicas int
}

// planTopics plans the topics of the file together with the cluster's settings, which are their defaults.
func (p *plan) planTopics(ctx context.Context) error {
	t := &topicPlan{plan: p, settings: map[string]operate.SettingsChange{}}
	defaults, err := t.planDefaults(ctx)
	if err := p.refusal(p.file.lines["settings"], err); err != nil {
		return err
	}
	if p.file.lines["topics"] > 0 {
		if p.storesAll, err = p.storesAllSettings(ctx); err != nil {
			return err
		}
		if t.minReplicas, err = p.minReplicas(ctx); err != nil {
			return err
		}
		if err := t.compareAll(ctx); err != nil {
			return err
		}
	}
	t.addAmounts(ctx, defaults.changes)
	t.warnOfOvertaking(ctx)
	alter := p.alter(kmsg.ConfigResourceTypeTopic)
	p.steps = slices.Concat(p.steps, t.early.steps(alter), defaults.steps(p.alter(kmsg.ConfigResourceTypeBroker)),
		t.late.steps(alter), t.created.steps(p.cluster.CreateTopics), t.grown.steps(p.cluster.AddPartitions))
	return t.checkRoom(ctx)
}

func (p *plan) alter(
	typ kmsg.ConfigResourceType,
) func(context.Context, []operate.Alteration, bool) (operate.Refusals, error) {
	return func(ctx context.Context, all []operate.Alteration, dryRun bool) (operate.Refusals, error) {
		return p.cluster.AlterSettings(ctx, typ, all, dryRun)
	}
}

// compareSettings adds the settings that differ to a change. It returns their request, and all settings afterwards.
func (p *plan) compareSettings(
	c *change, kind *settingKind, have, want map[string]string,
) (a operate.Alteration, next map[string]string) {
	a, next = operate.Alteration{Name: c.Name, Values: map[string]*string{}}, maps.Clone(have)
	for name, value := range want {
		if !p.storesAll && !alwaysStored(name, have, want) {
			continue // it would always look changed
		}
		if old, ok := have[name]; !ok || old != value {
			a.Values[name], next[name] = &value, value
		}
	}
	for _, name := range slices.Sorted(maps.Keys(managed(kind, have))) {
		if _, ok := want[name]; !ok && p.prunes(pruneSettings, name+" of "+c.title()) {
			a.Values[name] = nil
			delete(next, name)
		}
	}
	c.compare(have, next)
	for _, warning := range operate.ShortRetentions(a.Values) {
		p.shortRetentions = append(p.shortRetentions, c.title()+": "+warning)
	}
	for _, name := range slices.Sorted(maps.Keys(a.Values)) {
		if text := kind.ineffective(name, next); text != "" {
			p.note("%s: %s", c.title(), text)
		}
	}
	return a, next
}

// nodeSettings returns the settings of a node, with those of the whole cluster.
func nodeSettings(ctx context.Context, cluster *operate.Cluster) (*operate.SettingLayers, error) {
	nodes, err := cluster.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	id := strconv.Itoa(int(nodes.Controller))
	all, err := cluster.SettingLayers(ctx, kmsg.ConfigResourceTypeBroker, id)
	if err != nil {
		return nil, err
	}
	return all[id], all[id].Err
}

// storesAllSettings reports whether the cluster stores each setting of the file's topics. It asks only if that depends
// on the cluster version.
func (p *plan) storesAllSettings(ctx context.Context) (bool, error) {
	depends := false
	for _, one := range p.file.topics {
		for name := range one.Settings {
			depends = depends || !alwaysStored(name, nil, one.Settings)
		}
	}
	if !depends {
		return true, nil
	}
	now, err := nodeSettings(ctx, p.cluster)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return true, nil // as each cluster does after its upgrade
	}
	if err != nil {
		return false, err
	}
	version, _ := strconv.Atoi(now.Node["cluster.version"]) // an old hold can keep it low
	return feature.Version(version).Supports(feature.AllSettings), nil
}

func (p *plan) minReplicas(ctx context.Context) (int, error) {
	if !slices.ContainsFunc(p.file.topics, func(one *topic) bool { return one.Replicas > 0 }) {
		return 0, nil
	}
	now, err := nodeSettings(ctx, p.cluster)
	if errors.Is(err, kerr.ClusterAuthorizationFailed) { // topics need no permission on the cluster
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	least, _ := strconv.Atoi(now.Node["cluster.min_replication_factor"]) // nodes show it only if it is set
	return least, nil
}

func (t *topicPlan) planDefaults(ctx context.Context) (b batch[operate.Alteration], err error) {
	if t.file.lines["settings"] == 0 && t.producer == nil {
		return b, nil
	}
	now, err := nodeSettings(ctx, t.cluster)
	if err != nil {
		return b, err
	}
	if t.file.lines["settings"] == 0 { // the sample records must fit the present defaults
		t.node = merged(now.Node, now.Cluster)
		return b, nil
	}
	c := &change{Action: actionChange, Kind: "cluster", line: t.file.lines["settings"]}
	a, next := t.compareSettings(c, clusterSettings, now.Cluster, t.file.settings)
	c.Warnings = lossesByDefault(now.Node, now.Cluster, next)
	t.defaults, t.node = next, now.Node
	if len(a.Values) > 0 {
		b.add(c, a, 0)
	}
	return b, nil
}

func (t *topicPlan) compareAll(ctx context.Context) error {
	rows, err := t.cluster.Topics(ctx)
	if err != nil {
		return err
	}
	t.present, t.values = map[string]adminapi.Topic{}, map[string]limits{}
	for _, row := range rows {
		t.present[row.Topic] = row
	}
	var names []string
	for _, want := range t.file.topics {
		if _, ok := t.present[want.Name]; ok {
			names = append(names, want.Name)
		}
	}
	layers, err := t.cluster.SettingLayers(ctx, kmsg.ConfigResourceTypeTopic, names...)
	if err != nil {
		return err
	}
	wanted, err := t.fitted(ctx)
	for i, want := range wanted {
		if line, now := t.file.topics[i].line, layers[want.Name]; now == nil {
			t.create(line, want)
		} else if t.inputErrors.check(line, now.Err) {
			t.compareTopic(line, want, now)
		}
	}
	return err
}

// fitted returns the topics of the file. For a cluster of 'chronik dev', and for one with a single node, it leaves out
// the replicas and tiers that the cluster cannot have. Any other cluster must have all that the file asks for.
func (t *topicPlan) fitted(ctx context.Context) (all []operate.NewTopic, err error) {
	nodes, err := t.cluster.CountNodes(ctx)
	if err != nil {
		return nil, err
	}
	small, noStore := t.producer != nil || nodes == 1, false
	if small && slices.ContainsFunc(t.file.topics, func(one *topic) bool { return isTiered(one.Settings) }) {
		probe := operate.NewTopic{Name: rand.Text(), Settings: map[string]string{
			topicconfig.RemoteStorage: "true", "cleanup.policy": "delete",
		}}
		refused, err := t.cluster.CreateTopics(ctx, []operate.NewTopic{probe}, true)
		if err != nil {
			return nil, err
		}
		noStore = errors.Is(refused[probe.Name], kerr.InvalidConfig)
	}
	var fewer, local []string
	var factors []int
	for _, one := range t.file.topics {
		want := one.NewTopic
		if small && want.Replicas > nodes {
			want.Replicas, fewer = nodes, append(fewer, want.Name)
		}
		if noStore && isTiered(want.Settings) {
			want.Settings, local = maps.Clone(want.Settings), append(local, want.Name)
			delete(want.Settings, topicconfig.RemoteStorage)
		}
		all, factors = append(all, want), append(factors, want.Replicas)
	}
	if nodes == 1 {
		t.growing = fewer
	}
	t.witnessing = t.cluster.Witnessing(ctx, factors...)
	if len(fewer) > 0 {
		t.note("the cluster has %s, so these topics have fewer replicas than the file says: %s",
			ui.Counted(nodes, "node"), ui.SomeOf(fewer))
	}
	if len(local) > 0 {
		t.note("the cluster has no object store, so these topics are not tiered: %s", ui.SomeOf(local))
	}
	return all, nil
}

func (t *topicPlan) create(line int, want operate.NewTopic) {
	c := &change{Action: actionCreate, Kind: "topic", Name: want.Name, line: line}
	if want.Partitions > 0 {
		c.set("partitions", want.Partitions)
	}
	if want.Replicas > 0 {
		want.Replicas = max(want.Replicas, t.minReplicas)
		c.set("replicas", want.Replicas)
		for _, text := range t.witnessing.Warnings(want.Replicas) {
			t.note("topic %s: %s", want.Name, text)
		}
	}
	_, want.Settings = t.compareSettings(c, topicSettings, map[string]string{}, want.Settings)
	t.noteInSync(want, want.Replicas)
	values := valuesOf(t.node, t.defaults, want.Settings)
	t.values[want.Name] = limits{want.Partitions, values}
	// The cluster checks the topic only against its present settings.
	if t.defaults != nil && !t.inputErrors.check(line, values.CheckTiers()) {
		return
	}
	if slices.Contains(t.growing, want.Name) {
		want.Replicas = 0
	}
	t.created.add(c, want, max(want.Partitions, 1))
}

func (t *topicPlan) compareTopic(line int, want operate.NewTopic, now *operate.SettingLayers) {
	have, defaults := t.present[want.Name], now.Cluster
	if t.defaults != nil {
		defaults = t.defaults
	}
	c := &change{Action: actionChange, Kind: "topic", Name: want.Name, line: line}
	a, next := t.compareSettings(c, topicSettings, now.Own, want.Settings)
	if len(a.Values) > 0 {
		t.noteInSync(want, have.ReplicationFactor)
	}
	after := valuesOf(now.Node, defaults, next)
	t.values[want.Name] = limits{max(have.Partitions, want.Partitions), after}
	t.settings[want.Name] = operate.SettingsChange{Before: valuesOf(now.Node, now.Cluster, now.Own), After: after}
	c.Warnings = t.settings[want.Name].Losses()
	switch {
	case len(a.Values) == 0 || !t.inputErrors.check(line, after.CheckTiers()):
	case len(losses(after, valuesOf(now.Node, now.Cluster, next))) == 0:
		t.early.add(c, a, 0)
	default:
		t.late.add(c, a, 0)
	}
	raised := max(want.Replicas, t.minReplicas)
	if want.Replicas != 0 && (have.ReplicationFactor < want.Replicas || have.ReplicationFactor > raised) {
		t.inputErrors.add(line, "topic %s has %s, and apply does not move data; 'chronik topic alter %s "+
			"--replication-factor %d' does", want.Name, ui.Counted(have.ReplicationFactor, "replica"), want.Name,
			raised)
	}
	switch more := cmp.Or(want.Partitions, have.Partitions) - have.Partitions; {
	case more < 0:
		t.inputErrors.add(line, "topic %s has %d partitions, and their number cannot be lowered to %d", want.Name,
			have.Partitions, want.Partitions)
	case more > 0:
		t.grown.add(&change{
			Action: actionChange, Kind: "topic", Name: want.Name, line: line,
			Fields:   []field{{"partitions", new(strconv.Itoa(have.Partitions)), new(strconv.Itoa(want.Partitions))}},
			Warnings: []string{"keys will go to other partitions, and the number cannot be lowered"},
		}, want, more)
	}
}

// noteInSync leaves out the clusters of 'chronik dev', which are small on purpose.
func (t *topicPlan) noteInSync(want operate.NewTopic, replicas int) {
	if text := operate.InSyncWarning(replicas, want.Settings); text != "" && t.producer == nil {
		t.note("topic %s: %s", want.Name, text)
	}
}

// planDeletions deletes the topics that the file lacks.
func (p *plan) planDeletions(ctx context.Context) error {
	others := maps.Clone(p.present)
	for _, t := range p.file.topics {
		delete(others, t.Name)
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(others)) {
		if !others[name].Internal && !isInternal(name) && p.prunes(pruneTopics, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	p.notes = slices.Concat(p.notes, p.cluster.StreamsWarnings(ctx, true, names...),
		p.cluster.DeadLetterTopicWarnings(ctx, names...))
	toDelete, err := p.cluster.TopicsToDelete(ctx, names...)
	if strings.Contains(hint.Of(err), "--force") { // this command has no such flag
		return hint.With(err, "'chronik topic delete TOPIC --dry-run' shows what prevents the deletion of each topic, "+
			"and that command has --force")
	}
	var b batch[operate.TopicToDelete]
	for _, m := range toDelete {
		lost := ui.Either(m.Row.Records < 0, "its records", ui.Counted(m.Row.Records, "record")) + " will be deleted"
		b.add(&change{Action: actionDelete, Kind: "topic", Name: m.Row.Topic, Warnings: []string{lost}}, m,
			m.Row.Partitions)
	}
	p.steps = append(p.steps, b.steps(p.deleteTopics)...)
	return err
}

func (p *plan) deleteTopics(ctx context.Context, topics []operate.TopicToDelete, dryRun bool) (operate.Refusals, error) {
	var results []operate.Deleted
	var err error
	if dryRun {
		results = make([]operate.Deleted, len(topics))
		err = task.Each(len(topics), parallel, func(i int) error {
			name := topics[i].Row.Topic
			results[i] = operate.Deleted{Name: name, Err: p.cluster.CheckDelete(ctx, name)}
			if err := results[i].Err; !isRefusal(err) && !errors.Is(err, api.ErrConflict) {
				return err
			}
			return nil
		})
	} else {
		results, err = p.cluster.DeleteTopics(ctx, topics...)
	}
	refused := operate.Refusals{}
	for _, d := range results {
		refused[d.Name] = d.Err
		if d.Warning != "" {
			p.note("topic %s: %s", d.Name, d.Warning)
		}
	}
	return refused, err
}

func (p *plan) planGroups(ctx context.Context) error {
	groups, names := slices.Clone(p.file.groups), map[string]bool{}
	for _, g := range groups {
		names[g.name] = true
	}
	if p.file.lines["groups"] > 0 && slices.Contains(p.prune, pruneSettings) {
		all, err := p.cluster.ConfiguredGroups(ctx)
		if err != nil {
			return fmt.Errorf("list the groups: %w", err)
		}
		for _, name := range all {
			if !names[name] {
				groups, names[name] = append(groups, group{name: name}), true
			}
		}
	}
	layers, err := p.cluster.SettingLayers(ctx, kmsg.ConfigResourceTypeGroupConfig, slices.Sorted(maps.Keys(names))...)
	if err != nil {
		return err
	}
	var b batch[operate.Alteration]
	settings := map[string]operate.GroupChange{}
	for _, g := range groups {
		c := &change{Action: actionChange, Kind: "group", Name: g.name, line: g.line}
		if !p.inputErrors.check(g.line, layers[g.name].Err) {
			continue
		}
		if a, next := p.compareSettings(c, groupSettings, layers[g.name].Own, g.settings); len(a.Values) > 0 {
			b.add(c, a, 0)
			settings[g.name] = layers[g.name].GroupChange(next)
		}
	}
	p.warnOfGroupChanges(ctx, b.changes, settings)
	p.steps = append(p.steps, b.steps(p.alter(kmsg.ConfigResourceTypeGroupConfig))...)
	return nil
}
