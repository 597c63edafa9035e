package config

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// ClusterSettings has the settings that are equal on all nodes. The metadata stores them, and
// metadata.Image.ClusterSettings returns those in force. A Config only tells what its node's file names, as
// ClusterValues. A ClusterSettings never changes.
type ClusterSettings struct {
	Name              string
	ReplicationFactor int
	MinReplication    int
	MinInsyncReplicas int
	BalanceLeaders    bool
	BalanceRacks      bool
	ReplaceAfter      time.Duration // 0: never

	// Backfill lets a replica that lacks more than BackfillAboveBytes vote before it has its sealed segments.
	Backfill           bool
	BackfillAboveBytes Size

	// UploadInterval is the time between two recovery points. 0: the number of partitions decides.
	UploadInterval time.Duration
	BackupKeep     time.Duration
	BackupCount    int
	StoreGrace     time.Duration

	// OAuth.With applies these.
	GroupsClaim, MissingGroups string

	OffsetsRetention time.Duration
	// GroupNumbers has the values of the table GroupNumbers and of their bounds, by name.
	GroupNumbers         map[string]int
	RackAwareTags        []string
	DeadLetterPrefix     string
	DeadLetterAutoCreate bool

	TxnMaxTimeout  time.Duration
	TxnIDRetention time.Duration

	AutoCreateTopics  bool
	DefaultPartitions int
	// The others hold for topics without a setting of their own.
	Retention       time.Duration // 0: unlimited
	RetentionBytes  Size          // 0: unlimited
	SegmentBytes    Size
	MaxMessageBytes Size

	named ClusterValues
}

// ClusterValues has cluster settings as text, by their names. One that is missing has its default.
type ClusterValues map[string]string

// clusterRows are the rows of the table that are cluster settings.
var clusterRows = slices.DeleteFunc(slices.Clone(settings), func(s setting) bool { return s.safer == nil })

// ClusterSettingNames returns the names of the cluster settings, in the order of the reference.
func ClusterSettingNames() (names []string) {
	for _, s := range clusterRows {
		names = append(names, s.name)
	}
	return names
}

// ClusterValues returns the cluster settings that this node's file, environment or flags name. They need not be in force.
func (c *Config) ClusterValues() ClusterValues {
	named := ClusterValues{}
	for _, s := range clusterRows {
		if c.origins[s.name] != "" {
			named[s.name] = s.text(c)
		}
	}
	return named
}

// SetClusterValue acts like a line of the file, before the node starts. Copies of c keep their value.
func (c *Config) SetClusterValue(name, text string) error {
	s := find(name)
	if s == nil || s.safer == nil {
		return fmt.Errorf("%s is no cluster setting", name)
	}

	c.origins, c.file.GroupNumbers = maps.Clone(c.origins), maps.Clone(c.file.GroupNumbers)
	return (&loader{c}).set(s, text, "the program")
}

// Parse returns the settings with these values, or an error if they are not valid together. It ignores unknown names,
// which a node of a later release may send.
func (v ClusterValues) Parse() (*ClusterSettings, error) {
	c := &Config{origins: map[string]string{}}
	for _, s := range clusterRows {
		text, isNamed := v[s.name]
		if isNamed {
			c.origins[s.name] = "cluster"
		} else {
			text = s.def
		}
		if err := s.parse(c, text); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
	}

	parsed := c.file
	parsed.named = c.ClusterValues()
	return &parsed, c.checkClusterSettings()
}

// DefaultClusterSettings hold if no file names a value.
var DefaultClusterSettings, _ = ClusterValues{}.Parse() // Default checks the same values

// Named returns the values that files have named. The caller must not change them.
func (s *ClusterSettings) Named() ClusterValues { return s.named }

// Of returns the value of a cluster setting, which may be its default.
func (v ClusterValues) Of(name string) string {
	if text, isNamed := v[name]; isNamed {
		return text
	}
	return clusterDefaults[name]
}

// clusterDefaults has each default in the form in which values are compared.
var clusterDefaults = func() ClusterValues {
	c, all := Default(), ClusterValues{}
	for _, s := range clusterRows {
		all[s.name] = s.text(c)
	}
	return all
}()

// ordering is a rule between two cluster settings: low is at most high, or less if the rule is strict.
type ordering struct {
	low, high string
	strict    bool
	advice    string
}

// orderings has all rules between cluster settings. A rule comes after those that have its low setting as the high one.
var orderings = slices.Concat([]ordering{
	{
		low: "cluster.min_replication_factor", high: "cluster.replication_factor",
		advice: "the default must reach the minimum: raise cluster.replication_factor, too",
	},
	{
		low: "cluster.min_insync_replicas", high: "cluster.replication_factor",
		advice: "no write with acks=all could ever succeed: lower cluster.min_insync_replicas, too",
	},
}, groupOrderings())

func (o ordering) isBrokenBy(v ClusterValues) bool {
	low, high := magnitude(kindInt, v.Of(o.low)), magnitude(kindInt, v.Of(o.high))
	return low > high || (o.strict && low == high)
}

func (c *Config) checkClusterSettings() error {
	v := c.ClusterValues()
	for _, o := range orderings {
		if !o.isBrokenBy(v) {
			continue
		}
		relation := "more than"
		if o.strict {
			relation = "and must be less than"
		}
		return c.errorf(o.advice, "%s is %s, %s %s, which is %s", c.at(o.low), v.Of(o.low), relation, c.at(o.high),
			v.Of(o.high))
	}

	if tags := slices.Sorted(slices.Values(c.file.RackAwareTags)); len(slices.Compact(tags)) < len(tags) {
		return c.errorf("name each key once", "%s has the same key twice", c.at(RackAwareTags))
	}
	return nil
}
