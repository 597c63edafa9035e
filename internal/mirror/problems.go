package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file has the problems that do not stop a mirrored partition, for the mirror's status and the cluster's health.

const (
	// alarmAfter is how long an error that may pass by itself must last until the cluster is not healthy.
	alarmAfter = 2 * stopDelay
	// maxProblems bounds the problems of one mirror in the state of a node.
	maxProblems = 20
)

// Problems returns the problems of all mirrors that this node knows, for package health.
func (m *Mirrors) Problems() (all []api.MirrorProblem) {
	img := m.opt.Metadata.Image()
	for _, l := range m.allLinks() {
		copying := slices.ContainsFunc(img.MirroredTopics(l.name), func(t *metadata.Topic) bool {
			return isFetching(t.Mirroring)
		})
		for kind, some := range map[string][]api.MirrorProblem{
			api.MirrorForwards: problemsOf(l.failingForwards()),
			api.MirrorGroups:   l.groups.alarms(img, copying),
			api.MirrorSource:   problemsOf(l.manager.alarms(img, copying)),
			api.MirrorWayBack:  problemsOf(append(l.wayBackAlarms(), l.manager.wayBackAlarms(img)...)),
			api.MirrorLate:     problemsOf(l.manager.lateWrites()),
		} {
			slices.SortFunc(some, api.WorstFirst)
			for _, p := range some[:min(len(some), maxProblems)] {
				p.Mirror, p.Kind = l.name, kind
				all = append(all, p)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b api.MirrorProblem) int {
		return cmp.Or(strings.Compare(a.Mirror, b.Mirror), strings.Compare(a.Kind, b.Kind))
	})
	return all
}

func problemsOf(texts []string) (all []api.MirrorProblem) {
	for _, text := range texts {
		all = append(all, api.MirrorProblem{Text: text})
	}
	return all
}

// stalledAfter is how long a mirrored partition may get no records while other partitions of its fetcher do. They take
// turns.
const stalledAfter = 10 * time.Minute

// stalled reports whether the mirrored partition lacks records and gets none, although there is no error.
func (f *fetchedPartition) stalled(now time.Time) bool {
	since := latest(f.movedAt, f.began)
	if f.firstCopy() {
		since = latest(since, f.link.resumeAt)
	}
	switch {
	case f.caughtUp(now) || !f.gap.emptySince.IsZero(): // the search for a gap ends by itself
		return false
	case f.fetcher != nil && now.Sub(f.fetcher.gotAt) < alarmAfter:
		return now.Sub(since) >= stalledAfter
	}
	return now.Sub(since) >= alarmAfter
}

const stalledText = "the source sends no records; its tiered storage may be slow, or the mirror's user above its quota"

// forwardsShownFor is how long failed forwards are shown after the last one. Their producer may have ended.
const forwardsShownFor = 10 * time.Minute

// forwardFailure is an error of the forwarded writes of a partition, and the time of the last one.
type forwardFailure struct {
	failure
	last time.Time
}

// note takes the result of a forwarded write. The errors of a wrong batch concern only its client.
func (f *forwardFailure) note(err error) {
	if refusal(err) && !forbidden(err) || errors.Is(err, kerr.CorruptMessage) {
		return
	}
	if time.Since(f.last) > time.Minute {
		f.failure = failure{}
	}
	f.set(err)
	f.last = time.Now()
}

func (f *forwardFailure) shown() bool {
	serious := forbidden(f.err) || f.err != nil && f.last.Sub(f.since) >= alarmAfter
	return serious && time.Since(f.last) < forwardsShownFor
}

func (l *link) failingForwards() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.partitions {
		if l.mirror.Forward && f.active() && f.forwarding.shown() {
			all = append(all, fmt.Sprintf("forwarded writes to %s fail in the source: %v", f.key.Topic,
				f.forwarding.err))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func hiddenGroupsText(patterns []string) string {
	return "the source may hide consumer groups: the mirror's user may not describe all with the pattern " +
		list(patterns) + ". Such a group begins here without its offsets"
}

func harmfulText(err error) string {
	return "max.message.bytes=1 makes transactions hang in the source, and cannot be changed: " + err.Error()
}

// alarms returns the manager's problems. copying is true if some topic of the mirror is copied.
func (mg *manager) alarms(img *metadata.Image, copying bool) (all []string) {
	if !mg.leads() {
		return nil
	}
	mg.mu.Lock()
	defer mg.mu.Unlock()
	if copying && mg.failure.lasts(alarmAfter) {
		all = append(all, "new topics and settings do not follow: "+mg.failure.err.Error())
	}
	if copying && len(mg.hidden) > 0 {
		all = append(all, hiddenGroupsText(mg.hidden))
	}
	if len(mg.unreadable) > 0 && mg.failure.err == nil {
		all = append(all, "the mirror's user lacks the rights to copy "+list(mg.unreadable))
	}
	for name, f := range mg.closing {
		if c := mg.link.groups.mirroringOf(img, name); c.ClosesSource() && f.lasts(alarmAfter) {
			all = append(all, fmt.Sprintf("the source still takes writes to %s: %v", name, f.err))
		}
	}
	for name, err := range mg.harmful {
		all = append(all, name+": "+harmfulText(err))
	}
	return all
}

// wayBackAlarms returns the problems of the manager's part in the ways back.
func (mg *manager) wayBackAlarms(img *metadata.Image) (all []string) {
	if !mg.leads() {
		return nil
	}
	mg.mu.Lock()
	defer mg.mu.Unlock()
	for _, t := range img.MirroredTopics(mg.link.name) {
		if text := mg.wayBackProblem(t, alarmAfter); text != "" {
			all = append(all, fmt.Sprintf("the way back of %s: %s", t.Name, text))
		}
	}
	return all
}

// wayBackProblem describes an error that has lasted for some time; "" if there is none. The lock is held.
func (mg *manager) wayBackProblem(t *metadata.Topic, d time.Duration) string {
	moved := mg.moved[t.Name]
	switch opening, offsets := mg.opening[t.Name], mg.unreturned[t.Name]; {
	case !t.Mirroring.CopiesBack():
	case t.Mirroring.Back.Open && opening.lasts(d):
		return "the source does not open the topic: " + opening.err.Error()
	case offsets.lasts(d):
		return offsets.err.Error()
	case moved.lasts(d):
		return moved.err.Error()
	}
	return ""
}

// offsetsStalled returns for how long offsets have not reached the other side, by the direction.
func (l *link) offsetsStalled(img *metadata.Image) map[string]time.Duration {
	followed, writtenBack := l.groups.followed.waiting(), l.groups.writtenBack.waiting()
	back := writtenBack.age()
	if mg := l.manager; mg.leads() {
		mg.mu.Lock()
		defer mg.mu.Unlock()
		for _, t := range img.MirroredTopics(l.name) {
			if t.Mirroring.CopiesBack() {
				unreturned, moved := mg.unreturned[t.Name], mg.moved[t.Name]
				back = max(back, unreturned.age(), moved.age())
			}
		}
	}
	return map[string]time.Duration{"from_source": followed.age(), "to_source": back}
}

// lateShownFor is how long the cluster is not healthy after the source has got a late record.
const lateShownFor = 10 * time.Minute

// lateWrites reports a topic that has cut over, and to which producers still write in the source.
func (mg *manager) lateWrites() []string {
	if !mg.leads() {
		return nil
	}
	mg.mu.Lock()
	defer mg.mu.Unlock()
	if mg.lateAt.IsZero() || time.Since(mg.lateAt) >= lateShownFor {
		return nil
	}
	return []string{"the source has got records for " + mg.lateTopic + " after the cutover, which are not copied"}
}

const (
	// lookCountsFor is how long the members that a look has found count as those of the source.
	lookCountsFor = 3 * followEvery
	// blindAlarmFor is how long the cluster is not healthy after a consumer group has begun without its offsets.
	blindAlarmFor = time.Hour
)

// blindStart describes how a consumer group has begun to read topics here without the source's offsets.
type blindStart struct {
	at     time.Time
	topics []string
	// there has the source's offsets. It is empty until the source has shown them.
	there map[source.Key]source.Committed
}

// add notes topics that the consumer group begins to read. It reports whether one is new.
func (b *blindStart) add(topics []string) bool {
	topics = only(topics, func(topic string) bool { return !slices.Contains(b.topics, topic) })
	if len(topics) > 0 {
		*b = blindStart{at: time.Now(), topics: append(b.topics, topics...)}
	}
	return len(topics) > 0
}

// compare takes the first offsets that the source shows. If it has none of the topics, none was missed.
func (b *blindStart) compare(there map[source.Key]source.Committed) {
	if b.at.IsZero() || len(b.there) > 0 {
		return
	}
	b.there = maps.Clone(there)
	if b.missed() == "" {
		*b = blindStart{}
	}
}

// remove forgets the topics that meet a condition.
func (b *blindStart) remove(cond func(topic string) bool) {
	b.topics = slices.DeleteFunc(b.topics, cond)
	if len(b.topics) == 0 || len(b.there) > 0 && b.missed() == "" {
		*b = blindStart{}
	}
}

// missed lists the source's offsets of the topics. It is empty until the source has shown them.
func (b *blindStart) missed() string {
	var all []string
	for key, c := range b.there {
		if slices.Contains(b.topics, key.Topic) {
			all = append(all, fmt.Sprintf("%s-%d: %d", key.Topic, key.Partition, c.Offset))
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func (b *blindStart) String() string {
	if b.missed() == "" {
		return "it began here without the source's offsets of " + list(b.topics) + ", and may have skipped records"
	}
	return "it began here without the source's offsets, which were " + b.missed() + ", and may have skipped records"
}

// GroupReset notes that an operator has set or deleted a consumer group's offsets of the topics that meet a condition.
// That ends the warning that it has begun without those of the source.
func (m *Mirrors) GroupReset(id string, reset func(topic string) bool) {
	for _, l := range m.allLinks() {
		l.groups.mu.Lock()
		if n := l.groups.of[id]; n != nil {
			n.blind.remove(reset)
		}
		l.groups.mu.Unlock()
	}
}

// noteBlindStart notes that a consumer begins to read topics of which its consumer group has no offsets here. If the
// source has answered, only those topics count of which it has offsets.
func (g *groups) noteBlindStart(p local, subscribed []string, answered bool) {
	if len(subscribed) == 0 {
		return
	}
	have := p.topics()
	g.notes(p.id, func(n *groupNotes) {
		topics := only(subscribed, func(topic string) bool {
			return !slices.Contains(have, topic) && (!answered || slices.Contains(n.there.OffsetTopics(), topic))
		})
		if !n.blind.add(topics) {
			return
		}
		if answered {
			n.blind.compare(n.there.Offsets)
		}
		g.link.log.Warn("consumer group begins without the source's offsets", "consumer_group", p.id,
			"topics", list(topics), "offsets", n.blind.missed())
	})
}

// leftBehind describes a consumer group that still reads promoted topics in the source; "" for other ones.
func (g *groups) leftBehind(img *metadata.Image, n *groupNotes) string {
	topics := only(n.there.Topics, func(topic string) bool {
		c := g.mirroringOf(img, topic)
		return c != nil && c.State == metadata.Promoted && !c.CopiesBack() && c.Step() != metadata.Reverted
	})
	if len(topics) == 0 || time.Since(n.seenAt) > lookCountsFor {
		return ""
	}
	return "it still reads " + list(topics) + " in the source, and gets no new records there"
}

// unseen describes why the source does not show a consumer group.
func unseen(err error) string {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return "the mirror's user may not describe it, so its offsets do not follow"
	}
	return "its offsets do not follow: " + err.Error()
}

// problem describes the problems of a consumer group for the mirror's status. The lock is held.
func (g *groups) problem(img *metadata.Image, n *groupNotes, writesBack bool) string {
	all := []string{g.leftBehind(img, n)}
	if !n.blind.at.IsZero() {
		all = append(all, n.blind.String())
	}
	switch {
	case writesBack && n.writeFailure != nil:
		all = append(all, "its offsets are not written back: "+n.writeFailure.Error())
	case n.problem.err != nil:
		all = append(all, unseen(n.problem.err))
	}
	return strings.Join(only(all, isText), "; ")
}

func isText(text string) bool { return text != "" }

// The urgencies of the problems of consumer groups.
const (
	maySkipLater = iota
	getsNoRecords
	mayHaveSkipped
)

// alarms returns the problems with which consumers skip records or get none.
func (g *groups) alarms(img *metadata.Image, copying bool) (all []api.MirrorProblem) {
	mirror := g.link.settings()
	add := func(id string, urgency int, text string) {
		all = append(all, api.MirrorProblem{
			Group: id, Urgency: urgency, Text: fmt.Sprintf("the consumer group %q: %s", id, text),
		})
	}
	g.mu.Lock()
	listing := g.listing
	for id, n := range g.of {
		switch text, ends := g.leftBehind(img, n), n.blind.at.Add(blindAlarmFor); {
		case time.Now().Before(ends):
			add(id, mayHaveSkipped, n.blind.String()+" (this warning ends with a reset or deletion of the group, or "+
				"by itself at "+ends.UTC().Format("15:04 MST")+")")
		case text != "":
			add(id, getsNoRecords, text)
		case copying && (forbidden(n.problem.err) || n.problem.lasts(alarmAfter)):
			add(id, maySkipLater, unseen(n.problem.err))
		}
	}
	g.mu.Unlock()
	all = slices.DeleteFunc(all, func(a api.MirrorProblem) bool {
		p, ok := g.position(img, a.Group)
		moved := a.Urgency == maySkipLater && p.Here // it needs the source's offsets no longer
		return !ok || moved || !mirror.SelectsGroup(a.Group)
	})
	if copying && len(mirror.Groups) > 0 && listing.lasts(alarmAfter) {
		all = append(all, api.MirrorProblem{Text: "consumer groups do not follow: " + listing.err.Error()})
	}
	held := append(g.followed.problems(heldAlarmAfter), g.writtenBack.problems(heldAlarmAfter)...)
	return append(all, problemsOf(held)...)
}
