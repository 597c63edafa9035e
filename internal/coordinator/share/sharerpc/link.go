// Package sharerpc carries the share-partition state of share groups from the leaders of partitions (package share) to
// the leaders of coordinator shards (package group). It also deletes the share-partition state of partitions that are
// gone, reminds leaders of dead-letter records that wait, and carries wakeups between leaders.
package sharerpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/replicas"
)

// Options of a Link. All are needed.
type Options struct {
	peers.Self
	Partitions   *replicas.Partitions
	Coordinators *replicas.Table[*group.Coordinator]
	// Remind and Wake are the methods of this node's share.Queues.
	Remind func(share.Source)
	Wake   func([]share.MemberHash) (useful bool)
}

// Link connects the partitions and coordinator shards of this node with those of others.
type Link struct {
	opt     Options
	wakeups *wakeups
}

// New returns a Link.
func New(opt Options) *Link { return &Link{opt, newWakeups()} }

// methodUpdates gives state updates to the leader of a shard.
//
//	request   the shard's group (8 bytes), sharestate.AppendUpdates
//	answer    sharestate.AppendAnswers
var methodUpdates = peers.Method[[]byte, []byte]{Name: "share.orders", Timeout: 5 * time.Second}

var (
	errMessage = errors.New("malformed message about share groups")
	errNotHere = errors.New("the coordinator shard is not on this node")
)

// Send is the share.Options.Send of this node. It gives up as soon as the shard has another leader.
func (l *Link) Send(
	ctx context.Context, shard ident.RaftGroupID, updates []sharestate.Update,
) ([]sharestate.Answer, error) {
	if l.opt.Leaders.Get(shard).Node == l.opt.Node { // this spares the encoding
		return l.updateHere(ctx, shard, updates)
	}
	reply := methodUpdates.AskLeader(ctx, l.opt.Self, shard, encodeUpdates(shard, updates))
	if reply.Err != nil {
		return nil, reply.Err
	}
	r := codec.NewReader(reply.Answer, errMessage)
	answers := sharestate.ReadAnswers(&r, len(updates))
	return answers, r.End()
}

func (l *Link) updateHere(
	ctx context.Context, shard ident.RaftGroupID, updates []sharestate.Update,
) ([]sharestate.Answer, error) {
	c := l.opt.Coordinators.Get(shard)
	if c == nil {
		return nil, fmt.Errorf("group %d: %w", shard, errNotHere)
	}
	return c.UpdateShareState(ctx, updates)
}

// AddMethods adds the methods that the Link answers.
func (l *Link) AddMethods(m peers.Methods) {
	methodUpdates.Handle(m, l.serveUpdates)
	methodEnds.Handle(m, l.serveEnds)
	methodRemind.Handle(m, l.serveRemind)
	methodWakeup.Handle(m, l.serveWakeup)
}

func (l *Link) serveUpdates(ctx context.Context, req []byte) ([]byte, error) {
	shard, updates, err := decodeUpdates(req)
	if err != nil {
		return nil, err
	}
	answers, err := l.updateHere(ctx, shard, updates)
	return sharestate.AppendAnswers(nil, answers), err
}

func encodeUpdates(shard ident.RaftGroupID, updates []sharestate.Update) []byte {
	return sharestate.AppendUpdates(binary.BigEndian.AppendUint64(make([]byte, 0, 256), uint64(shard)), updates)
}

func decodeUpdates(b []byte) (ident.RaftGroupID, []sharestate.Update, error) {
	r := codec.NewReader(b, errMessage)
	shard, updates := ident.RaftGroupID(r.U64("shard")), sharestate.ReadUpdates(&r, sharestate.Write)
	return shard, updates, r.End()
}

// dropEvery is the time after which share-partition state is deleted if its shard had no leader when the topic was
// deleted.
const dropEvery = time.Minute

// Run does the background work of the Link until ctx ends.
func (l *Link) Run(ctx context.Context) { task.Run(ctx, l.dropAndRemind, l.spreadWakeups) }

// dropAndRemind deletes the share-partition state of deleted partitions and sends reminders.
func (l *Link) dropAndRemind(ctx context.Context) {
	seen := l.opt.Metadata.Image()
	ticker := time.NewTicker(dropEvery)
	defer ticker.Stop()
	reminders := time.NewTicker(remindEvery)
	defer reminders.Stop()
	for {
		changed := l.opt.Metadata.Changed()
		img := l.opt.Metadata.Image()
		if len(metadata.DeletedTopics(seen, img)) > 0 {
			l.drop(ctx, img)
		}
		seen = img
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.C:
			l.drop(ctx, img)
		case <-reminders.C:
			l.remind(ctx)
		}
	}
}

// drop deletes share-partition state. Only an Image that is newer than a partition can show that it was deleted.
func (l *Link) drop(ctx context.Context, img *metadata.Image) {
	for _, c := range l.opt.Coordinators.All() {
		c.DropShareState(ctx, img.Deleted)
	}
}
