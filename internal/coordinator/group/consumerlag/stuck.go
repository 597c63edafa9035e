package consumerlag

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/metric"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/coordinator/group/fetchers"
)

// This file decides whether a partition is stuck, and why. A sample finds the stalls. Their cause also depends on the
// present members and transactions of the group, so it is decided when somebody asks.

const (
	// recoveryTime is the time that a consumer gets to commit after another cause has ended. Until then, no record is
	// blamed.
	recoveryTime = 3 * api.HistoryStep
	// minRebalance is the age from which a rebalance explains a stall. A younger one began after the stall, as when a
	// consumer that has crashed at a record starts again, and waits for the end of its old session.
	minRebalance = api.StuckAfter - api.HistoryStep
	// maxNamed bounds the awaited members and the throttled consumers in the description of a group.
	maxNamed = 20
	// maxHeldUpNotes bounds the groups of a node about which health has such a note.
	maxHeldUpNotes = 10
)

// stall is an overdue partition whose next record has waited for at least api.StuckAfter.
type stall struct {
	offset int64
	// isUnstable: an open transaction holds that record back. producer is nil if the leader has not named it.
	isUnstable bool
	producer   *int64
	// excusedUntil is recoveryTime after the last sample in which the cause was not the consumer's own.
	excusedUntil instant
}

// heldUp is what a sample has found about the groups that do not advance freely. It never changes once it is stored.
type heldUp struct {
	stalls    map[string]map[group.TopicPartition]*stall
	throttled map[string][]api.ThrottledConsumer
	// noted are the groups for health, sorted.
	noted []string
}

// evidence has all facts about one group.
type evidence struct {
	name      string
	c         *group.Coordinator
	stalls    map[group.TopicPartition]*stall
	throttled []api.ThrottledConsumer
	pending   map[group.TopicPartition]int64
	// members is nil without stalls.
	members *group.Membership
	now     instant
}

// evidenceOf returns nil unless this node coordinates the group.
func (l *Lag) evidenceOf(name string, found *heldUp) *evidence {
	c := l.opt.Coordinators.Get(shardOf(l.opt.Metadata.Image(), name))
	if c == nil || !c.Ready() {
		return nil
	}
	e := &evidence{
		name: name, c: c, stalls: found.stalls[name], throttled: found.throttled[name], pending: c.PendingOffsets(name),
		now: l.now(),
	}
	if len(e.stalls) > 0 {
		e.members = c.Membership(name)
	}
	return e
}

// cause returns the reason why a partition is stuck, or "" if it is not.
func (e *evidence) cause(p group.TopicPartition) string {
	s := e.stalls[p]
	_, isPending := e.pending[p]
	switch {
	case s == nil || s.offset != e.c.OffsetOf(e.name, p.Topic, p.Partition):
		return ""
	case e.members.RebalanceTime(p) >= minRebalance:
		return api.CauseRebalance
	case isPending:
		return api.CausePendingOffsets
	case s.isUnstable:
		return api.CauseOpenTransaction
	case e.isThrottled(p):
		return api.CauseQuota
	case !e.members.HasMembers:
		return api.CauseNoMembers
	case e.now < s.excusedUntil:
		return ""
	}
	return api.CauseRecord
}

// isThrottled reports whether the owner of a partition is throttled. If that is not known, each consumer may be it.
func (e *evidence) isThrottled(p group.TopicPartition) bool {
	id, host, known := e.members.Owner(p)
	return slices.ContainsFunc(e.throttled, func(c api.ThrottledConsumer) bool {
		return !known || (c.ClientID == id && c.Host == host)
	})
}

