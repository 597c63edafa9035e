package feature

import "fmt"

// Metadata is what downgrades need of the metadata. They run while an entry is applied, so they use nothing else.
type Metadata interface {
	// IncompletePartitions counts the partitions with a replica that backfills.
	IncompletePartitions() int
	// HasGroupACLs reports whether an ACL names a group of users.
	HasGroupACLs() bool
	// DropSettings removes the topic settings that are stored only with AllSettings.
	DropSettings()
	// DropSchedulingSetting removes client.scheduling.enable from the settings of the cluster.
	DropSchedulingSetting()
	// DropClusterSettings removes the stored cluster settings.
	DropClusterSettings()
	// DropACLDefault removes the nodes' reports of their authentication, and the operator's choice of the ACL mode off.
	DropACLDefault()
	// DropWantedReplicas lets all partitions keep the number of replicas that they have or are getting.
	DropWantedReplicas()
	// DropDecommissioned lets the ids of all decommissioned nodes join again.
	DropDecommissioned()
	// DropSchemaIDFloor forgets the highest schema id of deleted topics of the registry.
	DropSchemaIDFloor()
	// HasErased reports whether the cluster has ever had an erasure.
	HasErased() bool
	// DropCloneSources forgets from which topics the clones were made.
	DropCloneSources()
	// DropOldPasswords ends the passwords that have been replaced.
	DropOldPasswords()
	// HasMovedFolder reports whether the cluster has left the folder with its id in the object store.
	HasMovedFolder() bool
	// DropFence removes the fencing token.
	DropFence()
	// IsStaging reports whether the cluster is a staging cluster.
	IsStaging() bool
	// UnsettledWitnesses counts the partitions that have or get a witness, and in which a replica moves or is rebuilt.
	UnsettledWitnesses() int
	// RemoveWitnesses has the leaders take all witnesses out of their groups.
	RemoveWitnesses()
}

// downgrade is what becomes of a feature's data when the cluster version falls below it. At least one field is set.
type downgrade struct {
	// check returns the reason why the version cannot be lowered to that of a release now.
	check func(m Metadata, release string) error
	// undo removes the feature's data. It runs after all checks have passed.
	undo func(Metadata)
	// condition is a phrase of the condition in docs/reference/downgrades.md that the operator must meet.
	condition string
	// harmless is set if the feature stores nothing that the earlier release cannot read.
	harmless bool
}

var nothingToUndo = downgrade{harmless: true}

// byOperator is for data that the metadata does not show.
func byOperator(condition string) downgrade { return downgrade{condition: condition} }

var refuseIncompleteReplicas = downgrade{check: func(m Metadata, release string) error {
	if n := m.IncompletePartitions(); n > 0 {
		return fmt.Errorf("%d partitions have a replica that still backfills old records, and release %s cannot open "+
			"it: wait until 'chronik health' says healthy", n, release)
	}
	return nil
}}

var refuseGroupACLs = downgrade{check: func(m Metadata, release string) error {
	if m.HasGroupACLs() {
		return fmt.Errorf("there are ACLs for Group: principals, and release %s cannot read them: delete them first",
			release)
	}
	return nil
}}

var dropSettings = downgrade{undo: Metadata.DropSettings}

var dropSchedulingSetting = downgrade{undo: Metadata.DropSchedulingSetting}

// The metadata does not show the files that hold afterwards, so upgrade.Service checks these.
var dropClusterSettings = downgrade{undo: Metadata.DropClusterSettings}

var dropACLDefault = downgrade{undo: Metadata.DropACLDefault}

var dropWantedReplicas = downgrade{undo: Metadata.DropWantedReplicas}

var dropDecommissioned = downgrade{undo: Metadata.DropDecommissioned}

var dropSchemaIDFloor = downgrade{undo: Metadata.DropSchemaIDFloor}

var refuseErasures = downgrade{undo: Metadata.DropCloneSources, check: func(m Metadata, release string) error {
	if m.HasErased() {
		return fmt.Errorf("records have been erased, and release %s can neither open these partitions nor keep the "+
			"records from coming back", release)
	}
	return nil
}}

var dropOldPasswords = downgrade{undo: Metadata.DropOldPasswords}

var dropFence = downgrade{undo: Metadata.DropFence, check: func(m Metadata, release string) error {
	if m.HasMovedFolder() {
		return fmt.Errorf("the cluster has moved to a new folder of the object store, and release %s would write to "+
			"that of another history", release)
	}
	return nil
}}

var refuseStaging = downgrade{check: func(m Metadata, release string) error {
	if m.IsStaging() {
		return fmt.Errorf("this is a staging cluster, and release %s would let it write to the object store of its "+
			"original", release)
	}
	return nil
}}

var removeWitnesses = downgrade{undo: Metadata.RemoveWitnesses, check: func(m Metadata, release string) error {
	if n := m.UnsettledWitnesses(); n > 0 {
		return fmt.Errorf("release %s has no witnesses, and %d partitions cannot lose theirs while a replica moves or "+
			"is rebuilt: wait until 'chronik health' says healthy", release, n)
	}
	return nil
}}

// CheckDowngrade returns the first reason why the metadata cannot have the version v.
func (v Version) CheckDowngrade(m Metadata) error {
	for _, f := range table {
		if check := f.downgrade.check; check != nil && !v.Supports(f) {
			if err := check(m, v.Release()); err != nil {
				return err
			}
		}
	}
	return nil
}

// Downgrade removes the data that the version v lacks. CheckDowngrade must have passed.
func (v Version) Downgrade(m Metadata) {
	for _, f := range table {
		if undo := f.downgrade.undo; undo != nil && !v.Supports(f) {
			undo(m)
		}
	}
}
