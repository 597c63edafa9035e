package metadata

import (
	"maps"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
)

// SchedulesClients returns the value of client.scheduling.enable. It takes no lock and does not allocate.
func (i *Image) SchedulesClients() bool {
	return i.TopicDefaults()[topicconfig.ClientScheduling] != "false"
}

// findClusterSetting returns a setting that the cluster can have at its version, or nil. The version may have been
// lowered after a proposal, and the entry must then have the same result as in the earlier release.
func (i *Image) findClusterSetting(name string) *topicconfig.Setting {
	if name == topicconfig.ClientScheduling && !i.ClusterVersion.Version.Supports(feature.SchedulingSetting) {
		return nil
	}
	return topicconfig.FindBroker(name)
}

func (w *work) dropSchedulingSetting() {
	if _, set := w.img.TopicDefaults()[topicconfig.ClientScheduling]; !set {
		return
	}

	kept := maps.Clone(w.img.TopicDefaults())
	delete(kept, topicconfig.ClientScheduling)
	w.setConfigs(allNodes, kept)
}
