package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// This file translates the offsets of consumer groups, and commits them in the source of a way back (rule M32).

var (
	// methodReturnOffsets lets a node commit the offsets of the consumer groups that it coordinates.
	methodReturnOffsets = peers.Method[string, returned]{Name: "mirror.return_offsets", Timeout: 2 * askTimeout}
	// methodTranslate asks a node for the source's offsets of the partitions that it leads.
	methodTranslate = peers.Method[translations, []translation]{Name: "mirror.translate", Timeout: askTimeout}
)

const (
	// translateFor limits the reads for the translations of one request, and lastTranslateFor those of a revert.
	translateFor     = time.Second
	lastTranslateFor = 20 * time.Second
	// renewEvery is the time after which offsets are committed again, so that they do not expire in the source.
	renewEvery = 6 * time.Hour
)

// returned is the result of a node for the topics with a way back.
type returned struct {
	// Shards are the coordinator shards whose groups it has handled.
	Shards []ident.RaftGroupID `json:"shards,omitempty"`
	// Problems has the reason why some offsets of a topic are not in the source.
	Problems map[string]string `json:"problems,omitempty"`
}

type translations struct {
	Of   []translation `json:"of"`
	Last bool          `json:"last,omitempty"`
}

// translation has an offset here. An answer adds that of the source, and whether the source has all records before it.
type translation struct {
	RaftGroup ident.RaftGroupID `json:"group"`
	Offset    int64             `json:"offset"`
	Source    int64             `json:"source,omitempty"`
	Copied    bool              `json:"copied,omitempty"`
}

func (m *Mirrors) serveTranslate(ctx context.Context, req translations) (all []translation, _ error) {
	limit := translateFor
	if req.Last {
		limit = lastTranslateFor
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, t := range req.Of {
		p := m.opt.Partitions.Get(t.RaftGroup)
		if p == nil {
			continue
		}
		anchors := p.Back().Anchors()
		if leads, _ := p.Leader(); !leads || len(anchors) == 0 {
			continue
		}
		var err error
		t.Source, err = translate(ctx, p, anchors, t.Offset)
		if err != nil && req.Last {
			m.opt.Log.Warn("a consumer group may repeat records in the source: its offset is not translated exactly",
				"group", uint64(t.RaftGroup), "offset", t.Offset, "err", err)
		}
		t.Copied = t.Offset <= anchors[len(anchors)-1].Offset
		all = append(all, t)
	}
	return all, nil
}

// translate returns the source's offset of the first committed record from an offset on. It counts backwards from the
// next anchor, and leaves out the markers and aborted records that it finds. So the result is too low, and never too
// high, if compaction has removed some of these, and after an error.
func translate(ctx context.Context, p *partition.Partition, anchors []partition.Anchor, offset int64) (int64, error) {
	k := sort.Search(len(anchors), func(k int) bool { return anchors[k].Offset > offset })
	if k == 0 {
		return offset, nil // both sides have had it before the cutover
	}
	before := anchors[k-1]
	if k == len(anchors) || offset == before.Offset {
		return before.Source, nil
	}
	after := anchors[k]
	at := after.Source - (after.Late - before.Late) - (after.Offset - offset)
	var err error
	for from := max(offset, p.LogStartOffset()); from < after.Offset && !before.IsPlainUpTo(after) && err == nil; {
		err = readCommitted(ctx, p, from, func(res *partition.ReadResult) error {
			for b, void := range res.All() {
				if void && b.BaseOffset() < after.Offset {
					at += recordsFrom(b, from)
				}
			}
			from = res.Next
			return ctx.Err()
		})
	}
	return max(at, before.Source), err
}

// groupOffset is the committed offset of a consumer group for a partition with a way back.
type groupOffset struct {
	group string
	key   source.Key
	// The source gets the offset again if one of these changes.
	offset   int64
	metadata string
	revision ident.Index
	period   time.Time
}

// returnOffsets is the part of one node in the offsets of a mirror's ways back.
type returnOffsets struct {
	// turn keeps an older commit from overtaking a newer one. It guards written.
	turn    turn
	written map[groupOffset]bool
}

func (m *Mirrors) serveReturnOffsets(ctx context.Context, mirror string) (returned, error) {
	l := m.link(mirror)
	if l == nil {
		return returned{}, errStarting
	}
	l.offsets.turn.Lock()
	defer l.offsets.turn.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lastTranslateFor+askTimeout)
	defer cancel()
	if err := l.opt.ReadMetadata(ctx); err != nil {
		return returned{}, err
	}
	img, r := l.opt.Metadata.Image(), returned{Problems: map[string]string{}}
	written, due := map[groupOffset]bool{}, []groupOffset{}
	for _, o := range l.groups.offsetsToReturn(ctx, img, &r) {
		if l.offsets.written[o] {
			written[o] = true
		} else {
			due = append(due, o)
		}
	}
	for i, err := range l.groups.returnAll(ctx, img, due) {
		switch o := due[i]; {
		case err == nil:
			written[o] = true
		case !errors.Is(err, errNotCopied):
			r.Problems[o.key.Topic] = fmt.Sprintf("the offsets of the consumer group %q are not in the source: %v",
				o.group, err)
		}
	}
	l.offsets.written = written
	return r, nil
}

