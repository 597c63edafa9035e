// Package topicconfig holds the table of topic settings: name, type, default,
// allowed values and effect.
//
//	DescribeConfigs, CreateTopics, AlterConfigs ──▶ Table, Find, Setting.Normalize
//	metadata: Apply                             ──▶ Find, CheckStored, CheckStoredDefaults
//	produce, retention, segments                ──▶ Effective
//
// # Two checks
//
// Setting.Normalize reads a client's value before anything is proposed: as Kafka does, with blanks and
// capitals. It returns the one form that is stored. It may change with any release.
//
// CheckStored and CheckStoredDefaults are the checks of the metadata's Apply. Apply is a pure
// function of the entry and the Image (correctness rule 1), on nodes of different releases and
// in every replay: if one node created a topic and another refused it, their Images
// would differ permanently. So the names and values that they accept are frozen, and
// with them the field allowed. A new setting or a wider range needs a higher cluster version.
//
// # Settings are read back
//
// With feature.AllSettings, each accepted value is stored, because tools such as Terraform compare what they read with
// what they have set. Below that cluster version, the Kafka API checks some values and then leaves them out of its
// proposals (Setting.Stores), as the next sections say. Apply refuses Droppable settings there, as older releases do,
// and removes them when the version is lowered. So only settings without an effect can be droppable.
//
// # Tiers
//
// Releases before tiered storage refuse TierSettings in entries, and their proposers never wrote any. So Apply may
// accept them without a higher level. Until the first topic is tiered, the Kafka API leaves them out. So a
// client that sends remote.storage.enable=false does not prevent a downgrade to the older release.
//
// # Dead-letter records
//
// The same holds for DeadLetters. The Kafka API leaves out the value false, unless the topic has the setting already.
//
// # Racks of leaders
//
// The same holds for LeaderRacks. Package rebalance turns it into the order of the replicas.
//
// # Checks of records
//
// The same holds for ValidationSettings and DeliverAt. The Kafka API leaves out their defaults, unless the topic has
// the setting already.
//
// # The whole cluster
//
// ClusterTable has the settings that no single topic can have. Apply refuses ClientScheduling without
// feature.SchedulingSetting, and removes it when the cluster version is lowered.
//
// # Throttles
//
// NodeTable has the only settings of single nodes that clients can alter: the rates of snapshots (Throttle). They are
// in the metadata as well, so the same rules hold.
//
// # Not here
//
// Other settings of a node (config). The source of a value and its synonyms (kafka).
package topicconfig
