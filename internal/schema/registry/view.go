package registry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"chronik/internal/schema"
)

// view is the index of the topic. Texts stay in the log.
type view struct {
	mu       sync.RWMutex
	subjects map[string]*subject
	contexts map[string]*ids
	// importers has the versions that refer to a version.
	importers map[slot][]*version
	// spellings has the keys in the log that Chronik would spell in another way (rule G7).
	spellings map[key][]string
	versions  int
	// owner is the id of the topic that Chronik has taken over; that of another topic in a copy.
	owner    string
	accepted acceptedLoss
	// used is set by each record but a plain NOOP.
	used bool
	// unreadable describes the first records that were skipped.
	unreadable []string
}

// slot is the place of a version.
type slot struct {
	subject string
	number  int32
}

func (s slot) String() string { return fmt.Sprintf("version %d of %s", s.number, s.subject) }

func (s slot) key() key { return key{Type: keySchema, Subject: s.subject, Version: s.number} }

// target returns the place of a schema that this subject imports.
func (r reference) target(importer string) slot {
	return slot{schema.Qualify(schema.ContextOf(importer), r.Subject), r.Version}
}

// version is a version of a subject. It never changes: a new one takes its place.
type version struct {
	slot
	id      int32
	deleted bool
	offset  int64 // of its record
	*content
}

// content is the part of a version that a soft deletion leaves as it is.
type content struct {
	hash       hash
	guid       guid
	format     schema.Format
	references []reference
	contract   bool // it has metadata or rules
	// forms is computed when a lookup first needs it.
	forms atomic.Pointer[forms]
}

// subject has the versions and settings of a name.
type subject struct {
	name         string
	versions     []*version // in the order of their numbers
	config, mode fields     // nil: it has none of its own
	changed      int64      // the offset after its last record
}

// ids has the schemas of a context.
type ids struct {
	// users has the versions with an id, in the order of the log.
	users   map[int32][]*version
	ofHash  map[hash]int32
	highest int32
}

func newView() *view {
	return &view{
		subjects: map[string]*subject{}, contexts: map[string]*ids{}, importers: map[slot][]*version{},
		spellings: map[key][]string{},
	}
}

// apply adds records. Readers see all of them or none.
func (w *view) apply(entries []entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range entries {
		e := &entries[i]
		w.used = w.used || e.Type != keyNoop || e.key == ownKey
		switch {
		case e.err != nil: // rule G5
			if len(w.unreadable) < maxFindings {
				finding := fmt.Sprintf("The record at offset %d is skipped: %v.", e.offset, e.err)
				w.unreadable = append(w.unreadable, finding)
			}
		case e.key == ownKey:
			own, _ := e.value.(ownValue)
			w.owner = own.Topic
			w.accepted = own.acceptedLoss
			for context, id := range own.IDs {
				w.idsOf(context).raise(id)
			}
		case e.Type == keyClear && e.value != nil:
			w.clear(e)
		case e.Type != keyNoop && e.Type != keyContext:
			w.applyToSubject(e)
		}
	}
}

func (w *view) applyToSubject(e *entry) {
	s := w.subjects[e.Subject]
	if s == nil {
		s = &subject{name: e.Subject}
		w.subjects[s.name] = s
	}
	switch e.Type {
	case keySchema:
		v, _ := e.value.(*version)
		w.replace(s, e.Version, v)
	case keyConfig:
		s.config, _ = e.value.(fields)
	case keyMode:
		s.mode, _ = e.value.(fields)
	case keyDelete:
		upTo, _ := e.value.(deleteValue)
		for _, v := range s.versions {
			if v.number <= upTo.Version && !v.deleted {
				deleted := *v
				deleted.deleted = true
				w.replace(s, v.number, &deleted)
			}
		}
	}
	w.noteSpelling(e)
	w.touch(s, e.offset)
}

// touch records that a subject has changed, and forgets it if it is empty.
func (w *view) touch(s *subject, offset int64) {
	s.changed = offset + 1
	if len(s.versions) == 0 && s.config == nil && s.mode == nil {
		delete(w.subjects, s.name)
	}
}

func (w *view) noteSpelling(e *entry) {
	if e.otherSpelling == "" {
		return
	}
	all := slices.DeleteFunc(w.spellings[e.key], func(s string) bool { return s == e.otherSpelling })
	if e.value != nil {
		all = append(all, e.otherSpelling)
	}
	setList(w.spellings, e.key, all)
}

// clear removes the deleted versions of a subject or a context.
func (w *view) clear(e *entry) {
	for _, s := range w.subjects {
		if !covers(e.Subject, s.name) {
			continue
		}
		for _, v := range slices.Clone(s.versions) {
			if v.deleted {
				w.replace(s, v.number, nil)
			}
		}
		w.touch(s, e.offset)
	}
}

// covers reports whether scope is the subject, or its whole context.
func covers(scope, subject string) bool {
	return scope == subject || (isContext(scope) && schema.ContextOf(scope) == schema.ContextOf(subject))
}

