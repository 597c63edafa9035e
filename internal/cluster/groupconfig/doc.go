// Package groupconfig has the settings of consumer groups, share groups and Streams groups. Names, ranges and defaults
// are Kafka's.
//
//	DescribeConfigs, AlterConfigs ──▶ Table, Find, Setting.Normalize, Node.Value, Node.CheckBounds
//	coordinators, share groups    ──▶ Settings, from metadata.Image.GroupSettings
//
// The metadata's Apply stores names and values without this package. So all nodes have the same Image, whatever their
// releases and settings are. A value that an older release would ignore waits until all nodes know it
// (metadata.FeatureOf).
//
// # Defaults and bounds
//
// They are settings of each node (config.GroupNumbers), and a Node holds them. The node that gets a client's change
// checks it against its own bounds. The node that uses a value applies its own default and bounds: a stored number
// outside them counts as the nearest bound, and stays stored. So the values of a group can change with its coordinator
// or with the leader of a partition, if the nodes have different settings. 'chronik status' reports both cases.
//
// Classic consumer groups have no settings of their own, because each member brings its own timeouts.
package groupconfig
