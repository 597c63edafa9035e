// Package cleaner removes data that is not needed any more, and checks the rest:
//
//	retention.go  old records, and changed settings of topics
//	cleaner.go    superseded records of compacted topics; the other files with this name belong to it
//	hold.go       the pause of retention and compaction after a restore or recovery; release.go ends it
//	offsets.go    committed offsets of deleted topics
//	retired.go    directories of replicas that were replaced
//	scrub.go      corruption in records that no client reads; corruption.go counts it
//
// Retention and compaction are work of the node that leads a partition, the rest is work of every node.
package cleaner

import (
	"context"
	"sync/atomic"

	"chronik/internal/base/config"
	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/replicas"
)

// Options of an Upkeep. All are needed.
type Options struct {
	peers.Self
	Config      *config.Config
	FS          vfs.FS
	ReplicasDir string
	Raftlog     *raftlog.Log
	Host        *raftgroup.Host
	Partitions  *replicas.Partitions
	Corruption  *Corruption
	// SurveyLosses finds the groups whose former replicas must stay.
	SurveyLosses losses.Survey
	// ScrubIdentity checks store.id, and repairs it.
	ScrubIdentity func() error
	// DropOffsets removes the offsets that consumer groups have committed for some topics.
	DropOffsets func(gone func(topic string) bool)
	// HeldOffsets counts the offsets that only a hold keeps, by topic, for each shard that this node coordinates.
	HeldOffsets func() map[ident.RaftGroupID]map[string]int
	// SourceStart returns the log start of the source of a mirror's partition; -1 if it is unknown.
	SourceStart func(ident.RaftGroupID) int64
	// DiskTight reports whether the remaining space is reserved for the raftlog.
	DiskTight func() bool
	// Compaction and Scrub make these two give way to clients. They may be nil.
	Compaction, Scrub *fairshare.Work
}

// Upkeep does the work of this package on one node.
type Upkeep struct {
	opt     Options
	Cleaner *Cleaner
	// swept is the index of the last Image that forgetDeleted has handled.
	swept     atomic.Uint64
	sweptMore task.Signal
}

// New returns an Upkeep that does nothing before Run.
func New(opt Options) *Upkeep { return &Upkeep{opt: opt, Cleaner: newCleaner(opt)} }

// Run works until ctx ends.
func (u *Upkeep) Run(ctx context.Context) {
	task.Run(ctx, u.followSettings, u.removeOld, u.forgetDeleted, u.Cleaner.run, u.scrub)
}

// schemasTopic has the state of a schema registry. Retention spares it, whatever its settings are (rule G20).
const schemasTopic = "_schemas"

// led calls fn for each topic partition this node leads, with its topic's name and settings.
func (o *Options) led(img *metadata.Image, fn func(replicas.LedPartition, string, topicconfig.Values)) {
	settingsOf := o.settingsIn(img)
	for _, p := range o.Partitions.Led() {
		if t, set := settingsOf(p.RaftGroup); t != nil {
			fn(p, t.Name, set)
		}
	}
}

// settingsIn returns a function that finds the topic of a partition and its settings. Both are zero if it is deleted.
func (o *Options) settingsIn(img *metadata.Image) func(ident.RaftGroupID) (*metadata.Topic, topicconfig.Values) {
	known := map[*metadata.Topic]topicconfig.Values{} // the key nil is for all topics without settings
	return func(g ident.RaftGroupID) (*metadata.Topic, topicconfig.Values) {
		t, _ := img.TopicOf(g)
		if t == nil {
			return nil, topicconfig.Values{}
		}
		sets := t
		if len(t.Configs) == 0 {
			sets = nil
		}
		set, ok := known[sets]
		if !ok {
			set = o.Settings(img, t)
			known[sets] = set
		}
		set.Delete = set.Delete && t.Name != schemasTopic
		return t, set
	}
}