// replace puts a version into its place. With nil, it empties the place.
func (w *view) replace(s *subject, number int32, v *version) {
	var old *version
	i, found := search(s.versions, number)
	if v != nil {
		v.subject = s.name // all versions share one string
	}
	switch {
	case found && v != nil:
		old, s.versions[i] = s.versions[i], v
	case found:
		old = s.versions[i]
		s.versions = slices.Delete(s.versions, i, i+1)
		w.versions--
	case v != nil:
		s.versions = slices.Insert(s.versions, i, v)
		w.versions++
	default:
		return
	}
	w.idsOf(schema.ContextOf(s.name)).replace(old, v)
	if old != nil {
		for _, r := range old.references {
			setList(w.importers, r.target(s.name), without(w.importers[r.target(s.name)], old))
		}
	}
	if v != nil {
		for _, r := range v.references {
			w.importers[r.target(s.name)] = append(w.importers[r.target(s.name)], v)
		}
	}
}

func (w *view) idsOf(context string) *ids {
	if w.contexts[context] == nil {
		w.contexts[context] = &ids{users: map[int32][]*version{}, ofHash: map[hash]int32{}}
	}
	return w.contexts[context]
}

func (c *ids) raise(id int32) { c.highest = max(c.highest, id) }

// replace exchanges a version. Either may be nil.
func (c *ids) replace(old, v *version) {
	if old != nil && v != nil && old.id == v.id && old.hash == v.hash {
		users := c.users[v.id]
		users[slices.Index(users, old)] = v // it keeps its place, because the first schema of an id counts (rule G5)
		return
	}
	if old != nil {
		setList(c.users, old.id, without(c.users[old.id], old))
		if !c.has(old.id, old.hash) && c.ofHash[old.hash] == old.id {
			delete(c.ofHash, old.hash)
		}
	}
	if v != nil {
		c.users[v.id] = append(c.users[v.id], v)
		c.raise(v.id)
		if c.has(v.id, v.hash) {
			c.ofHash[v.hash] = v.id
		}
	}
}

// has reports whether clients that ask for an id get this schema.
func (c *ids) has(id int32, h hash) bool { return len(c.users[id]) > 0 && c.users[id][0].hash == h }

func search(versions []*version, number int32) (int, bool) {
	return slices.BinarySearchFunc(versions, number, func(v *version, n int32) int { return cmp.Compare(v.number, n) })
}

func without(versions []*version, v *version) []*version {
	return slices.DeleteFunc(versions, func(other *version) bool { return other == v })
}

// setList keeps empty lists out of a map.
func setList[K comparable, V any](m map[K][]V, k K, list []V) {
	if len(list) == 0 {
		delete(m, k)
		return
	}
	m[k] = list
}

// The methods below read the view. They return copies.

// snapshot is a subject and the settings of its context at one moment.
type snapshot struct {
	subject
	context subject
}

// stamp changes with each record that concerns a subject (rule G2).
func (s *snapshot) stamp() [2]int64 { return [2]int64{s.changed, s.context.changed} }

// selected returns the versions that are not deleted, or all.
func (s *subject) selected(deleted bool) []*version {
	return slices.DeleteFunc(slices.Clone(s.versions), func(v *version) bool { return v.deleted && !deleted })
}

func (w *view) snapshot(name string) *snapshot {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return &snapshot{w.copyOf(name), w.copyOf(schema.Qualify(schema.ContextOf(name), ""))}
}

func (w *view) copyOf(name string) subject {
	s := w.subjects[name]
	if s == nil {
		return subject{name: name}
	}
	c := *s
	c.versions = slices.Clone(s.versions)
	return c
}

// list returns the subjects that keep accepts, in the order of their names.
func (w *view) list(keep func(name string) bool) []subject {
	w.mu.RLock()
	var all []subject
	for name := range w.subjects {
		if keep(name) {
			all = append(all, w.copyOf(name))
		}
	}
	w.mu.RUnlock()
	slices.SortFunc(all, func(a, b subject) int { return cmp.Compare(a.name, b.name) })
	return all
}

// at returns a version, or nil.
func (w *view) at(place slot) *version {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if s := w.subjects[place.subject]; s != nil {
		if i, found := search(s.versions, place.number); found {
			return s.versions[i]
		}
	}
	return nil
}

// usersOf returns the versions that have an id, in the order of the log.
func (w *view) usersOf(context string, id int32) []*version {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if c := w.contexts[context]; c != nil {
		return slices.Clone(c.users[id])
	}
	return nil
}

// idOf returns the id of a schema, if the context has it.
func (w *view) idOf(context string, h hash) (int32, bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if c := w.contexts[context]; c != nil {
		id, ok := c.ofHash[h]
		return id, ok && c.has(id, h)
	}
	return 0, false
}

func (w *view) importersOf(place slot) []*version {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return slices.Clone(w.importers[place])
}

// highest returns the highest id of each context.
func (w *view) highest() map[string]int32 {
	w.mu.RLock()
	defer w.mu.RUnlock()
	all := make(map[string]int32, len(w.contexts))
	for name, c := range w.contexts {
		all[name] = c.highest
	}
	return all
}

// tombstones returns the records that remove a key in all its spellings (rule G7).
func (w *view) tombstones(k key) []change {
	w.mu.RLock()
	defer w.mu.RUnlock()
	all := []change{{key: k.spelling()}}
	for _, other := range w.spellings[k] {
		all = append(all, change{key: []byte(other)})
	}
	return all
}

// summary describes the whole view.
type summary struct {
	owner      string
	accepted   acceptedLoss
	used       bool
	versions   int
	unreadable []string
}

func (w *view) summary() summary {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return summary{w.owner, w.accepted, w.used, w.versions, slices.Clip(w.unreadable)}
}

func (w *view) contextNames() []string { return slices.Sorted(maps.Keys(w.highest())) }
