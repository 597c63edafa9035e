package apply

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/config"
	"chronik/internal/base/param"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

// settingKind has the settings of topics, of groups or of the cluster.
type settingKind struct {
	owner string
	// normalize has a function for each setting. It checks a value, and returns the form that is stored.
	normalize map[string]func(string) (string, error)
	// refused explains why a name is not among them.
	refused map[string]string
}

var topicSettings, clusterSettings, groupSettings = settingKinds()

func settingKinds() (topics, cluster, groups *settingKind) {
	kind := func(owner string) *settingKind {
		return &settingKind{owner, map[string]func(string) (string, error){}, map[string]string{}}
	}
	topics, cluster, groups = kind("a topic"), kind("the cluster"), kind("a group")
	for i := range topicconfig.Table {
		s := &topicconfig.Table[i]
		topics.normalize[s.Name] = s.Normalize
		if s.Broker != "" {
			cluster.normalize[s.Broker] = s.Normalize
			cluster.refused[s.Name] = "; for the whole cluster, its name is " + s.Broker
		}
	}
	for i := range topicconfig.Retired {
		topics.normalize[topicconfig.Retired[i].Name] = topicconfig.Retired[i].Normalize
	}
	for i := range groupconfig.Table {
		groups.normalize[groupconfig.Table[i].Name] = groupconfig.Table[i].Normalize
	}
	for i := range topicconfig.ClusterTable {
		cluster.normalize[topicconfig.ClusterTable[i].Name] = topicconfig.ClusterTable[i].Normalize
	}
	cluster.refused[operate.ACLMode] = " that a file can change; 'chronik acl mode' does that"
	cluster.refused[operate.Superusers] = " that a file can change; 'chronik user alter' does that"
	return topics, cluster, groups
}

// ineffective returns a warning if a setting has no effect among these values, or "".
func (k *settingKind) ineffective(name string, values map[string]string) string {
	switch k {
	case topicSettings:
		return operate.IneffectiveTopicSetting(name, values)
	case groupSettings:
		return operate.IneffectiveGroupSetting(name, values)
	case clusterSettings:
		return operate.IneffectiveClusterSetting(name, values[name])
	}
	return ""
}

// readSettings adds the settings of a mapping, which may be nil, in the form that is stored.
func (r *fileReader) readSettings(n *yaml.Node, kind *settingKind, into map[string]string) {
	for _, p := range r.pairs(n, "settings") {
		normalize, line := kind.normalize[p.name], p.key.Line
		if kind == clusterSettings {
			r.once(line, "the setting "+p.name)
		}
		if normalize == nil {
			r.add(line, "%s has no setting %q%s", kind.owner, p.name,
				cmp.Or(kind.refused[p.name], kind.suggest(p.name)))
			continue
		}
		var members []string
		for _, member := range oneOrMore(p.value) {
			if member.Tag != "!!str" || member.Value != "" { // a list may be the empty text
				members = append(members, r.text(member, p.name))
			}
		}
		if slices.Contains(members, "") {
			continue
		}
		value, err := normalize(operate.SettingValue(p.name, strings.TrimSpace(strings.Join(members, ","))))
		switch {
		case err != nil && param.IsTime(p.name):
			r.add(line, "%v; a time may also be written as 30s, 15m, 12h or 7d", err)
		case err != nil && param.IsSize(p.name):
			r.add(line, "%v; a size may also be written as 500MB or 1GiB", err)
		case r.check(line, err):
			into[p.name] = value
		}
	}
}

// otherTimeUnit matches the ends of Kafka's names for times that are not in milliseconds.
var otherTimeUnit = regexp.MustCompile(`\.(seconds|minutes|hours|days)$`)

// suggest returns the end of a message about an unknown setting.
func (k *settingKind) suggest(name string) string {
	if k == topicSettings {
		name = strings.TrimPrefix(name, "log.")
	}
	text := config.DidYouMean(otherTimeUnit.ReplaceAllString(name, ".ms"), slices.Sorted(maps.Keys(k.normalize)))
	if strings.HasSuffix(text, ".ms?") && otherTimeUnit.MatchString(name) {
		text += " It takes a time such as 12h"
	}
	return text
}

// withUnit is the reverse of param.WithoutUnit, with the largest unit that divides the value.
func withUnit(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n <= 0 {
		return value
	}
	if param.IsSize(name) {
		return config.Size(n).String()
	}
	for _, unit := range []string{"d", "h", "m", "s", "ms"} {
		one, _ := config.ParseDuration("1" + unit) // these are valid
		if text := fmt.Sprint(n/one.Milliseconds(), unit); param.WithoutUnit(name, text) == value {
			return text
		}
	}
	return value
}

// alwaysStored reports whether a cluster of any version stores the wanted value of a setting. have are the present
// settings.
func alwaysStored(name string, have, want map[string]string) bool {
	s, value := topicconfig.Find(name), want[name]
	return s == nil || (s.Stores(&value, have, false) &&
		(!topicconfig.IsTierSetting(name) || isTiered(have) || isTiered(want)))
}

func isTiered(settings map[string]string) bool { return settings[topicconfig.RemoteStorage] == "true" }

// managed returns the settings that export prints and --prune removes. The throttles are not among them, because tools
// set them while they move replicas.
func managed(kind *settingKind, settings map[string]string) map[string]string {
	kept := maps.Clone(settings)
	maps.DeleteFunc(kept, func(name, _ string) bool {
		return kind.normalize[name] == nil || slices.Contains(topicconfig.Throttles, name)
	})
	return kept
}

// valuesOf returns the values that hold for a topic with these settings. node and cluster have the names for brokers.
func valuesOf(node, cluster, own map[string]string) topicconfig.Values {
	return topicconfig.Effective(nil, merged(node, cluster), own)
}

// merged returns the settings of both maps. Those of the second one take precedence.
func merged[V any](first, second map[string]V) map[string]V {
	all := map[string]V{}
	maps.Copy(all, first)
	maps.Copy(all, second)
	return all
}

// lossesByDefault says which records topics lose if the cluster's settings change. A topic may have its own policy and
// the cluster's retention, or the other way round.
func lossesByDefault(node, before, after map[string]string) (lost []string) {
	from, to := valuesOf(node, before, nil), valuesOf(node, after, nil)
	if to.Delete && !from.Delete {
		lost = append(lost, "topics without their own cleanup.policy will lose the records beyond their retention")
	}
	from.Delete, to.Delete = true, true
	for _, text := range losses(from, to) {
		lost = append(lost, "in topics without a setting of their own, "+text)
	}
	return lost
}

// losses says which records a topic loses if its values change.
func losses(before, after topicconfig.Values) []string {
	return operate.SettingsChange{Before: before, After: after}.Losses()
}
