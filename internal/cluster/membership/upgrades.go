package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
)

// KnownEntries is the newest generation of entries that this release can apply. It is in the Hello, and a leader writes
// new kinds of entries only when all nodes can apply them (ADR 32):
//
//	1  partition.KindResumed
//	2  moves of replicas, their throttles, and the removal of nodes forever: metadata.MoveEntries
//	3  transactions, in all groups: metadata.TxnEntries. The first of them creates the transaction coordinators
//	4  users, ACLs, quotas and the addresses of further listeners: metadata.SecurityEntries
//	5  compaction: partition.KindCleaned, partition.KindSealed and partition.KindSwept
//	6  transactions that begin before the last one of their id is settled, in the transaction coordinators
//	7  mirrors, in all groups: metadata.MirrorEntries. The first of them creates a mirror
//	8  consumer groups of KIP-848, share groups and their settings: metadata.GroupEntries. Followers serve consumers,
//	   and the leader of _schemas refuses producers after a takeover
//	9  tiered storage and topics from the object store, in all groups: metadata.TierEntries
//	10 the release of topics that are held after a restore or recovery: metadata.HoldEntries
//	11 restores that keep the settings of a topic, in all groups: metadata.RestoreEntries
//	12 the rollback of promoted topics, in all groups: metadata.WayBackEntries
//	13 dead letters, Streams groups and their settings, in all groups: metadata.QueueEntries
//	14 many reports of membership and requests for replacements in one entry: metadata.BulkEntries. The maintenance of
//	   nodes, and the setting leader.racks: metadata.LeaderEntries
//	   Short-lived producers, their removal, and producer.id.expiration.ms: metadata.ProducerEntries
//	   The settings of schema validation and of waiting jobs: metadata.RecordEntries, metadata.ScheduleEntries
//	   Version 3 of the raftlog's files: metadata.RaftlogEntries
const KnownEntries = 14

// upgrades remembers the nodes of older releases.
//
// A node that was not heard since this one started is missing here. That is safe. A leader has heard a majority of its
// voters, because it needed their votes. If one of the others turns out to be older, only its own replica stops at a
// new entry and is replaced.
type upgrades struct {
	mu    sync.Mutex
	older map[ident.NodeID]int // the newest generation of entries that each can apply
}

func (u *upgrades) greeted(h identity.Hello) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if h.Entries >= KnownEntries {
		delete(u.older, h.Node)
		return
	}
	if u.older == nil {
		u.older = make(map[ident.NodeID]int)
	}
	u.older[h.Node] = h.Entries
}

// Applies reports whether a connected node applies this generation of entries.
func (m *Member) Applies(node ident.NodeID, entries int) bool {
	m.upgrades.mu.Lock()
	defer m.upgrades.mu.Unlock()
	known, isOlder := m.upgrades.older[node]
	return !isOlder || known >= entries
}

// Older returns the nodes because of which the formats of this generation may not be written. These are all nodes while
// the upgrade is held, because each may go back to the older release. Messages that are never stored go by Applies.
func (m *Member) Older(entries int) []ident.NodeID {
	if older := m.OlderReleases(entries); len(older) > 0 || !m.isHeld(entries) {
		return older
	}
	nodes := []ident.NodeID{m.opt.Node} // the Image of a wiped node is empty
	for _, b := range m.opt.Metadata.Image().Brokers() {
		nodes = append(nodes, b.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// isHeld reports whether the hold of an upgrade may forbid this generation of entries.
func (m *Member) isHeld(entries int) bool {
	if entries <= metadata.OldestHold {
		return false
	}
	select {
	case <-m.opt.Current:
		hold := m.opt.Metadata.Image().UpgradeHold()
		return hold != nil && hold.Entries < entries
	default:
		return true // this node may not have applied the hold yet
	}
}

// OlderReleases returns the members of the cluster that are known not to apply this generation of entries.
func (m *Member) OlderReleases(entries int) []ident.NodeID {
	m.upgrades.mu.Lock()
	defer m.upgrades.mu.Unlock()
	var nodes []ident.NodeID
	for node, known := range m.upgrades.older {
		if known < entries && m.opt.Metadata.Image().Broker(node) != nil {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// PublishListeners puts the addresses of this node's further listeners, in order of their names, into the metadata.
// While nodes of older releases are in the cluster, it returns at once and a job does it after the last upgrade.
func (m *Member) PublishListeners(ctx context.Context, listeners []metadata.Listener) {
	if errors.Is(m.tryListeners(ctx, listeners), jobs.ErrDone) {
		return
	}
	m.opt.Log.Info("the addresses of further listeners are published later", "older_nodes",
		m.Older(metadata.SecurityEntries))
	m.tasks.Go(func() {
		m.opt.Jobs.Run(ctx, jobs.Job{
			Name: "publish-listeners", Delay: time.Second, Every: time.Second, Needs: jobs.Majority,
			Failure: "the addresses of further listeners are not published yet",
			Do:      func(ctx context.Context) error { return m.tryListeners(ctx, listeners) },
		})
	})
}

// tryListeners returns jobs.ErrDone if the metadata has the addresses now.
func (m *Member) tryListeners(ctx context.Context, listeners []metadata.Listener) error {
	if b := m.opt.Metadata.Image().Broker(m.opt.Node); b != nil && slices.Equal(b.Listeners, listeners) {
		return jobs.ErrDone
	}
	if len(m.Older(metadata.SecurityEntries)) > 0 {
		return nil
	}
	_, err := m.opt.Controller.Submit(ctx, &metadata.SetListeners{Node: m.opt.Node, Listeners: listeners})
	return cmp.Or(err, jobs.ErrDone)
}
