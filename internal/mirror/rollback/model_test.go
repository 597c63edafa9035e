package rollback

import (
	"slices"
	"strings"
	"testing"
)

// This file searches all histories of a small model of the rollback. It has one partition, one consumer group, a leader
// that may be replaced without noticing it, and requests that arrive at any later time.

// slot is an offset of the model's log here.
type slot int8

const (
	aRecord slot = iota + 1
	aMarker
	compactedRecord
)

// modelAnchor pairs an offset here with one in the source. No late record is accepted in the model, so source is also
// the next sequence.
type modelAnchor struct{ offset, source int8 }

// request is a batch on its way to the source. It has the records below to, from the sender's place on.
type request struct {
	records  [2]int8 // offsets here, from 1 on; 0: none
	sequence int8
	to       int8
	awaited  bool
}

type modelWriter struct {
	runs, sure bool
	at         modelAnchor
	sent       request
}

// steering is an entry that opens or closes the partition, on its way.
type steering struct {
	underWay, closed bool
	revision         int8
}

// The steps of the metadata.
const (
	copying = iota
	draining
	movingGroups
	reverted
)

type world struct {
	// the partition
	log    [3]slot
	end    int8
	anchor modelAnchor
	closed bool
	seen   int8
	// the source: the offset here of each record, from 1 on, or -1 for that of somebody else
	source, sequences [8]int8
	sourceEnd, next   int8
	remembers         bool
	forgot, disturbed bool
	writers           [2]modelWriter
	// the metadata, and the revisions at which the manager has seen the partition drained and the offset returned
	step, revision, drainedAt, returnedAt int8
	entry                                 steering
	// the consumer group: a commit that has passed the first check, the stored offset, the acknowledged one, and that
	// of the source
	committing, stored, acknowledged, there int8
}

// search describes the events of a search, and the rule that it leaves out.
type search struct {
	elections, others, forgetting, compaction, reverts bool
	without                                            string
}

// committed returns the offsets of the records below an offset, from 1 on.
func (w *world) committed(below int8) (all []int8) {
	for i, s := range w.log[:below] {
		if s != aMarker {
			all = append(all, int8(i+1))
		}
	}
	return all
}

// violation returns the invariant that the world breaks.
func (w *world) violation() string {
	own := slices.DeleteFunc(slices.Clone(w.source[:w.sourceEnd]), func(r int8) bool { return r < 0 })
	all := w.committed(w.end)
	switch {
	case !w.forgot && !slices.Equal(own, all[:min(len(own), len(all))]):
		return "the source lacks a record, or has one twice"
	case !slices.Equal(w.source[:w.anchor.source], w.committed(w.anchor.offset)):
		return "the anchor is wrong"
	case w.there > w.anchor.source || int(w.there) > len(w.committed(w.stored)):
		return "the source's offset of the group is ahead"
	case w.step == reverted && (w.anchor.offset < w.end || !w.closed):
		return "a write is lost by the revert"
	case w.step == reverted && int(w.there) < len(w.committed(w.acknowledged)):
		return "a commit is lost by the revert"
	}
	return ""
}

type event struct {
	name string
	next world
}

// events returns all that can happen next.
func (s search) events(w world) (all []event) {
	add := func(possible bool, name string, change func(*world)) {
		if possible {
			next := w
			change(&next)
			all = append(all, event{name, next})
		}
	}
	for _, kind := range []slot{aRecord, aMarker} {
		add(w.end < 3 && !w.closed, "append", func(w *world) { w.log[w.end], w.end = kind, w.end+1 })
	}
	for i := range w.end {
		held := i >= w.anchor.offset && s.without != "M31"
		add(s.compaction && w.log[i] == aRecord && !held, "compact", func(w *world) { w.log[i] = compactedRecord })
	}
	add(s.others && !w.disturbed, "another producer", func(w *world) { w.disturbed = true; w.store(-1, -1) })
	add(s.forgetting && w.remembers && !w.forgot, "forget", func(w *world) { w.remembers, w.forgot = false, true })
	add(s.elections && !w.writers[1].runs, "elect",
		func(w *world) { w.writers[1] = modelWriter{runs: true, at: w.anchor} })
	if s.reverts {
		s.revertEvents(w, add)
		return all
	}
	for i, c := range w.writers {
		name, leads := []string{"the first leader", "the second leader"}[i], c.runs && (i == 1 || !w.writers[1].runs)
		reads := c.runs && (c.at.offset >= w.anchor.offset || s.without == "M31 for former leaders")
		idle := reads && c.sent == request{}
		add(reads && !c.sure && !c.sent.awaited, name+" checks", func(w *world) { s.check(w, &w.writers[i]) })
		for size := range 2 {
			add(idle && c.sure && c.at.offset < w.end, name+" sends", func(w *world) { w.send(&w.writers[i], size+1) })
		}
		add(c.sent.awaited, name+" times out", func(w *world) {
			w.writers[i].sure, w.writers[i].sent.awaited = false,
				false
		})
		add(c.sent != request{}, "batch of "+name+" arrives", func(w *world) { s.arrive(w, &w.writers[i]) })
		add(leads && c.at != w.anchor, name+" saves", func(w *world) { w.anchor = c.at })
	}
	return all
}

