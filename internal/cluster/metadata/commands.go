package metadata

import (
	"slices"

	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// commands has a row for each command, by its Kind: how it is applied, the generation of its entries, and the
// permissions that a client needs for it. The only other command is ForClient, which contains one of these.
var commands = table(
	command((*work).genesis, anyRelease, onlyNodes),
	command((*work).register, anyRelease, onlyNodes),
	silent((*work).retire, anyRelease, altersCluster), // see Entries
	silent((*work).drain, anyRelease, altersCluster),
	silent((*work).setMaintenance, LeaderEntries, onlyNodes),
	silent((*work).setListeners, SecurityEntries, onlyNodes),

	each((*work).createTopics, anyRelease, changes((*CreateTopics).needs)),
	each((*work).createPartitions, anyRelease, changes((*CreatePartitions).needs)),
	each((*work).deleteTopics, anyRelease, changes((*DeleteTopics).needs)),
	each((*work).alterConfigs, anyRelease, changes((*AlterConfigs).needs)),
	each((*work).alterNodeConfigs, MoveEntries, configuresCluster),
	each((*work).alterGroupConfigs, GroupEntries, changes((*AlterGroupConfigs).needs)),

	command((*work).allocateProducerIDs, anyRelease, onlyNodes),
	command((*work).createCoordinators, anyRelease, onlyNodes),
	command((*work).createTxnCoordinators, TxnEntries, onlyNodes),

	command((*work).replaceReplica, anyRelease, onlyNodes),
	command((*work).reportMembership, anyRelease, onlyNodes),
	silent((*work).swapMetaVoter, anyRelease, onlyNodes),
	each((*work).assignReplicas, MoveEntries, altersCluster),
	silent((*work).beginMoves, MoveEntries, onlyNodes),

	command((*work).alterUsers, SecurityEntries, givesRights),
	command((*work).alterACLs, SecurityEntries, givesRights),
	silent((*work).setACLMode, SecurityEntries, givesRights),
	silent((*work).revokeCertificates, SecurityEntries, givesRights),
	each((*work).alterQuotas, SecurityEntries, configuresCluster),

	silent((*work).putMirror, MirrorEntries, onlyNodes),
	silent((*work).deleteMirror, MirrorEntries, onlyNodes),
	silent((*work).mirrorTopics, MirrorEntries, onlyNodes),

	silent((*work).setObjectStore, TierEntries, onlyNodes),
	silent((*work).clearAncestors, TierEntries, onlyNodes),
	silent((*work).clearOrigin, TierEntries, onlyNodes),

	silent((*work).releaseTopics, HoldEntries, onlyNodes),

	silent((*work).closeTopic, RestoreEntries, onlyNodes),
	silent((*work).reopenTopic, RestoreEntries, onlyNodes),

	each((*work).updateReplicas, BulkEntries, onlyNodes),
)

// row describes one command.
type row struct {
	command func() Command // an empty one
	result  func() any     // an empty result; nil if the command has none
	apply   func(*work, Command) (any, error)
	entries int // the generation of entries to which the command belongs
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
func command[C, R any, P pointer[C]](apply func(*work, P) (*R, *Error), entries int, rights rights) row {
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
		entries: entries,
		rights:  rights,
	}
}

// each returns the row of a command with several independent changes. Its result has their errors.
func each[C, R any, P pointer[C]](apply func(*work, P) *R, entries int, rights rights) row {
	return command(func(w *work, c P) (*R, *Error) { return apply(w, c), nil }, entries, rights)
}

// silent returns the row of a command without a result.
func silent[C any, P pointer[C]](apply func(*work, P) *Error, entries int, rights rights) row {
	r := command(func(w *work, c P) (*C, *Error) { return nil, apply(w, c) }, entries, rights)
	r.result = nil
	return r
}

// Generations of entries.
const (
	anyRelease      = 0
	MoveEntries     = 2  // moves, their throttles and the removal of nodes forever
	TxnEntries      = 3  // the entries of transactions in all groups
	SecurityEntries = 4  // users, ACLs, quotas and the addresses of further listeners
	MirrorEntries   = 7  // the entries of mirrors in all groups
	GroupEntries    = 8  // consumer groups of KIP-848, share groups and the settings of groups
	TierEntries     = 9  // the entries of tiered storage and of topics from the object store, in all groups
	HoldEntries     = 10 // the release of topics that are held after a restore or recovery
	RestoreEntries  = 11 // the entries of restores that keep the settings of a topic, in all groups
	WayBackEntries  = 12 // the rollback of promoted topics, in all groups
	QueueEntries    = 13 // dead letters, Streams groups and their settings, in all groups
	ScheduleEntries = 14 // the settings of share groups for pauses, delays and order
	ProducerEntries = 14 // short-lived producers, their removal, and the setting producer.id.expiration.ms
	BulkEntries     = 14 // many reports of membership and requests for replacements in one entry
	LeaderEntries   = 14 // the maintenance of nodes, and the setting leader.racks
	RecordEntries   = 14 // the topic settings of schema validation and of delayed jobs
	RaftlogEntries  = 14 // no entries, but version 3 of the raftlog's files
)

// Entries returns the generation of entries to which c belongs: all nodes must know it before c is written (ADR 32).
func Entries(c Command) int {
	if namesRecordSetting(c) {
		return RecordEntries
	}
	switch c := c.(type) {
	case *ForClient:
		return max(SecurityEntries, Entries(c.cmd))
	case *RetireBroker:
		if c.Forever {
			return MoveEntries
		}
	case *AlterGroupConfigs:
		if slices.ContainsFunc(c.Resources, func(r AlterResource) bool { return r.setsSchedule() }) {
			return ScheduleEntries
		}
		if slices.ContainsFunc(c.Resources, func(r AlterResource) bool { return r.hasNewGroupValue() }) {
			return QueueEntries
		}
	case *AlterConfigs:
		if slices.ContainsFunc(c.Resources, func(r AlterResource) bool {
			return r.names(topicconfig.ProducerExpiration)
		}) {
			return ProducerEntries
		}
		if slices.ContainsFunc(c.Resources, func(r AlterResource) bool { return r.names(topicconfig.LeaderRacks) }) {
			return LeaderEntries
		}
		if slices.ContainsFunc(c.Resources, func(r AlterResource) bool { return r.names(topicconfig.DeadLetters) }) {
			return QueueEntries
		}
		if slices.ContainsFunc(c.Resources, func(r AlterResource) bool { return r.usesTiers() }) {
			return TierEntries
		}
	case *CreateTopics:
		if slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return setsLeaderRacks(t.Configs) }) {
			return LeaderEntries
		}
		if slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return t.Configs[topicconfig.DeadLetters] != "" }) {
			return QueueEntries
		}
		if slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return t.RestoredAt != 0 || t.Origin.Loads() }) {
			return RestoreEntries
		}
		if slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return t.usesTiers() }) {
			return TierEntries
		}
		if slices.ContainsFunc(c.Topics, func(t NewTopic) bool { return t.Mirroring != nil }) {
			return MirrorEntries
		}
	case *MirrorTopics:
		if slices.ContainsFunc(c.Topics, func(t MirroringChange) bool { return t.Mirroring.hasWayBack() }) {
			return WayBackEntries
		}
	case *CreatePartitions:
		if slices.ContainsFunc(c.Topics, func(t MorePartitions) bool { return t.FirstTerm != 0 }) {
			return MirrorEntries
		}
	}
	return commands[c.Kind()].entries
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
