package groups

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file describes the consumer groups and their problems.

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
	topics = link.Filter(topics, func(topic string) bool { return !slices.Contains(b.topics, topic) })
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
	if len(b.topics) == 0 || (len(b.there) > 0 && b.missed() == "") {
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
		return "it began here without the source's offsets of " + link.List(b.topics) + ", and may have skipped records"
	}
	return "it began here without the source's offsets, which were " + b.missed() + ", and may have skipped records"
}

// NoteReset ends the warning that a consumer group has begun without its offsets of the topics that meet a condition.
func (g *Tracker) NoteReset(id string, reset func(topic string) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if n := g.of[id]; n != nil {
		n.blind.remove(reset)
	}
}

// noteBlindStart notes that a consumer begins to read topics of which its consumer group has no offsets here, because
// the source does not answer.
func (g *Tracker) noteBlindStart(id string, topics []string) {
	added := false
	g.notes(id, func(n *groupNotes) { added = n.blind.add(topics) })
	if added {
		g.link.Log.Warn("consumer group begins without the source's offsets", "consumer_group", id,
			"topics", link.List(topics))
	}
}

// leftBehind describes a consumer group that still reads promoted topics in the source; "" for other ones.
func (g *Tracker) leftBehind(img *metadata.Image, n *groupNotes) string {
	topics := link.Filter(n.there.Topics, func(topic string) bool {
		c := g.link.MirroringOf(img, topic)
		return c != nil && c.State == metadata.Promoted && !c.CopiesBack() && c.Step() != metadata.Reverted
	})
	if len(topics) == 0 || time.Since(n.seenAt) > lookCountsFor {
		return ""
	}
	return "it still reads " + link.List(topics) + " in the source, and gets no new records there"
}

// UnseenText describes why the source does not show a consumer group.
func UnseenText(err error) string {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return "the mirror's user may not describe it, so its offsets do not follow"
	}
	return "its offsets do not follow: " + err.Error()
}

// problem describes the problems of a consumer group for the mirror's status. The lock is held.
func (g *Tracker) problem(img *metadata.Image, n *groupNotes, writesBack bool) string {
	all := []string{g.leftBehind(img, n)}
	if !n.blind.at.IsZero() {
		all = append(all, n.blind.String())
	}
	switch {
	case writesBack && n.writeFailure != nil:
		all = append(all, "its offsets are not written back: "+n.writeFailure.Error())
	case n.problem.Err() != nil:
		all = append(all, UnseenText(n.problem.Err()))
	}
	return strings.Join(link.Filter(all, link.NotEmpty), "; ")
}

// The urgencies of the problems of consumer groups.
const (
	maySkipLater = iota
	getsNoRecords
	mayHaveSkipped
)

// Diagnose adds the problems with which consumers skip records or get none. copying is true if some topic is copied.
func (g *Tracker) Diagnose(img *metadata.Image, r *link.Report, copying bool) {
	var all link.Findings
	mirror := g.link.Settings()
	add := func(id string, urgency int, text string) {
		text = fmt.Sprintf("the consumer group %q: %s", id, text)
		all = append(all, link.Finding{Text: text, Kind: api.MirrorGroups, Alarm: true, Group: id, Urgency: urgency})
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
		case source.Forbidden(n.problem.Err()) && n.recent() && n.reason != "":
			add(id, getsNoRecords, "its consumers wait, because "+n.reason+". Let that user describe the group, or "+
				"set its offsets here with 'chronik group reset'")
		case copying && (source.Forbidden(n.problem.Err()) || n.problem.Lasts(link.AlarmAfter)):
			add(id, maySkipLater, UnseenText(n.problem.Err()))
		}
	}
	g.mu.Unlock()
	for _, f := range all {
		p, ok := g.Position(img, f.Group)
		moved := f.Urgency == maySkipLater && p.Here // it needs the source's offsets no longer
		if ok && !moved && mirror.SelectsGroup(f.Group) {
			r.Add(f)
		}
	}
	hinder := func(text string, alarm bool) {
		r.Add(link.Finding{Text: text, Step: api.StepCopy, Kind: api.MirrorGroups, Alarm: alarm})
	}
	if listing.Err() != nil {
		alarm := copying && len(mirror.Groups) > 0 && listing.Lasts(link.AlarmAfter)
		hinder("consumer groups do not follow: "+listing.Err().Error(), alarm)
	}
	followed, writtenBack := g.Waiting()
	if followed.Lasts(followEvery) {
		r.Held = []string{followed.Err().Error()}
		hinder(followed.Err().Error(), followed.Lasts(HeldAlarmAfter))
	}
	if writtenBack.Lasts(followEvery) {
		hinder(writtenBack.Err().Error(), writtenBack.Lasts(HeldAlarmAfter))
	}
}

// Waiting returns why offsets wait for records, in each direction.
func (g *Tracker) Waiting() (followed, writtenBack link.Failure) {
	return g.followed.Waiting(), g.writtenBack.Waiting()
}

// Report describes the consumer groups of this node.
func (g *Tracker) Report(img *metadata.Image) (all []api.MirrorGroup) {
	seen := map[string]bool{}
	add := func(p Local) {
		row := api.MirrorGroup{Group: p.id, Here: p.Here, MembersHere: p.Members, Topics: p.topics()}
		writesBack := slices.ContainsFunc(row.Topics, func(topic string) bool {
			return g.link.MirroringOf(img, topic).Live()
		})
		g.notes(p.id, func(n *groupNotes) {
			row.MembersThere, row.Problem = n.there.Members, g.problem(img, n, writesBack)
			if n.recent() {
				row.Waiting = n.reason
			}
			copied := link.Filter(n.there.Topics, func(name string) bool {
				return g.link.MirroringOf(img, name) != nil
			})
			row.Topics = link.OrEmpty(slices.Compact(slices.Sorted(slices.Values(append(row.Topics, copied...)))))
		})
		all = append(all, row)
		seen[p.id] = true
	}
	for _, p := range g.stored(img) {
		add(p)
	}
	g.mu.Lock()
	var further []string // they have no offsets here
	for id, n := range g.of {
		waits := n.recent() && n.reason != ""
		troubled := source.Forbidden(n.problem.Err()) || !n.blind.at.IsZero() || g.leftBehind(img, n) != ""
		if (waits || troubled) && !seen[id] {
			further = append(further, id)
		}
	}
	g.mu.Unlock()
	for _, id := range link.Filter(further, g.link.Settings().SelectsGroup) {
		if p, ok := g.Position(img, id); ok {
			add(p)
		}
	}
	return all
}
