//go:build integration

package pairs

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

// scope is the resource that has a setting. The scope of a topic is its name.
type scope string

const (
	jobsTopic    scope = "jobs"
	dlqTopic     scope = "dlq.jobs"
	groupScope   scope = "group"
	nodeScope    scope = "node"
	clusterScope scope = "cluster"
)

var scopes = []scope{jobsTopic, dlqTopic, groupScope, nodeScope, clusterScope}

// examples has the values of the settings whose table does not list them.
var examples = map[string][]string{
	topicconfig.LeaderRacks:                   {"rack2", "rack3+rack1,rack2"},
	"leader.replication.throttled.replicas":   {"*", "0:1,2147483647:2147483647"},
	"follower.replication.throttled.replicas": {"*", "0:1,2147483647:2147483647"},

	groupconfig.DeadLetterTopic:          {string(dlqTopic), string(jobsTopic), "dlq.missing"},
	"share.auto.offset.reset":            {"earliest", "by_duration:PT0S", "by_duration:P999999999D"},
	"share.delivery.order":               {"key"},
	"share.isolation.level":              {"read_uncommitted"},
	"share.release.backoff.mode":         {"fixed", "exponential"},
	"streams.assignor.name":              {"sticky"},
	"streams.rack.aware.assignment.tags": {"zone,cluster"},
}

// factor is one setting of one resource.
type factor struct {
	scope scope
	name  string
	// values[0] is the default, which a row leaves unset.
	values []string
}

// definition is what both tables say about a setting.
type definition struct {
	name, byDefault string
	typ             kmsg.ConfigType
	ignored         bool
	choices         []string
	normalize       func(string) (string, error)
}

func definitions(of scope) (all []definition) {
	var table []topicconfig.Setting
	switch of {
	case jobsTopic, dlqTopic:
		table = topicconfig.Table
	case nodeScope:
		table = topicconfig.NodeTable
	case clusterScope: // all other settings of the cluster are defaults for those of topics
		table = topicconfig.ClusterTable
	case groupScope:
		for _, s := range groupconfig.Table {
			all = append(all, definition{s.Name, s.Default, s.Type, s.Ignored, nil, s.Normalize})
		}
	}
	for _, s := range table {
		all = append(all, definition{s.Name, s.Default, s.Type, s.Ignored, s.Choices(), s.Normalize})
	}
	return all
}

func allFactors() (all []factor, _ error) {
	for _, of := range scopes {
		for _, d := range definitions(of) {
			candidates := d.extremes()
			if len(candidates) == 0 {
				return nil, fmt.Errorf("the values of %s do not follow from its table: add it to examples", d.name)
			}

			f := factor{of, d.name, []string{d.byDefault}}
			for _, candidate := range candidates {
				value, err := d.normalize(candidate)
				if err != nil {
					return nil, err
				}
				if !slices.Contains(f.values, value) {
					f.values = append(f.values, value)
				}
			}
			all = append(all, f)
		}
	}
	return all, nil
}

func (d definition) extremes() []string {
	switch d.typ {
	case kmsg.ConfigTypeBoolean:
		return []string{"true", "false"}
	case kmsg.ConfigTypeInt, kmsg.ConfigTypeLong:
		return d.extremeNumbers()
	case kmsg.ConfigTypeDouble: // a ratio
		return []string{"0", "1"}
	default:
		if d.typ == kmsg.ConfigTypeList && len(d.choices) > 0 {
			return append(d.choices, "", strings.Join(d.choices, ","))
		}
		return append(d.choices, examples[d.name]...)
	}
}

// extremeNumbers finds the bounds by bisection, so that they cannot differ from those that the broker checks.
func (d definition) extremeNumbers() (values []string) {
	accepts := func(n int64) bool {
		_, err := d.normalize(strconv.FormatInt(n, 10))
		return err == nil
	}
	bound := func(outside int64) int64 {
		inside := testkit.Must(strconv.ParseInt(cmp.Or(d.byDefault, "1"), 10, 64))
		for !accepts(outside) {
			middle := inside&outside + (inside^outside)>>1 // the mean, without an overflow
			switch {
			case middle == inside || middle == outside:
				return inside
			case accepts(middle):
				inside = middle
			default:
				outside = middle
			}
		}
		return outside
	}
	lowest, highest := bound(math.MinInt64), bound(math.MaxInt64)

	// A session must be longer than a heartbeat, so one bound of each fits with no value of the other.
	if strings.HasSuffix(d.name, ".session.timeout.ms") {
		lowest++
	} else if strings.HasSuffix(d.name, ".heartbeat.interval.ms") {
		highest--
	}

	for _, n := range []int64{lowest, highest, 0, 1} {
		if n == lowest || n == highest || (n > lowest && n < highest && !d.ignored) {
			values = append(values, strconv.FormatInt(n, 10))
		}
	}
	return values
}

// widestBounds returns the settings of a node that allows groups all values that any node can allow.
func widestBounds() map[string]string {
	bounds := map[string]string{}
	for _, n := range config.GroupNumbers {
		if n.Min.Name != "" {
			bounds[n.Min.Name] = strconv.Itoa(n.Min.Lowest)
		}
		if n.Max.Name != "" {
			bounds[n.Max.Name] = strconv.Itoa(n.Max.Highest)
		}
	}
	return bounds
}

var widestNode = groupconfig.NewNode(testkit.Must(config.ClusterValues(widestBounds()).Parse()))

// checkTogether applies the broker's rules between the settings of one resource.
func checkTogether(of scope, values map[string]string) error {
	switch of {
	case jobsTopic, dlqTopic:
		effective := topicconfig.Effective(nil, nil, values)
		return cmp.Or(topicconfig.CheckStored(values), effective.CheckTiers())
	case groupScope:
		for name := range values {
			if err := widestNode.CheckSession(name, values); err != nil {
				return err
			}
		}
	case nodeScope, clusterScope:
	}
	return nil
}

// settings has the values that a row sets.
type settings map[scope]map[string]string

func (s settings) set(of scope, name, value string) {
	if s[of] == nil {
		s[of] = map[string]string{}
	}
	s[of][name] = value
}

// text returns the value that is in effect. The oracle does not use the broker's parser, which could be wrong.
func (s settings) text(of scope, name string) string {
	if value, ok := s[of][name]; ok {
		return value
	}
	switch of {
	case groupScope:
		return groupconfig.Find(name).Default
	case clusterScope:
		return topicconfig.FindBroker(name).Default
	default:
		return topicconfig.Find(name).Default
	}
}

func (s settings) number(of scope, name string) int64 {
	return testkit.Must(strconv.ParseInt(s.text(of, name), 10, 64))
}

func (s settings) enabled(of scope, name string) bool { return s.text(of, name) == "true" }

func (s settings) hasPolicy(topic scope, policy string) bool {
	return strings.Contains(s.text(topic, "cleanup.policy"), policy)
}

func (s settings) String() string {
	var b strings.Builder
	for _, of := range scopes {
		for _, name := range slices.Sorted(maps.Keys(s[of])) {
			fmt.Fprintf(&b, "%s: %s=%s\n", of, name, s[of][name])
		}
	}
	return b.String()
}
