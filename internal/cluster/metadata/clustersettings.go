package metadata

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

// ClusterSettings are the settings that are equal on all nodes (decision 68). They never change: a new one takes their
// place.
type ClusterSettings struct {
	*config.ClusterSettings
	// Topics has the values that are not the default, by the names of the topic settings. They hold where neither the
	// topic nor Image.TopicDefaults has one.
	Topics map[string]string
	// Groups has the defaults and bounds of groups.
	Groups *groupconfig.Node
}

// NewClusterSettings returns the settings with values that are valid together.
func NewClusterSettings(values config.ClusterValues) *ClusterSettings {
	parsed, err := values.Parse()
	invariant.Check(err == nil, "cluster settings: %v", err)
	return &ClusterSettings{parsed, topicSettings(parsed), groupconfig.NewNode(parsed)}
}

var defaultClusterSettings = NewClusterSettings(nil)

// ClusterSettings returns the cluster settings in force. It is the only way to them, and does not allocate.
//
// These are the stored ones, except in the Images of a Cache: see Cache.SetInterimSettings. Apply must not use them.
func (i *Image) ClusterSettings() *ClusterSettings {
	if i.localSettings != nil {
		return i.localSettings
	}
	return cmp.Or(i.stored.settings, defaultClusterSettings)
}

// TopicSettings returns the values that hold for a topic with these settings of its own.
func (i *Image) TopicSettings(own map[string]string) topicconfig.Values {
	return topicconfig.Effective(i.ClusterSettings().Topics, i.TopicDefaults(), own)
}

// storedSettings is the line of the Image with the cluster settings. It is zero while none are stored.
type storedSettings struct {
	// Index is that of their last change.
	Index  ident.Index          `json:"index"`
	Values config.ClusterValues `json:"values"`

	settings *ClusterSettings
}

// StoredSettings returns the stored cluster settings, and the index of their last change. It is 0 if there are none.
func (i *Image) StoredSettings() (config.ClusterValues, ident.Index) {
	return i.stored.Values, i.stored.Index
}

// SettingsNodes returns the nodes whose files decide about the cluster settings. After a restore or recovery, these
// include the nodes that have not joined yet, so that the first node cannot decide alone. A staging cluster does not
// wait for them, because it often stays smaller than its original.
func (i *Image) SettingsNodes() []ident.NodeID {
	return slices.DeleteFunc(i.Nodes(), func(n ident.NodeID) bool { return i.IsStaging() && i.JoinedBroker(n) == nil })
}

// SetClusterSettings replaces the stored cluster settings. It changes nothing if its proposer has decided on an outdated
// Image, because several nodes may propose at the same time. Result: nil.
type SetClusterSettings struct {
	Values config.ClusterValues `json:"values"`
	// Replaces is the index of StoredSettings in the proposer's Image.
	Replaces ident.Index `json:"replaces,omitempty"`
	// Nodes are the SettingsNodes, whose files the proposer has compared.
	Nodes []ident.NodeID `json:"nodes"`
}

// Kind implements Command.
func (*SetClusterSettings) Kind() string { return "set_cluster_settings" }

func (w *work) setClusterSettings(c *SetClusterSettings) *Error {
	isOutdated := c.Replaces != w.img.stored.Index || !slices.Equal(c.Nodes, w.img.SettingsNodes())
	if isOutdated || !w.img.ClusterVersion.Version.Supports(feature.ClusterSettings) {
		return nil
	}
	if err := w.storeSettings(w.img.Index, c.Values); err != nil {
		return ErrInvalidConfig.with("%v", err)
	}
	return nil
}

func (w *work) storeSettings(index ident.Index, values config.ClusterValues) error {
	if _, err := values.Parse(); err != nil {
		return err
	}
	w.img.stored = storing(index, values)
	return nil
}

// storing returns the line with values that are valid together.
func storing(index ident.Index, values config.ClusterValues) storedSettings {
	settings := NewClusterSettings(values)
	return storedSettings{index, settings.Named(), settings}
}

// dropClusterName keeps a staging cluster from showing the name of its original.
func (w *work) dropClusterName() {
	if old := w.img.stored; old.Index != 0 {
		values := maps.Clone(old.Values)
		delete(values, "cluster.name")
		w.img.stored = storing(old.Index, values)
	}
}

// topicSettings returns ClusterSettings.Topics.
func topicSettings(c *config.ClusterSettings) map[string]string {
	retention, bytes := int64(-1), int64(-1) // no limit, which is 0 in the configuration
	if c.Retention > 0 {
		retention = max(1, c.Retention.Milliseconds())
	}
	if c.RetentionBytes > 0 {
		bytes = int64(c.RetentionBytes)
	}

	set := map[string]string{}
	for name, n := range map[string]int64{
		"max.message.bytes":   int64(c.MaxMessageBytes),
		"min.insync.replicas": int64(c.MinInsyncReplicas),
		"retention.bytes":     bytes,
		"retention.ms":        retention,
		"segment.bytes":       int64(c.SegmentBytes),
	} {
		if value := strconv.FormatInt(n, 10); value != topicconfig.Find(name).Default {
			set[name] = value
		}
	}
	return set
}
