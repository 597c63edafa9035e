package metadata

import (
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
)

// LeaderRacks returns the value of topicconfig.LeaderRacks that holds for a topic with these settings.
func (i *Image) LeaderRacks(topic map[string]string) string {
	if racks, set := topic[topicconfig.LeaderRacks]; set { // an empty value exempts the topic from that of the cluster
		return racks
	}
	return i.TopicDefaults()[topicconfig.LeaderRacks]
}

// RackOf returns the rack of a node, "" if it has none or is unknown.
func (i *Image) RackOf(node ident.NodeID) string {
	if b := i.Broker(node); b != nil {
		return b.Rack
	}
	return ""
}

// CheckRacks returns an error if a value of topicconfig.LeaderRacks names a rack without a node. Apply does not check
// this, because a restore brings topics into clusters with other racks.
func (i *Image) CheckRacks(value string) error {
	var known []string
	for _, b := range i.Brokers() {
		if b.Rack != "" && !slices.Contains(known, b.Rack) {
			known = append(known, b.Rack)
		}
	}
	slices.Sort(known)
	for _, rack := range slices.Concat(topicconfig.ParseRacks(value)...) {
		switch {
		case len(known) == 0:
			return fmt.Errorf("%s names the rack %q, but no node has a node.rack", topicconfig.LeaderRacks, rack)
		case !slices.Contains(known, rack):
			return fmt.Errorf("%s names the rack %q, but the nodes are in %s", topicconfig.LeaderRacks, rack,
				strings.Join(known, ", "))
		}
	}
	return nil
}

// orderByRacks sorts the nodes of each new partition of a topic, so that its first leader is in a preferred rack.
func (i *Image) orderByRacks(topic map[string]string, partitions [][]ident.NodeID) {
	racks := topicconfig.ParseRacks(i.LeaderRacks(topic))
	if len(racks) == 0 {
		return
	}
	better := func(a, b ident.NodeID) int { return racks.Rank(i.RackOf(a)) - racks.Rank(i.RackOf(b)) }
	for _, nodes := range partitions {
		slices.SortStableFunc(nodes, better)
	}
}
