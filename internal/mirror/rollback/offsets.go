package rollback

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
	"chronik/internal/mirror/groups"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// This file translates the offsets of consumer groups, and commits them in the source of a rollback (rule M32).

var (
	// methodReturnOffsets lets a node commit the offsets of the consumer groups that it coordinates.
	methodReturnOffsets = peers.Method[string, returned]{Name: "mirror.return_offsets", Timeout: 2 * link.AskTimeout}
	// methodTranslate asks a node for the source's offsets of the partitions that it leads.
	methodTranslate = peers.Method[translations, []translation]{Name: "mirror.translate", Timeout: link.AskTimeout}
)

const (
	// translateFor limits the reads for the translations of one request, and lastTranslateFor those of a revert.
	translateFor     = time.Second
	lastTranslateFor = 20 * time.Second
	// renewEvery is the time after which offsets are committed again, so that they do not expire in the source.
	renewEvery = 6 * time.Hour
)

// returned is the result of a node for the topics with a rollback.
type returned struct {
	// Shards are the coordinator shards whose groups it has handled.
	Shards []ident.RaftGroupID `json:"shards,omitempty"`
	// Problems has the reason why some offsets of a topic are not in the source.
	Problems map[string]string `json:"problems,omitempty"`
	// Moved describes an offset of a topic that somebody else has changed in the source. It delays no revert.
	Moved map[string]string `json:"moved,omitempty"`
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

// AddMethods adds the methods that other nodes call. of returns nil for a mirror that has not started.
func AddMethods(methods peers.Methods, opt *link.Options, of func(mirror string) *Offsets) {
	methodTranslate.Handle(methods, func(ctx context.Context, req translations) ([]translation, error) {
		return translateLed(ctx, opt, req), nil
	})
	methodReturnOffsets.Handle(methods, func(ctx context.Context, mirror string) (returned, error) {
		if s := of(mirror); s != nil {
			return s.commitDue(ctx)
		}
		return returned{}, link.ErrStarting
	})
}

// translateLed translates the offsets of the partitions that this node leads.
func translateLed(ctx context.Context, opt *link.Options, req translations) (all []translation) {
	limit := translateFor
	if req.Last {
		limit = lastTranslateFor
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for _, t := range req.Of {
		p := opt.Partitions.Get(t.RaftGroup)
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
			opt.Log.Warn("a consumer group may repeat records in the source: its offset is not translated exactly",
				"group", uint64(t.RaftGroup), "offset", t.Offset, "err", err)
		}
		t.Copied = t.Offset <= anchors[len(anchors)-1].Offset
		all = append(all, t)
	}
	return all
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

// groupPartition names the offset of a consumer group for a partition.
type groupPartition struct {
	group string
	key   source.Key
}

// groupOffset is the committed offset of a consumer group for a partition with a rollback.
type groupOffset struct {
	groupPartition
	share bool
	// The source gets the offset again if one of these changes.
	offset   int64
	metadata string
	revision ident.Index
	period   time.Time
}

// Offsets is the part of one node in the offsets of a mirror's rollbacks.
type Offsets struct {
	link   *link.Link
	groups *groups.Tracker
	// committing has a token during commitDue, so that no older commit overtakes a newer one. It guards the next
	// fields. It is held during requests, and a wait for a sync.Mutex would stop the virtual time of tests.
	committing chan struct{}
	barrier    *groups.Barrier[groupOffset]
	of         map[groupPartition]*returnedOffset
}

// NewOffsets returns the part of this node. It commits offsets when the manager asks for that.
func NewOffsets(l *link.Link, g *groups.Tracker) *Offsets {
	return &Offsets{
		link: l, groups: g, committing: make(chan struct{}, 1), barrier: groups.BarrierToSource[groupOffset](l),
	}
}

// returnedOffset is the last attempt to commit an offset in the source. A new coordinator begins without any.
type returnedOffset struct {
	groupOffset
	err error
	// own has the values that the source may have if nobody else has changed the offset; none if unknown.
	own []int64
}

// isMoved reports whether the source's offset must stay, because somebody else may have set it (rule M36). A revert
// replaces a lower one, because it promises that no group repeats records.
func (o *returnedOffset) isMoved(theirs, ours int64, reverting bool) bool {
	if theirs >= ours {
		return theirs > ours && !slices.Contains(o.own, theirs)
	}
	return !reverting && len(o.own) > 0 && theirs < slices.Min(o.own)
}

// errMoved is the result for an offset that somebody else has changed in the source.
var errMoved = errors.New("it stays, because somebody else may have set it")

// commitDue commits the offsets that the source lacks, as far as it has their records.
func (s *Offsets) commitDue(ctx context.Context) (returned, error) {
	s.committing <- struct{}{}
	defer func() { <-s.committing }()

	ctx, cancel := context.WithTimeout(ctx, lastTranslateFor+link.AskTimeout)
	defer cancel()
	if err := s.link.Opt.ReadMetadata(ctx); err != nil {
		return returned{}, err
	}
	img, r := s.link.Opt.Metadata.Image(), returned{Problems: map[string]string{}, Moved: map[string]string{}}
	due := s.dueOffsets(s.offsetsToReturn(ctx, img, &r))
	s.barrier.Hold(ctx, img, due)
	var ready []*returnedOffset
	for _, o := range s.barrier.Release(ctx) {
		if last := s.of[o.groupPartition]; last != nil {
			last.groupOffset = o
			ready = append(ready, last)
		}
	}
	s.returnAll(ctx, img, ready)
	waits := s.barrier.Waiting()
	for _, o := range due {
		last, c := s.of[o.groupPartition], img.Topic(o.key.Topic).Mirroring
		needed := c.RefusesCommits() || (c.Reverting() && last.revision != o.revision)
		if last.groupOffset != o && (needed || waits.Lasts(groups.HeldAlarmAfter-link.AlarmAfter)) {
			r.Problems[o.key.Topic] = cmp.Or(waits.Err(), errNotCopied).Error()
		}
		switch {
		case errors.Is(last.err, errMoved):
			r.Moved[o.key.Topic] = last.err.Error()
		case last.err != nil && !errors.Is(last.err, errNotCopied):
			r.Problems[o.key.Topic] = fmt.Sprintf("the offsets of the consumer group %q are not in the source: %v",
				o.group, last.err)
		}
	}
	return r, nil
}

// dueOffsets returns those of all offsets that the source lacks. It forgets the attempts for offsets that are gone.
func (s *Offsets) dueOffsets(all []groupOffset) (due []groupOffset) {
	kept := make(map[groupPartition]*returnedOffset, len(all))
	for _, o := range all {
		last := s.of[o.groupPartition]
		if last == nil {
			last = &returnedOffset{own: s.groups.TakeShared(o.group, o.key)}
		}
		kept[o.groupPartition] = last
		if last.groupOffset != o || last.err != nil {
			due = append(due, o)
		}
	}
	s.of = kept
	return due
}

// offsetsToReturn returns the offsets of all consumer groups that work here, also those that the mirror does not
// select. It adds the shards to r, and the topics whose last offsets are not certain yet.
func (s *Offsets) offsetsToReturn(ctx context.Context, img *metadata.Image, r *returned) (all []groupOffset) {
	period := s.link.Opt.Wall().Truncate(renewEvery)
	for shard, c := range s.link.Opt.Coordinators.All() {
		pending, err := c.PendingTopics(ctx) // first, because a commit marker makes these offsets committed ones
		if err != nil {
			continue
		}
		for _, topic := range pending {
			if s.link.MirroringOf(img, topic).RefusesCommits() {
				r.Problems[topic] = "an open transaction has offsets of consumer groups"
			}
		}
		whole := true
		for _, id := range c.Stored() {
			p, ok := s.groups.Position(img, id)
			whole = whole && ok
			for _, o := range p.Own() {
				if t := img.Topic(o.Topic); t.Mirroring.CopiesBack() && o.Offset.Offset >= 0 {
					of := groupPartition{id, source.Key{Topic: o.Topic, Partition: o.Partition}}
					all = append(all, groupOffset{of, p.Share, o.Offset.Offset, o.Metadata, t.Revision(), period})
				}
			}
		}
		if whole {
			r.Shards = append(r.Shards, shard)
		}
	}
	return all
}

// errNotCopied is the result for an offset that is ahead of the rollback. The source has got the end of the copy.
var errNotCopied = errors.New("the source lacks records before the offset")

// returnAll commits offsets in the source, and notes the result in each.
func (s *Offsets) returnAll(ctx context.Context, img *metadata.Image, due []*returnedOffset) {
	var names []string
	for _, o := range due {
		names = append(names, o.key.Topic)
	}
	others, _, err := s.link.Identify(ctx, names) // rule M26
	translated, byGroup := s.translateAll(ctx, img, due), map[string][]*returnedOffset{}
	for _, o := range due {
		o.err = cmp.Or(err, others[o.key.Topic])
		if _, known := translated[o]; o.err == nil && !known {
			o.err = fmt.Errorf("partition %d has no leader here", o.key.Partition)
		}
		if o.err == nil {
			byGroup[o.group] = append(byGroup[o.group], o)
		}
	}
	sent := map[string]map[source.Key]source.Committed{}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(byGroup)), source.GroupsAtOnce) {
		for id, there := range s.link.Src.Describe(ctx, ids) {
			sent[id] = s.toCommit(img, byGroup[id], translated, there)
		}
		_ = task.Each(len(ids), source.SendersPerBroker, func(i int) error {
			s.returnGroup(ctx, ids[i], byGroup[ids[i]], sent[ids[i]])
			return nil
		})
	}
	s.groups.Withdraw(ctx, sent)
	for _, o := range due {
		if o.err == nil && !translated[o].Copied {
			o.err = errNotCopied
		}
	}
}