// offsetsToReturn returns the offsets of all consumer groups that work here, also those that the mirror does not
// select. It adds the shards to r, and the topics whose last offsets are not certain yet.
func (g *groups) offsetsToReturn(ctx context.Context, img *metadata.Image, r *returned) (all []groupOffset) {
	period := g.link.opt.Wall().Truncate(renewEvery)
	for shard, c := range g.link.opt.Coordinators.All() {
		pending, err := c.PendingTopics(ctx) // first, because a commit marker makes these offsets committed ones
		if err != nil {
			continue
		}
		for _, topic := range pending {
			if g.mirroringOf(img, topic).RefusesCommits() {
				r.Problems[topic] = "an open transaction has offsets of consumer groups"
			}
		}
		whole := true
		for _, id := range c.Stored() {
			p, ok := g.position(img, id)
			whole = whole && ok
			for _, o := range p.Offsets {
				if t := img.Topic(o.Topic); p.Here && t.Mirroring.CopiesBack() && o.Offset.Offset >= 0 {
					key := source.Key{Topic: o.Topic, Partition: o.Partition}
					all = append(all, groupOffset{id, key, o.Offset.Offset, o.Metadata, t.Revision(), period})
				}
			}
		}
		if whole {
			r.Shards = append(r.Shards, shard)
		}
	}
	return all
}

// errNotCopied is the result for an offset that is ahead of the way back. The source has got the end of the copy.
var errNotCopied = errors.New("the source lacks records before the offset")

// returnAll commits offsets in the source. It returns the result for each.
func (g *groups) returnAll(ctx context.Context, img *metadata.Image, due []groupOffset) []error {
	errs := make([]error, len(due))
	var names []string
	for _, o := range due {
		names = append(names, o.key.Topic)
	}
	others, _, err := g.link.identify(ctx, names) // rule M26
	translated, sent := g.translateAll(ctx, img, due), map[string]map[source.Key]source.Committed{}
	for i, o := range due {
		t, known := translated[o]
		if errs[i] = cmp.Or(err, others[o.key.Topic]); errs[i] == nil && !known {
			errs[i] = fmt.Errorf("partition %d has no leader here", o.key.Partition)
		}
		if errs[i] != nil {
			continue
		}
		if sent[o.group] == nil {
			sent[o.group] = map[source.Key]source.Committed{}
		}
		sent[o.group][o.key] = source.Committed{Offset: t.Source, Metadata: o.metadata}
	}
	ids := slices.Sorted(maps.Keys(sent))
	results := make([]error, len(ids))
	_ = task.Each(len(ids), sendersPerBroker, func(i int) error {
		results[i] = g.returnGroup(ctx, ids[i], sent[ids[i]])
		return nil
	})
	g.withdraw(ctx, sent)
	for i, o := range due {
		if k, was := slices.BinarySearch(ids, o.group); was && errs[i] == nil {
			errs[i] = results[k]
		}
		if errs[i] == nil && !translated[o].Copied {
			errs[i] = errNotCopied
		}
	}
	return errs
}

// translateAll asks the leaders of the partitions for the source's offsets.
func (g *groups) translateAll(ctx context.Context, img *metadata.Image, due []groupOffset) map[groupOffset]translation {
	var req translations
	asked := map[translation][]groupOffset{}
	for _, o := range due {
		if mp := img.TopicPartition(o.key.Topic, o.key.Partition); mp != nil {
			t := translation{RaftGroup: mp.RaftGroup, Offset: o.offset}
			asked[t], req.Last = append(asked[t], o), req.Last || img.Topic(o.key.Topic).Mirroring.RefusesCommits()
		}
	}
	if len(asked) == 0 {
		return nil
	}
	req.Of = slices.Collect(maps.Keys(asked))
	all := map[groupOffset]translation{}
	for _, reply := range methodTranslate.AskAll(ctx, g.link.opt.Self, req) {
		for _, t := range reply.Answer {
			for _, o := range asked[translation{RaftGroup: t.RaftGroup, Offset: t.Offset}] {
				if old, had := all[o]; !had || old.Source < t.Source { // a former leader has older anchors
					all[o] = t
				}
			}
		}
	}
	return all
}

// returnGroup commits the offsets of one consumer group. If it has members in the source, it must be that far already.
func (g *groups) returnGroup(ctx context.Context, id string, offsets map[source.Key]source.Committed) error {
	err := g.link.src.Commit(ctx, id, offsets)
	if !hasMembers(err) {
		return err
	}
	there := g.link.src.Describe(ctx, []string{id})[id]
	for key, ours := range offsets {
		if theirs, has := there.Offsets[key]; !has || theirs.Offset < ours.Offset {
			return errors.New("it has members there, which must stop for a moment")
		}
	}
	return nil
}