// revertEvents treats the copy of a record as one event. The other search shows that it has this effect.
func (s search) revertEvents(w world, add func(bool, string, func(*world))) {
	add(w.anchor.offset < w.end, "copy", func(w *world) {
		if w.log[w.anchor.offset] == aRecord {
			w.store(w.anchor.offset+1, 0)
		}
		w.anchor = modelAnchor{w.anchor.offset + 1, w.sourceEnd}
	})
	step := func(to int8) func(*world) { return func(w *world) { w.step, w.revision = to, w.revision+1 } }
	add(w.step == copying, "revert", step(draining))
	add(w.step != copying && w.step != reverted && w.revision < 3, "cancel", step(copying))
	add(!w.entry.underWay && w.seen != w.revision, "the leader reads the metadata", func(w *world) {
		w.entry = steering{true, w.step != copying, w.revision}
	})
	add(w.entry.underWay, "its entry is applied", func(w *world) {
		w.closed, w.seen, w.entry = w.entry.closed, w.entry.revision, steering{}
	})
	drained := w.closed && w.anchor.offset == w.end && (w.seen == w.revision || s.without == "M33")
	add(w.step == draining && drained, "the partition reports", func(w *world) { w.drainedAt = w.revision })
	add(w.step == draining && w.drainedAt == w.revision, "move groups", step(movingGroups))
	add(w.step == movingGroups && w.returnedAt == w.revision, "reverted", step(reverted))

	add(w.step < movingGroups && w.committing == 0 && w.stored < w.end, "commit",
		func(w *world) { w.committing = w.end })
	add(w.committing > w.stored, "the commit is stored", func(w *world) { w.stored = w.committing })
	add(w.committing > 0 && w.committing == w.stored, "the commit is answered", func(w *world) {
		if w.step < movingGroups || s.without == "M34" {
			w.acknowledged = w.stored
		}
		w.committing = 0
	})
	add(w.step != reverted, "the offset returns", func(w *world) {
		w.there, w.returnedAt = int8(len(w.committed(min(w.stored, w.anchor.offset)))), w.revision
		if s.without == "M32" {
			w.there = w.stored
		}
	})
}

func (w *world) store(record, sequence int8) {
	w.source[w.sourceEnd], w.sequences[w.sourceEnd] = record, sequence
	w.sourceEnd++
}

// check reads the source after the writer's place. It stops at a record that is not the next own one.
func (s search) check(w *world, c *modelWriter) {
	at := c.at
	for ; at.source < w.sourceEnd; at.source++ {
		if w.sequences[at.source] != at.source && s.without != "M30" {
			return
		}
		skipped := slices.Index(w.log[at.offset:w.end], aRecord)
		if skipped < 0 {
			return
		}
		at.offset += int8(skipped + 1)
	}
	c.at, c.sure = at, true
}

func (w *world) send(c *modelWriter, size int) {
	r, n := request{sequence: c.at.source, to: c.at.offset, awaited: true}, 0
	for ; r.to < w.end && n < size; r.to++ {
		if w.log[r.to] == aRecord {
			r.records[n], n = r.to+1, n+1
		}
	}
	if n == 0 {
		c.at.offset = r.to
		return
	}
	c.sent = r
}

// arrive appends a batch as Kafka does. A repeated batch counts as refused, because both lead to the same place.
func (s search) arrive(w *world, c *modelWriter) {
	r, base := c.sent, w.sourceEnd
	c.sent, c.sure = request{}, c.sure && !r.awaited
	if (w.remembers && r.sequence != w.next && s.without != "M28") || w.sourceEnd > 4 {
		return
	}
	w.remembers, w.next = true, r.sequence
	for _, record := range r.records {
		if record > 0 {
			w.store(record, w.next)
			w.next++
		}
	}
	if r.awaited && base == c.at.source {
		c.at, c.sure = modelAnchor{r.to, w.sourceEnd}, true
	}
}

// run returns the shortest history that breaks an invariant, or "". It also reports whether a history has ended with
// all records in the source.
func (s search) run() (history string, worlds int, succeeded bool) {
	type origin struct {
		from world
		by   string
	}
	first := world{writers: [2]modelWriter{{runs: true}}}
	known, queue := map[world]origin{first: {}}, []world{first}
	for ; len(queue) > 0; queue = queue[1:] {
		w := queue[0]
		returned := w.step == reverted && w.there == 3
		succeeded = succeeded || (w.anchor.source == 3 && (!s.reverts || returned))
		if broken := w.violation(); broken != "" {
			var names []string
			for ; w != first; w = known[w].from {
				names = slices.Insert(names, 0, known[w].by)
			}
			return strings.Join(names, ", ") + ": " + broken, len(known), succeeded
		}
		for _, e := range s.events(w) {
			if _, had := known[e.next]; !had {
				known[e.next], queue = origin{w, e.name}, append(queue, e.next)
			}
		}
	}
	return "", len(known), succeeded
}

func TestNoHistoryOfTheRollbackBreaksAnInvariant(t *testing.T) {
	t.Parallel()
	for _, s := range []search{{elections: true, others: true, forgetting: true, compaction: true}, {reverts: true}} {
		history, worlds, succeeded := s.run()
		if history != "" || !succeeded {
			t.Errorf("%+v: some history succeeds: %v; this one fails: %s", s, succeeded, history)
		}
		t.Logf("%+v: %d states", s, worlds)
	}
}

// The model is fine enough to need each rule.
func TestEachRuleOfTheRollbackIsNeeded(t *testing.T) {
	t.Parallel()
	for _, s := range []search{
		{without: "M28", elections: true},
		{without: "M30", others: true},
		{without: "M31", compaction: true},
		{without: "M31 for former leaders", compaction: true, elections: true},
		{without: "M32", reverts: true},
		{without: "M33", reverts: true},
		{without: "M34", reverts: true},
	} {
		history, _, _ := s.run()
		if history == "" {
			t.Errorf("no history fails without rule %s", s.without)
		}
		t.Logf("without rule %s: %s", s.without, history)
	}
}
