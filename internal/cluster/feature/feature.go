// Package feature has the table of the features that need all nodes, and the cluster version from which each is on.
//
// The cluster version is one number in the metadata. A node writes a stored format only if that number has reached the
// format's feature, so every node can read whatever any node writes. Ask metadata.Features. Package upgrade raises the
// version.
package feature

// Version is a cluster version. A node also announces the highest one that its release supports.
type Version int

// The highest cluster versions of the releases. Stored metadata can have each of them.
const (
	V061 Version = 13
	V07  Version = 14
	V08  Version = 15
	V09  Version = 16
	V010 Version = 17
	V011 Version = 18

	// Latest is the highest cluster version that this release supports.
	Latest = V011
	// OldestPeer is the lowest version that a node must announce to connect with this one, and at which a hold can begin.
	OldestPeer = V010
	// FirstStored is the lowest version that the metadata can store. Releases below it cannot read the number.
	FirstStored = V08
)

// The features. A new row has the version of the next release. A released row never changes: its version and its
// downgrade decide the results of entries in the metadata's log.
//
// A row up to OldestPeer stays as long as stored metadata can have a lower version, at which its entries are refused.
var (
	// Base is all that release 0.7 has. It is written at each cluster version.
	Base = row("base", V07, nothingToUndo)

	// Backfill is for replicas that vote before they have their old segments, and for their marks.
	Backfill = row("backfill", V08, refuseIncompleteReplicas)
	// GroupACLs are ACLs for groups of users, and the groups of a client in its commands.
	GroupACLs = row("group-acls", V08, refuseGroupACLs)
	// AllSettings: each accepted topic setting is stored, and groups have the settings of warm-up tasks.
	AllSettings = row("all-settings", V08, dropSettings)

	// SchedulingSetting is the setting client.scheduling.enable.
	SchedulingSetting = row("scheduling-setting", V09, dropSchedulingSetting)

	// Fencing is the token by which a folder of the object store has one writer, and the move to another folder.
	Fencing = row("fencing", V010, dropFence)
	// Staging are the limits of a staging cluster. Its first Image has this version.
	Staging = row("staging", V010, refuseStaging)
	// ReturningDisk is the registration of a replaced data directory, whose replicas then count again.
	ReturningDisk = row("returning-disk", V010, nothingToUndo)
	// Witnesses are the further voters of partitions with an even replication factor.
	Witnesses = row("witnesses", V010, removeWitnesses)

	// DropACLs: the entry that deletes a user also removes its ACLs.
	DropACLs = row("drop-acls", V011, nothingToUndo)
	// DeadLetterACL: apply checks that a client may write to the dead-letter topic that it names. No format changes.
	DeadLetterACL = row("dead-letter-acl", V011, nothingToUndo)
	// ClusterSettings are the stored values of the settings that are equal on all nodes.
	ClusterSettings = row("cluster-settings", V011, dropClusterSettings)
	// PausedRetention is the command that pauses the retention of a cluster whose disks were put back.
	PausedRetention = row("paused-retention", V011, nothingToUndo)
	// DefaultACLs: the ACL mode goes on once all nodes require authentication.
	DefaultACLs = row("default-acls", V011, dropACLDefault)
	// Growth: a partition keeps the replication factor for which the cluster had too few nodes.
	Growth = row("growth", V011, dropWantedReplicas)
	// TopicBindings tie committed offsets to a topic's id. The coordinators remove them when the cluster version falls.
	TopicBindings = row("topic-bindings", V011, byOperator("remove the topic ids of committed offsets"))
	// Decommissioned: the id of a decommissioned node is refused until an operator readmits it.
	Decommissioned = row("decommissioned", V011, dropDecommissioned)
	// SchemaIDFloor: the highest schema id outlives the topic of the schema registry.
	SchemaIDFloor = row("schema-id-floor", V011, dropSchemaIDFloor)
	// ManifestPages: the manifest of a large backup has pages. Such backups stay when the cluster version falls.
	ManifestPages = row("manifest-pages", V011, nothingToUndo)
	// Erasure has the erasures, the sources of clones, and the entries and the state with which partitions erase records.
	Erasure = row("erasure", V011, refuseErasures)
	// OldPasswords stay valid for a while after a rotation.
	OldPasswords = row("old-passwords", V011, dropOldPasswords)
)

// Feature is a format or a message that earlier releases do not know. Only the table makes one.
type Feature struct{ *definition }

type definition struct {
	name      string
	since     Version
	downgrade downgrade
}

// table has the features in the order of their rows.
var table []Feature

// row adds a feature to the table. d says what becomes of its data when the cluster version falls below since.
func row(name string, since Version, d downgrade) Feature {
	f := Feature{&definition{name, since, d}}
	table = append(table, f)
	return f
}

// String returns the name of the feature.
func (f Feature) String() string { return f.name }

// Since returns the version that introduced the feature.
func (f Feature) Since() Version { return f.since }

// Supports reports whether the version has a feature.
func (v Version) Supports(f Feature) bool { return v >= f.since }