// standstillIn returns the zero value for a partition in which the group advances.
func (l *Lag) standstillIn(e *evidence, p group.TopicPartition) api.Standstill {
	out := api.Standstill{Cause: e.cause(p)}
	s, ok := l.standstills.get(groupPartition{e.name, p.Topic, p.Partition})
	if ok && s.offset == e.c.OffsetOf(e.name, p.Topic, p.Partition) {
		out.Seconds = int64(s.still / time.Second)
	}

	if producer, ok := e.pending[p]; ok {
		out.ProducerID = &producer
	} else if out.Cause == api.CauseOpenTransaction {
		out.ProducerID = e.stalls[p].producer
	}
	return out
}

// addStandstills adds those of a group to its topics.
func (l *Lag) addStandstills(name string, topics map[string]api.TopicLag) {
	e := l.evidenceOf(name, l.heldUp.Load())
	if e == nil {
		return
	}
	for p := range e.pending {
		if _, ok := topics[p.Topic]; !ok {
			topics[p.Topic] = api.TopicLag{}
		}
	}

	img := l.opt.Metadata.Image()
	for topic, lag := range topics {
		t := img.Topic(topic)
		if t == nil {
			continue
		}
		lag.Standstills = map[int32]api.Standstill{}
		for _, p := range t.Partitions {
			s := l.standstillIn(e, group.TopicPartition{Topic: topic, Partition: p.Partition})
			if s != (api.Standstill{}) {
				lag.Standstills[p.Partition] = s
			}
		}
		topics[topic] = lag
	}
}

// Holdups returns the clients that hold up a group here.
func (l *Lag) Holdups(name string) api.GroupHoldups {
	c := l.opt.Coordinators.Get(shardOf(l.opt.Metadata.Image(), name))
	if c == nil {
		return api.GroupHoldups{}
	}
	awaited, throttled := c.Membership(name).Awaited, l.heldUp.Load().throttled[name]
	return api.GroupHoldups{
		Awaited:   awaited[:min(len(awaited), maxNamed)],
		Throttled: slices.Clone(throttled[:min(len(throttled), maxNamed)]),
	}
}

// sampleHeldUp finds the stalls and the throttled consumers of a sample whose waits have their seconds.
func (l *Lag) sampleHeldUp(ctx context.Context, s *sample, waits []wait) {
	last := l.heldUp.Load()
	found := &heldUp{stalls: l.findStalls(waits), throttled: l.findThrottled(ctx, s)}
	noted := slices.Collect(maps.Keys(found.throttled))
	for name, stalls := range found.stalls {
		e := l.evidenceOf(name, found)
		if e == nil {
			continue
		}

		needsNote := false
		for p, stall := range stalls {
			if before := last.stalls[name][p]; before != nil {
				stall.excusedUntil = before.excusedUntil
			}
			switch e.cause(p) {
			case "", api.CauseNoMembers: // the consumers may be stopped on purpose
			case api.CauseRecord:
				needsNote = true
			default:
				needsNote, stall.excusedUntil = true, e.now+recoveryTime
			}
		}
		if needsNote && found.throttled[name] == nil {
			noted = append(noted, name)
		}
	}

	slices.Sort(noted)
	found.noted = noted[:min(len(noted), maxHeldUpNotes)]
	l.heldUp.Store(found)
}

func (l *Lag) findStalls(waits []wait) map[string]map[group.TopicPartition]*stall {
	all := map[string]map[group.TopicPartition]*stall{}
	for i := range waits {
		// A consumer that has read all records may stand before a marker for hours, and needs a moment for the next one.
		w := &waits[i]
		hasWaited := time.Duration(*w.seconds)*time.Second >= api.StuckAfter
		if !hasWaited || !w.in.isCurrent || w.probe == nil || !w.probe.found {
			continue
		}
		s, ok := l.standstills.get(groupPartition{w.of.group, w.of.topic, w.partition})
		if !ok || !s.isOverdue() {
			continue
		}

		if all[w.of.group] == nil {
			all[w.of.group] = map[group.TopicPartition]*stall{}
		}
		p := group.TopicPartition{Topic: w.of.topic, Partition: w.partition}
		all[w.of.group][p] = &stall{offset: s.offset, isUnstable: !w.probe.final, producer: w.probe.producer}
	}
	return all
}