var errMembers = errors.New("it has members there, which must stop for a moment")

// toCommit returns those offsets of a consumer group that the source may get. It notes the result in the others.
func (s *Offsets) toCommit(
	img *metadata.Image, due []*returnedOffset, translated map[*returnedOffset]translation, there *source.Group,
) map[source.Key]source.Committed {
	offsets := map[source.Key]source.Committed{}
	for _, o := range due {
		ours := translated[o].Source
		switch theirs, has := there.Offsets[o.key]; {
		case there.Err != nil:
			o.err = there.Err
		case has && o.isMoved(theirs.Offset, ours, s.link.MirroringOf(img, o.key.Topic).Reverting()):
			o.err = fmt.Errorf("the consumer group %q has the offset %d of partition %d in the source, and not %d: %w",
				o.group, theirs.Offset, o.key.Partition, ours, errMoved)
		case there.Members == 0:
			offsets[o.key] = source.Committed{Offset: ours, Metadata: o.metadata, Share: o.share}
			o.own = []int64{ours}
			if has { // the commit may fail
				o.own = append(o.own, theirs.Offset)
			}
		case !has || theirs.Offset < ours:
			o.err = errMembers
		}
	}
	return offsets
}

// translateAll asks the leaders of the partitions for the source's offsets.
func (s *Offsets) translateAll(
	ctx context.Context, img *metadata.Image, due []*returnedOffset,
) map[*returnedOffset]translation {
	var req translations
	asked := map[translation][]*returnedOffset{}
	for _, o := range due {
		if mp := img.TopicPartition(o.key.Topic, o.key.Partition); mp != nil {
			t := translation{RaftGroup: mp.RaftGroup, Offset: o.offset}
			asked[t] = append(asked[t], o)
			req.Last = req.Last || img.Topic(o.key.Topic).Mirroring.RefusesCommits()
		}
	}
	if len(asked) == 0 {
		return nil
	}
	req.Of = slices.Collect(maps.Keys(asked))
	all := map[*returnedOffset]translation{}
	for _, reply := range methodTranslate.AskAll(ctx, s.link.Opt.Self, req) {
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

// returnGroup commits offsets of one consumer group, and notes the result in those of due that it has sent.
func (s *Offsets) returnGroup(
	ctx context.Context, id string, due []*returnedOffset, offsets map[source.Key]source.Committed,
) {
	if len(offsets) == 0 {
		return
	}
	err := s.link.Src.Commit(ctx, id, offsets)
	if source.HasMembers(err) {
		err = errMembers
	}
	for _, o := range due {
		switch c, sent := offsets[o.key]; {
		case !sent:
		case err != nil:
			o.err = err
		default:
			o.own = []int64{c.Offset}
		}
	}
}
