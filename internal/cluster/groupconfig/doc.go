// Package groupconfig has the settings of consumer groups, share groups and Streams groups. Names, ranges and defaults
// are Kafka's, except that a share group reads only committed records.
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
// They are cluster settings (config.GroupNumbers), and a Node holds those in force. A client's change is checked against
// the bounds. If these are narrowed later, a stored number outside them counts as the nearest bound, and stays stored.
// 'chronik status' reports that.
//
// Classic consumer groups have no settings of their own, because each member brings its own timeouts.
package groupconfig