// findThrottled returns the throttled consumers of the groups with lag.
func (l *Lag) findThrottled(ctx context.Context, s *sample) map[string][]api.ThrottledConsumer {
	img := l.opt.Metadata.Image()
	hasLag := slices.ContainsFunc(slices.Collect(maps.Values(s.sums)), func(lag int64) bool { return lag > 0 })
	if !hasLag || !img.Security().LimitsClients() {
		return nil
	}

	all := map[string][]api.ThrottledConsumer{}
	for name, clients := range l.opt.Throttled(ctx) {
		c := l.opt.Coordinators.Get(shardOf(img, name))
		if c == nil || s.sums[name] <= 0 {
			continue
		}
		// A client keeps the name of a group that it has left.
		members, _ := c.Subscribers(name)
		present := l.consumers.list(name, members, l.now())
		for _, client := range clients {
			hashed := fetchers.ClientOf(client.ClientID, client.Host)
			if slices.ContainsFunc(present, func(one fetchers.Consumer) bool { return one.Client == hashed }) {
				all[name] = append(all[name], client)
			}
		}
	}
	return all
}

// heldUpNotes returns a note for each cause for which a group is stuck, and one about its throttled consumers.
func (l *Lag) heldUpNotes() (notes []api.GroupProblem) {
	found := l.heldUp.Load()
	for _, name := range found.noted {
		e := l.evidenceOf(name, found)
		if e == nil {
			continue
		}
		add := func(p api.Problem) { notes = append(notes, api.GroupProblem{Group: metric.Name(name), Problem: p}) }

		byCause := map[string][]group.TopicPartition{}
		for p := range e.stalls {
			cause := e.cause(p)
			byCause[cause] = append(byCause[cause], p)
		}
		for _, cause := range slices.Sorted(maps.Keys(byCause)) {
			if stuckAdvice[cause] != "" {
				add(l.stuckNote(e, cause, byCause[cause]))
			}
		}
		if len(e.throttled) > 0 {
			add(finding.GroupThrottled.Text("it has lag, and " + firstOf(e.throttled, "client")))
		}
	}
	return notes
}

// stuckAdvice has the causes about which health has a note.
var stuckAdvice = map[string]string{
	api.CauseRebalance:       "restart that client if it hangs; 'chronik group describe' lists all awaited members",
	api.CausePendingOffsets:  "'chronik group describe' names the transaction, and 'chronik txn abort' ends it",
	api.CauseOpenTransaction: "'chronik group describe' names the transaction, and 'chronik txn abort' ends it",
	api.CauseQuota:           finding.QuotaAdvice,
	api.CauseRecord:          "repair the consumer, or skip the record that its log names with 'chronik group skip'",
}

func (l *Lag) stuckNote(e *evidence, cause string, partitions []group.TopicPartition) api.Problem {
	name := func(p group.TopicPartition) string { return api.PartitionName(p.Topic, p.Partition) }
	first := slices.MinFunc(partitions, func(a, b group.TopicPartition) int { return strings.Compare(name(a), name(b)) })

	why := api.CauseText(cause, api.TransactionText("", l.standstillIn(e, first).ProducerID))
	if cause == api.CauseRebalance {
		why = firstOf(e.members.Awaited, "member")
	}
	return finding.GroupStuck.About(first.Topic).Advise(stuckAdvice[cause]).
		Textf("it is stuck in %s%s: %s", name(first), andMore(len(partitions)-1, "partition"), why)
}

// firstOf returns the sentence about the first of some clients.
func firstOf[T fmt.Stringer](all []T, noun string) string {
	return events.Text(all[0].String()) + andMore(len(all)-1, noun)
}

func andMore(n int, noun string) string {
	switch n {
	case 0:
		return ""
	case 1:
		return " (and 1 more " + noun + ")"
	}
	return fmt.Sprintf(" (and %d more %ss)", n, noun)
}
