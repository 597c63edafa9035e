package apply

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/topicconfig"
)

// addAmounts adds the number of records to each change that removes some, and the warnings about jobs. ofCluster has
// the change of the cluster's settings, if there is one. It gets the sum of the topics without a change of their own.
func (t *topicPlan) addAmounts(ctx context.Context, ofCluster []*change) {
	var rest operate.Loss
	if len(ofCluster) > 0 {
		rest.Uncounted = !t.compareUnnamed(ctx)
	}
	jobWarnings := t.cluster.TopicJobWarnings(ctx, t.settings)
	maps.DeleteFunc(t.settings, func(_ string, s operate.SettingsChange) bool { return len(s.Losses()) == 0 })
	counted := t.cluster.CountLosses(ctx, t.settings)
	for _, c := range slices.Concat(t.early.changes, t.late.changes) {
		if loss, ok := counted[c.Name]; ok {
			c.Warnings = append(c.Warnings, loss.Text())
			delete(counted, c.Name)
		}
		c.Warnings = append(c.Warnings, jobWarnings[c.Name]...)
		delete(jobWarnings, c.Name)
	}
	var losing []string
	for _, name := range slices.Sorted(maps.Keys(counted)) {
		rest.Add(counted[name])
		if counted[name].Removed > 0 || counted[name].Uncounted {
			losing = append(losing, name)
		}
	}
	for _, c := range ofCluster {
		if len(counted) > 0 || (rest.Uncounted && len(c.Warnings) > 0) {
			c.Warnings = append(c.Warnings, rest.Text()+ui.Either(len(losing) > 0, ", in "+ui.SomeOf(losing), ""))
		}
		for _, name := range slices.Sorted(maps.Keys(jobWarnings)) {
			c.Warnings = append(c.Warnings, jobWarnings[name]...)
		}
	}
}

// warnOfOvertaking adds the warnings about ordered jobs to the changes that add partitions.
func (t *topicPlan) warnOfOvertaking(ctx context.Context) {
	var names []string
	for _, c := range t.grown.changes {
		names = append(names, c.Name)
	}
	warnings := t.cluster.PartitionWarnings(ctx, names...)
	for _, c := range t.grown.changes {
		c.Warnings = append(c.Warnings, warnings[c.Name]...)
	}
}

// warnOfGroupChanges adds the warnings about jobs to the changes of groups. The topics have changed before them.
func (p *plan) warnOfGroupChanges(ctx context.Context, changes []*change, settings map[string]operate.GroupChange) {
	topics := map[string]topicconfig.Values{}
	for name, planned := range p.values {
		topics[name] = planned.Values
	}
	warnings := p.cluster.GroupJobWarnings(ctx, settings, topics)
	for _, c := range changes {
		c.Warnings = append(c.Warnings, warnings[c.Name]...)
	}
}

// compareUnnamed adds the topics that the file lacks to t.settings. It reports whether it has read the settings of all.
// A user may change the cluster's settings without the permission for that.
func (t *topicPlan) compareUnnamed(ctx context.Context) (complete bool) {
	rows, err := t.cluster.Topics(ctx)
	if err != nil {
		return false
	}
	var names []string
	for _, row := range rows {
		if _, named := t.settings[row.Topic]; !named && !row.Internal {
			names = append(names, row.Topic)
		}
	}
	layers, err := t.cluster.SettingLayers(ctx, kmsg.ConfigResourceTypeTopic, names...)
	complete = err == nil
	for name, now := range layers {
		if now.Err != nil {
			complete = false
			continue
		}
		t.settings[name] = operate.SettingsChange{
			Before: valuesOf(now.Node, now.Cluster, now.Own), After: valuesOf(now.Node, t.defaults, now.Own),
		}
	}
	return complete
}
