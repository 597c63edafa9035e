// Package groupconfig has the settings of consumer groups and share groups. Names, ranges and defaults are Kafka's.
//
//	DescribeConfigs, AlterConfigs ──▶ Table, Find, Setting.Normalize
//	metadata: Apply               ──▶ Effective
//	coordinators, share groups    ──▶ Settings, from metadata.Image.GroupSettings
//
// Setting.Normalize checks a client's value before anything is proposed. The metadata's Apply stores names and values
// without this table, and Effective ignores those that it cannot read. So a later release can add a setting or widen a
// range, and all nodes still have the same Image.
//
// Classic consumer groups use none of these settings, because each member brings its own timeouts.
package groupconfig
