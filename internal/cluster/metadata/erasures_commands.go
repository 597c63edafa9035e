package metadata

import (
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/security/acl"
)

// StartErasure adds an erasure. It has no effect if its id is known. No result.
type StartErasure struct {
	Erasure *Erasure `json:"erasure"`
}

// Kind implements Command.
func (*StartErasure) Kind() string { return "start_erasure" }

// needs leaves out the dead-letter topics and the deleted ones, which have only copies of the other topics' records.
func (c *StartErasure) needs(i *Image) (all [][]access) {
	if c.Erasure == nil {
		return nil
	}
	for _, t := range c.Erasure.Topics {
		if live := i.TopicByID(t.ID); live != nil && !t.DeadLetters {
			all = append(all, []access{{acl.Read, acl.Topic, live.Name}}, []access{{acl.Delete, acl.Topic, live.Name}})
		}
	}
	return all
}

func (w *work) startErasure(c *StartErasure) *Error {
	if err := c.Erasure.check(); err != nil {
		return ErrBadCommand.with("%v", err)
	}
	if w.img.Erasures.Get(c.Erasure.ID) != nil {
		return nil
	}
	for t := range w.img.Topics() {
		if of := c.Erasure.Topic(t.Source); of != nil && !of.DeadLetters && c.Erasure.Topic(t.ID) == nil &&
			!slices.Contains(c.Erasure.LeftOut, t.Name) {
			return ErrInvalidRequest.with("nothing was erased, because a clone was created meanwhile; repeat the request")
		}
	}
	size := c.Erasure.size()
	for _, e := range w.img.Erasures.All() {
		size += e.size()
	}
	if size > MaxErased {
		return ErrTooMany.with("the erasures of the last %.0f days would have %d keys and partitions, and %d are possible",
			ErasuresStay.Hours()/24, size, MaxErased)
	}
	return w.addErasure(c.Erasure.clone())
}

// ImportErasure adds an erasure of another cluster, or of another history of this one. It leaves out the topics that
// have it already. MaxErased does not apply, because a refusal would bring records back. No result.
type ImportErasure struct {
	Erasure *Erasure `json:"erasure"`
}

// Kind implements Command.
func (*ImportErasure) Kind() string { return "import_erasure" }

func (w *work) importErasure(c *ImportErasure) *Error {
	if err := c.Erasure.check(); err != nil {
		return ErrBadCommand.with("%v", err)
	}
	e, isNew := c.Erasure.clone(), false
	for k := range e.Topics {
		t := &e.Topics[k]
		if w.img.Erasures.Has(e, t.ID) {
			t.ID = TopicID{}
		}
		isNew = isNew || !t.ID.IsZero()
	}
	if !isNew {
		return nil
	}
	return w.addErasure(e)
}

func (w *work) addErasure(e *Erasure) *Error {
	if !w.img.ClusterVersion.Version.Supports(feature.Erasure) {
		return ErrNotUpgraded.with("the cluster version was lowered meanwhile")
	}
	for k := range e.Topics {
		e.Topics[k].begin(w.img.TopicByID(e.Topics[k].ID))
	}
	w.reopen(e)
	w.img.Erasures = &Erasures{append(slices.Clip(w.img.Erasures.All()), e)}
	return nil
}

// begin sets the progress of a topic that no leader has searched yet. live is nil if the cluster lacks the topic.
func (t *ErasedTopic) begin(live *Topic) {
	for k := range t.Partitions {
		p := &t.Partitions[k]
		p.RaftGroup, p.Records = 0, 0
		if live != nil && int(p.Partition) < len(live.Partitions) {
			p.RaftGroup = live.Partitions[p.Partition].RaftGroup
		}
		p.Done = p.RaftGroup == 0 || (p.End == 0 && !t.DeadLetters)
	}
}

// reopen takes back all confirmations.
func (w *work) reopen(e *Erasure) {
	e.Revision, e.RewrittenAt, e.Nodes, e.BackupsAt = w.img.Index, 0, nil, 0
}

// changeErasures replaces each erasure for which change returns a copy.
func (w *work) changeErasures(change func(*Erasure) *Erasure) {
	all, changed := slices.Clone(w.img.Erasures.All()), false
	for k, e := range all {
		if c := change(e); c != nil {
			all[k], changed = c, true
		}
	}
	if changed {
		w.img.Erasures = &Erasures{all}
	}
}

// inheritErasures applies the erasures of a topic to a new one with its records (rule I4).
func (w *work) inheritErasures(t *Topic, from TopicID) {
	w.changeErasures(func(e *Erasure) *Erasure {
		source := e.Topic(from)
		if source == nil {
			return nil
		}
		own := ErasedTopic{t.ID, t.Name, source.DeadLetters, slices.Clone(source.Partitions)}
		own.begin(t)
		for k := range own.Partitions {
			if p := &own.Partitions[k]; t.Origin != nil { // its own records have later epochs (rule K2)
				p.Epoch = min(p.Epoch, int32(t.Partitions[0].FirstTerm)-1)
			}
		}
		e = e.clone()
		e.Topics = append(slices.DeleteFunc(e.Topics, func(o ErasedTopic) bool { return o.ID == t.ID }), own)
		w.reopen(e)
		return e
	})
}

