package metadata

import (
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// commands has a row for each command, by its Kind: how it is applied, its feature, and the
// permissions that a client needs for it. The only other command is ForClient, which contains one of these.
var commands = table(
	command((*work).genesis, feature.Base, onlyNodes),
	command((*work).register, feature.Base, onlyNodes),
	silent((*work).retire, feature.Base, altersCluster),
	silent((*work).readmit, feature.Decommissioned, onlyNodes),
	silent((*work).drain, feature.Base, altersCluster),
	silent((*work).setMaintenance, feature.Base, onlyNodes),
	silent((*work).setListeners, feature.Base, onlyNodes),
	silent((*work).setClusterVersion, feature.Base, onlyNodes), // see SetClusterVersion

	each((*work).createTopics, feature.Base, changes((*CreateTopics).needs)),
	each((*work).createPartitions, feature.Base, changes((*CreatePartitions).needs)),
	each((*work).deleteTopics, feature.Base, changes((*DeleteTopics).needs)),
	each((*work).alterConfigs, feature.Base, changes((*AlterConfigs).needs)),
	each((*work).alterNodeConfigs, feature.Base, configuresCluster),
	each((*work).alterGroupConfigs, feature.Base, changes((*AlterGroupConfigs).needs)),
	silent((*work).setClusterSettings, feature.ClusterSettings, onlyNodes),

	command((*work).allocateProducerIDs, feature.Base, onlyNodes),
	silent((*work).raiseSchemaIDFloor, feature.SchemaIDFloor, onlyNodes),
	command((*work).createCoordinators, feature.Base, onlyNodes),
	command((*work).createTxnCoordinators, feature.Base, onlyNodes),

	command((*work).replaceReplica, feature.Base, onlyNodes),
	command((*work).reportMembership, feature.Base, onlyNodes),
	silent((*work).markIncomplete, feature.Backfill, onlyNodes),
	silent((*work).markComplete, feature.Backfill, onlyNodes),
	silent((*work).swapMetaVoter, feature.Base, onlyNodes),
	each((*work).assignReplicas, feature.Base, altersCluster),
	silent((*work).beginMoves, feature.Base, onlyNodes),

	command((*work).alterUsers, feature.Base, givesRights),
	command((*work).alterACLs, feature.Base, givesRights),
	silent((*work).setACLMode, feature.Base, givesRights),
	silent((*work).reportAuthentication, feature.DefaultACLs, onlyNodes),
	silent((*work).revokeCertificates, feature.Base, givesRights),
	each((*work).alterQuotas, feature.Base, configuresCluster),

	silent((*work).putMirror, feature.Base, onlyNodes),
	silent((*work).deleteMirror, feature.Base, onlyNodes),
	silent((*work).mirrorTopics, feature.Base, onlyNodes),

	silent((*work).setObjectStore, feature.Base, onlyNodes),
	silent((*work).clearAncestors, feature.Base, onlyNodes),
	silent((*work).clearOrigin, feature.Base, onlyNodes),
	silent((*work).advanceFence, feature.Fencing, onlyNodes),

	silent((*work).pauseRetention, feature.PausedRetention, onlyNodes),
	silent((*work).releaseTopics, feature.Base, onlyNodes),

	silent((*work).closeTopic, feature.Base, onlyNodes),
	silent((*work).reopenTopic, feature.Base, onlyNodes),

	silent((*work).startErasure, feature.Erasure, changes((*StartErasure).needs)),
	silent((*work).importErasure, feature.Erasure, onlyNodes),
	silent((*work).noteErased, feature.Erasure, onlyNodes),
	each((*work).confirmErasures, feature.Erasure, onlyNodes),
	silent((*work).expireErasures, feature.Erasure, onlyNodes),

	each((*work).updateReplicas, feature.Base, onlyNodes),
)

// row describes one command.
type row struct {
	command func() Command // an empty one
	result  func() any     // an empty result; nil if the command has none
	apply   func(*work, Command) (any, error)
	feature feature.Feature
	rights  rights
}

func table(rows ...row) map[string]row {
	byKind := map[string]row{}
	for _, r := range rows {
		byKind[r.command().Kind()] = r
	}
	return byKind
}

// pointer is the type of a command: a pointer to its struct.
type pointer[C any] interface {
	*C
	Command
}

// command returns the row of a command that has a result or is refused.
func command[C, R any, P pointer[C]](apply func(*work, P) (*R, *Error), f feature.Feature, rights rights) row {
	return row{
		command: func() Command { return P(new(C)) },
		result:  func() any { return new(R) },
		apply: func(w *work, c Command) (any, error) {
			res, err := apply(w, c.(P))
			if res == nil { // the caller must not get a nil pointer as a result that is not nil
				return nil, asError(err)
			}
			return res, nil
		},
		feature: f,
		rights:  rights,
	}
}

// each returns the row of a command with several independent changes. Its result has their errors.
func each[C, R any, P pointer[C]](apply func(*work, P) *R, f feature.Feature, rights rights) row {
	return command(func(w *work, c P) (*R, *Error) { return apply(w, c), nil }, f, rights)
}

// silent returns the row of a command without a result.
func silent[C any, P pointer[C]](apply func(*work, P) *Error, f feature.Feature, rights rights) row {
	r := command(func(w *work, c P) (*C, *Error) { return nil, apply(w, c) }, f, rights)
	r.result = nil
	return r
}

// FeatureOf returns the feature that the cluster version must support before c is proposed (ADR 32). If c needs several,
// it is the newest one.
func FeatureOf(c Command) feature.Feature {
	if alter, ok := c.(*AlterConfigs); ok && alter.names(topicconfig.ClientScheduling) {
		return feature.SchedulingSetting
	}
	if namesTopicSetting(c, topicconfig.IsDroppable) {
		return feature.AllSettings
	}
	switch c := c.(type) {
	case *ForClient:
		inner := FeatureOf(c.cmd)
		if c.Groups != "" && inner.Since() < feature.GroupACLs.Since() {
			return feature.GroupACLs
		}
		return inner
	case *RegisterBroker:
		if c.Returns {
			return feature.ReturningDisk
		}
	case *ClearAncestors:
		if c.Folder != "" {
			return feature.Fencing
		}
	case *AlterUsers:
		if c.keepsOldPasswords() {
			return feature.OldPasswords
		}
		if c.DropACLs {
			return feature.DropACLs
		}
	case *AlterACLs:
		if c.namesGroups() {
			return feature.GroupACLs
		}
	case *AlterGroupConfigs:
		if c.sets(groupconfig.IsOfWarmUp) {
			return feature.AllSettings
		}
	}
	return commands[c.Kind()].feature
}

// access is an operation on a resource.
type access struct {
	op   acl.Operation
	typ  acl.Resource
	name string
}

// rights are those that a client needs to submit a command.
type rights struct {
	// needs returns the accesses that the client needs: one of the alternatives in each element. It is nil for a
	// command that only nodes submit.
	needs func(*Image, Command) [][]access
	// given: clients could get more permissions by the command. While ACLs have no effect, only superusers may submit
	// it (rule A9).
	given bool
}

var (
	onlyNodes         = rights{}
	altersCluster     = rights{needs: onCluster(acl.Alter)}
	givesRights       = rights{needs: onCluster(acl.Alter), given: true}
	configuresCluster = rights{needs: onCluster(acl.AlterConfigs)}
)

// changes returns permissions that depend on the content of the command.
func changes[P Command](needs func(P, *Image) [][]access) rights {
	return rights{needs: func(i *Image, c Command) [][]access { return needs(c.(P), i) }}
}

func onCluster(op acl.Operation) func(*Image, Command) [][]access {
	return func(*Image, Command) [][]access { return [][]access{{clusterAccess(op)}} }
}

func clusterAccess(op acl.Operation) access { return access{op, acl.Cluster, acl.ClusterName} }
