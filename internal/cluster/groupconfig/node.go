package groupconfig

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/config"
)

// Node has the defaults and the bounds that the nodes give to groups. It never changes.
type Node struct {
	// Values has all these settings by their names, and Set has those that files have named.
	Values, Set map[string]string
	// Classic holds for classic groups.
	Classic Classic

	numbers  map[string]int
	defaults Settings
}

// Classic has the limits of classic groups.
type Classic struct {
	// MinSession and MaxSession bound the session timeouts that members may ask for.
	MinSession, MaxSession time.Duration
	MaxSize                int
}

// DefaultNode holds if no file names a value.
var DefaultNode = NewNode(config.DefaultClusterSettings)

// NewNode returns the defaults and bounds in the cluster settings.
func NewNode(c *config.ClusterSettings) *Node {
	numbers := c.GroupNumbers
	n := &Node{numbers: numbers}
	n.Values, n.Set = c.GroupValues()
	n.Classic = Classic{
		MinSession: time.Duration(numbers["group.min.session.timeout.ms"]) * time.Millisecond,
		MaxSession: time.Duration(numbers["group.max.session.timeout.ms"]) * time.Millisecond,
		MaxSize:    numbers["group.max.size"],
	}
	n.defaults = Settings{
		ConsumerMaxSize: numbers["group.consumer.max.size"], ShareMaxSize: numbers["group.share.max.size"],
		StreamsMaxSize: numbers["group.streams.max.size"], StreamsInitialDelay: -1,
		DeadLetterPrefix: c.DeadLetterPrefix, DeadLetterAutoCreate: c.DeadLetterAutoCreate,
	}
	for i := range Table {
		s := &Table[i]
		if _, isSet := n.Set[s.Broker]; isSet || !s.chosen {
			_ = s.read(n.Value(s, nil), &n.defaults) // the configuration is valid, and TestDefaults checks the table
		}
	}
	return n
}

// Has reports whether this is the name of one of the node's settings for groups.
func (n *Node) Has(name string) bool {
	_, has := n.Values[name]
	return has
}

// Effective returns the settings of a group that has these values of its own. It ignores names and values that this
// release does not know.
func (n *Node) Effective(own map[string]string) Settings {
	all := n.defaults
	for name := range own {
		if s := Find(name); s != nil {
			_ = s.read(n.Value(s, own), &all) // an error leaves the default
		}
	}
	return all
}

// Value returns the value of a setting in a group that has these values of its own. A number outside the node's bounds
// counts as the nearest bound.
func (n *Node) Value(s *Setting, own map[string]string) string {
	if value, ok := own[s.Name]; ok {
		if bound := n.crossed(s, value); bound != "" {
			return n.Values[bound]
		}
		return value
	}
	if value, ok := n.Values[s.Broker]; ok {
		return value
	}
	return s.Default
}

// crossed returns the name of the bound that a value is beyond, or "".
func (n *Node) crossed(s *Setting, value string) string {
	if s.Max == "" {
		return ""
	}
	switch number, err := strconv.Atoi(value); {
	case err != nil:
	case number > n.numbers[s.Max]:
		return s.Max
	case s.Min != "" && number < n.numbers[s.Min]:
		return s.Min
	}
	return ""
}

// CheckBounds returns an error if a value is outside the node's bounds. It names the setting that moves the bound.
func (n *Node) CheckBounds(s *Setting, value string) error {
	bound, side := n.crossed(s, value), "more"
	switch bound {
	case "":
		return nil
	case s.Min:
		side = "less"
	}
	return fmt.Errorf("%s: %s is %s than %s; the nodes' setting %s moves this bound", s.Name, value, side,
		n.Values[bound], bound)
}

// Normalize is Setting.Normalize with the node's bounds. Its errors name these, and not the widest ones.
func (n *Node) Normalize(s *Setting, value string) (string, error) {
	normal, err := s.Normalize(value)
	switch beyond := n.CheckBounds(s, cmp.Or(normal, value)); {
	case beyond != nil:
		return "", beyond
	case err != nil && s.Max != "":
		return "", fmt.Errorf("%s: %.40q is not a whole number from %d to %d", s.Name, value, n.numbers[s.Min],
			n.numbers[s.Max])
	}
	return normal, err
}

// OutOfBounds returns the errors of CheckBounds for the values of a group, in order of name.
func (n *Node) OutOfBounds(own map[string]string) (texts []string) {
	for name, value := range own {
		if s := Find(name); s != nil && n.crossed(s, value) != "" {
			texts = append(texts, n.CheckBounds(s, value).Error())
		}
	}
	slices.Sort(texts)
	return texts
}

// CheckSession returns an error if a session would end before the next heartbeat. It checks only the kind of group to
// which the changed setting belongs. own has the values of the group after the change.
func (n *Node) CheckSession(changed string, own map[string]string) error {
	kind, _, _ := strings.Cut(changed, ".")
	session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
	if (changed != session && changed != heartbeat) || Find(changed) == nil {
		return nil
	}
	sessionMs, _ := strconv.Atoi(n.Value(Find(session), own)) // only numbers are stored
	heartbeatMs, _ := strconv.Atoi(n.Value(Find(heartbeat), own))
	if sessionMs <= heartbeatMs {
		return fmt.Errorf("%s (%d) must be greater than %s (%d)", session, sessionMs, heartbeat, heartbeatMs)
	}
	return nil
}

// IsOfWarmUp reports whether a setting is one of warm-up tasks. Release 0.7 does not know these.
func IsOfWarmUp(name string) bool {
	return name == recoveryLag || name == warmUpReplicas || name == offsetInterval
}