// repeatErasures lets a recovered cluster confirm each erasure anew. It may be newer than the rest of the metadata.
func (w *work) repeatErasures() {
	w.changeErasures(func(e *Erasure) *Erasure {
		e = e.clone()
		for k := range e.Topics {
			t := &e.Topics[k]
			if live := w.img.TopicByID(t.ID); live != nil && slices.ContainsFunc(t.Partitions, func(p ErasedPartition) bool {
				return int(p.Partition) >= len(live.Partitions) || live.Partitions[p.Partition].RaftGroup != p.RaftGroup
			}) {
				t.begin(live)
			}
		}
		w.reopen(e)
		return e
	})
}

// NoteErased reports the progress of partitions. It passes over unknown ones. No result.
type NoteErased struct {
	At int64 `json:"at"`
	// Notes are by the id of the erasure. An erasure without notes is only checked for its end.
	Notes map[string][]ErasedNote `json:"notes"`
}

// ErasedNote is a leader's report. One that is not Done reopens the erasure, because old records have come back.
type ErasedNote struct {
	Topic     TopicID `json:"topic"`
	Partition int32   `json:"partition"`
	// Records were found in one search. A repeated search finds fewer, so the highest number counts.
	Records int64 `json:"records,omitempty"`
	Done    bool  `json:"done,omitempty"`
}

// Kind implements Command.
func (*NoteErased) Kind() string { return "note_erased" }

func (w *work) noteErased(c *NoteErased) *Error {
	w.changeErasures(func(e *Erasure) *Erasure {
		notes, ok := c.Notes[e.ID]
		if !ok {
			return nil
		}
		e = e.clone()
		for _, n := range notes {
			if p := e.Topic(n.Topic).Partition(n.Partition); p != nil {
				p.Records, p.Done = max(p.Records, n.Records), n.Done
			}
		}
		switch done := e.IsRewritten(w.img); {
		case done && e.RewrittenAt == 0:
			e.RewrittenAt = max(c.At, 1)
		case !done && e.RewrittenAt != 0:
			w.reopen(e)
		}
		return e
	})
	return nil
}

// IsRewritten reports whether each partition is done or deleted.
func (e *Erasure) IsRewritten(i *Image) bool {
	return !slices.ContainsFunc(e.Topics, func(t ErasedTopic) bool {
		return i.TopicByID(t.ID) != nil && slices.ContainsFunc(t.Partitions, func(p ErasedPartition) bool { return !p.Done })
	})
}

// ConfirmErasures reports that a place no longer has the records of some erasures. Result: *ConfirmedErasures.
type ConfirmErasures struct {
	IDs []string `json:"ids"`
	// Index is that of the Image with which the check began.
	Index ident.Index `json:"index"`
	// Place is a node, or has only At for the backups.
	Place PurgedNode `json:"place"`
}

// ConfirmedErasures has the erasures whose last node this was.
type ConfirmedErasures struct {
	Purged []string `json:"purged,omitempty"`
}

// Kind implements Command.
func (*ConfirmErasures) Kind() string { return "confirm_erasures" }

func (w *work) confirmErasures(c *ConfirmErasures) *ConfirmedErasures {
	res := &ConfirmedErasures{}
	w.changeErasures(func(old *Erasure) *Erasure {
		if old.RewrittenAt == 0 || old.Revision > c.Index || !slices.Contains(c.IDs, old.ID) {
			return nil
		}
		e := *old
		if c.Place.Node == 0 {
			e.BackupsAt = c.Place.At
			return &e
		}
		others := slices.DeleteFunc(slices.Clone(e.Nodes), func(n PurgedNode) bool { return n.Node == c.Place.Node })
		e.Nodes = append(others, c.Place)
		if e.IsPurged(w.img) && !old.IsPurged(w.img) {
			res.Purged = append(res.Purged, e.ID)
		}
		return &e
	})
	return res
}

// ExpireErasures forgets erasures. No result.
type ExpireErasures struct {
	IDs []string `json:"ids"`
}

// Kind implements Command.
func (*ExpireErasures) Kind() string { return "expire_erasures" }

func (w *work) expireErasures(c *ExpireErasures) *Error {
	if l := w.img.Erasures; l != nil {
		goes := func(e *Erasure) bool { return slices.Contains(c.IDs, e.ID) }
		w.img.Erasures = &Erasures{slices.DeleteFunc(slices.Clone(l.all), goes)}
	}
	return nil
}
