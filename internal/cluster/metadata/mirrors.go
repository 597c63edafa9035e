package metadata

import (
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/cluster/topicconfig"
)

// Mirror is a named connection to another cluster, the source. It has no secrets: the login is in a file on each node.
type Mirror struct {
	Name string `json:"name"`
	// From has addresses of the source's brokers, and Cluster is the source's cluster id.
	From    []string `json:"from"`
	Cluster string   `json:"cluster"`
	// Login: each node has a client file for the source.
	Login bool `json:"login,omitempty"`
	// Resolve has the hosts to which nodes connect, by the host names of the source's brokers.
	Resolve map[string]string `json:"resolve,omitempty"`
	// Topics, Exclude and Groups are patterns of names, in which '*' stands for any characters.
	Topics  []string `json:"topics,omitempty"`
	Exclude []string `json:"exclude,omitempty"`
	Groups  []string `json:"groups,omitempty"`
	// MaxRate limits the bytes a second of first copies, on all nodes together; 0: no limit.
	MaxRate int64 `json:"max_rate,omitempty"`
	// GroupWaitMs is how long a consumer group waits for its members in the source.
	GroupWaitMs int64 `json:"group_wait_ms,omitempty"`
	// Forward: leaders send the writes of clients to the source.
	Forward bool `json:"forward,omitempty"`
	// ChangedAt is the metadata index of the last change.
	ChangedAt ident.Index `json:"changed_at,omitempty"`
}

// Selects reports whether the patterns name a topic of the source.
func (m *Mirror) Selects(topic string) bool {
	return !strings.HasPrefix(topic, "__") && matchesAny(m.Topics, topic) && !matchesAny(m.Exclude, topic)
}

// SelectsGroup reports whether the patterns name a consumer group of the source.
func (m *Mirror) SelectsGroup(group string) bool { return matchesAny(m.Groups, group) }

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return matches(p, name) })
}

func matches(pattern, name string) bool {
	part, pattern, more := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, part)
	if !more {
		return ok && name == ""
	}
	for ok {
		if part, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return false
}

// SourceSetting is the read-only setting with which clients see the Via of a topic that is still copied.
const SourceSetting = "mirror.source"

// MirrorState is the wanted state of a mirror's topic. The log of each partition has the real one.
type MirrorState string

// The states of a mirror's topic.
const (
	Following   MirrorState = "following"   // the leaders copy
	Paused      MirrorState = "paused"      // they do not
	Promoting   MirrorState = "promoting"   // they copy, and writes wait. The topic may return to Following
	CuttingOver MirrorState = "switching"   // each leader copies the rest and ends its mirror. It cannot be cancelled
	Promoted    MirrorState = "promoted"    // all have done that
	FailedOver  MirrorState = "failed over" // each leader ends its mirror without the source
)

// Mirroring describes a topic that a mirror has created.
type Mirroring struct {
	Mirror string `json:"mirror"`
	// SourceID is the id of the source's topic; zero if the source has no topic ids.
	SourceID TopicID `json:"source_id,omitzero"`
	// Via has the ids of the clusters through which the records come, the source last.
	Via   []string    `json:"via"`
	State MirrorState `json:"state"`
	// Stopped is set if the copy cannot go on without an operator.
	Stopped Stop `json:"stopped,omitzero"`
	// Complete: all partitions have been caught up. CaughtUpAt is a date at which they were, or that of the creation,
	// ms.
	Complete   bool  `json:"complete,omitempty"`
	CaughtUpAt int64 `json:"in_step_at"`
	// Promotion has the wishes of the last 'mirror promote'.
	Promotion Promotion `json:"promotion,omitzero"`
	// Ends has, for each partition, the offset after the source's records. It is empty until all have cut over.
	Ends []int64      `json:"ends,omitempty"`
	Back RollbackCopy `json:"way_back,omitzero"`
	// ChangedAt is the metadata index of the last change.
	ChangedAt ident.Index `json:"changed_at,omitempty"`
}

// Stop is the reason why a copy has stopped: a word for programs and a text for people.
type Stop struct {
	Reason string `json:"reason"`
	Text   string `json:"text"`
}

// Promotion describes how a topic shall cut over.
type Promotion struct {
	// Until is the date at which a topic that still is Promoting returns to Following, ms. Failure is the reason then.
	Until   int64  `json:"until"`
	Failure string `json:"failure,omitempty"`
	// AbortOpen: open transactions of the source do not delay the cutover.
	AbortOpen bool `json:"abort_open,omitempty"`
	// CloseSource: the source's topic shall refuse writes after the cutover. It is cleared when it does.
	CloseSource bool `json:"close_source,omitempty"`
	// KeepMs is the duration of the rollback that shall begin with the cutover.
	KeepMs int64 `json:"keep_ms,omitempty"`
}

// Live reports whether the source still owns the topic, or some of its partitions. c may be nil.
func (c *Mirroring) Live() bool { return c != nil && c.State != Promoted && c.State != FailedOver }

// afterRescue returns the Mirroring for a restored cluster, which may be a drill beside the running one. It has no
// promotion that still waits, and no wish to close the source. Its rollback has ended, because the source may have
// records that it lacks. c may be nil.
func (c *Mirroring) afterRescue() *Mirroring {
	if c == nil {
		return nil
	}
	after := *c
	if c.CopiesBack() {
		after.Back = RollbackCopy{Step: Ended, Failure: "the cluster was restored"}
	}
	if c.Promotion.CloseSource {
		after.Promotion.CloseSource = false
		after.Promotion.Failure = "the cluster was restored before the source was closed"
	}
	if c.State == Promoting {
		after.State, after.Promotion = Following, Promotion{Failure: "the cluster was restored"}
	}
	return &after
}

// Revision returns the metadata index of the topic's creation, or of the last change of its Mirroring.
func (t *Topic) Revision() ident.Index {
	if t.Mirroring == nil {
		return t.CreatedAt
	}
	return t.Mirroring.ChangedAt
}

// Mirror returns the mirror of that name, or nil.
func (i *Image) Mirror(name string) *Mirror { return i.tree.mirrors.Value(name) }

// Mirrors returns all mirrors by name.
func (i *Image) Mirrors() []*Mirror { return ordered.Values(&i.tree.mirrors) }

// MirroredTopics returns the topics of a mirror by name.
func (i *Image) MirroredTopics(mirror string) []*Topic {
	var all []*Topic
	for t := range i.Topics() {
		if t.Mirroring != nil && t.Mirroring.Mirror == mirror {
			all = append(all, t)
		}
	}
	return all
}

// CheckMirrorName returns an error unless a mirror may have the name. It is also the name of a file.
func CheckMirrorName(name string) error { return asError(checkMirrorName(name)) }

func checkMirrorName(name string) *Error {
	if len(name) > 64 || checkTopicName(name) != nil {
		return ErrInvalidName.with("the name of a mirror has 1 to 64 letters, digits, '.', '_' and '-', not %q", name)
	}
	return nil
}

// PutMirror creates or replaces a mirror. Its ChangedAt must be that of the stored one, 0 for a new one. No result.
type PutMirror struct {
	Mirror Mirror `json:"mirror"`
}

// Kind implements Command.
func (*PutMirror) Kind() string { return "put_mirror" }

func (w *work) putMirror(c *PutMirror) *Error {
	m, old := c.Mirror, w.img.Mirror(c.Mirror.Name)
	if err := checkMirrorName(m.Name); err != nil {
		return err
	}
	switch {
	case old != nil && m.ChangedAt == 0:
		return ErrMirrorExists.with("mirror %s already exists", m.Name)
	case old == nil && m.ChangedAt != 0:
		return ErrUnknownMirror.with("mirror %s does not exist", m.Name)
	case old != nil && old.ChangedAt != m.ChangedAt:
		return ErrStaleGeneration.with("mirror %s has changed meanwhile", m.Name)
	}
	w.setMirror(m)
	return nil
}

func (w *work) setMirror(m Mirror) {
	m.ChangedAt = w.img.Index
	w.img.tree.mirrors.Set(m.Name, &m)
}

// WithMirror returns the Image that a new mirror and its topics would give, and the result for each topic.
func (i *Image) WithMirror(m Mirror, topics []NewTopic, limit Limit) (*Image, []CreatedTopic, error) {
	w := newWork(i)
	w.img.Index++
	if _, err := w.apply(&PutMirror{Mirror: m}); err != nil {
		return nil, nil, err
	}
	a := w.img.Admit(&CreateTopics{Topics: topics}, limit, nil)
	var created any
	if admitted, ok := a.Command.(*CreateTopics); ok {
		created = w.createTopics(admitted)
	}
	return w.done(), a.Complete(created).(*CreateTopicsResult).Topics, nil
}

// DeleteMirror deletes a mirror. Its topics become ordinary ones. No result.
type DeleteMirror struct {
	Name string `json:"name"`
}

// Kind implements Command.
func (*DeleteMirror) Kind() string { return "delete_mirror" }

func (w *work) deleteMirror(c *DeleteMirror) *Error {
	if _, ok := w.img.tree.mirrors.Delete(c.Name); !ok {
		return ErrUnknownMirror.with("mirror %s does not exist", c.Name)
	}
	for _, t := range w.img.MirroredTopics(c.Name) {
		w.ownTopic(t).Mirroring = nil
	}
	return nil
}

// MirrorTopics changes topics of mirrors: all of them, or none. No result.
type MirrorTopics struct {
	Topics []MirroringChange `json:"topics"`
}

// Kind implements Command.
func (*MirrorTopics) Kind() string { return "mirror_topics" }

// MirroringChange has the next Mirroring and the next settings of a topic. The ChangedAt of Mirroring must be that of
// the stored one. So the proposer decides which changes are possible.
type MirroringChange struct {
	Name      string    `json:"name"`
	Mirroring Mirroring `json:"copy"`
	// Configs replace the settings of the topic, except its OwnSettings. nil: they stay.
	Configs map[string]string `json:"configs,omitzero"`
}

func (w *work) mirrorTopics(c *MirrorTopics) *Error {
	for i := range c.Topics {
		ch := &c.Topics[i]
		t := w.img.Topic(ch.Name)
		if t == nil || t.Mirroring == nil || t.Mirroring.ChangedAt != ch.Mirroring.ChangedAt ||
			t.Mirroring.Mirror != ch.Mirroring.Mirror {
			return ErrStaleGeneration.with("topic %s has changed meanwhile", ch.Name)
		}
		if err := w.img.checkTopicConfigs(ch.Configs); err != nil {
			return err
		}
	}
	for _, ch := range c.Topics {
		t := w.ownTopic(w.img.Topic(ch.Name))
		ch.Mirroring.ChangedAt = w.img.Index
		t.Mirroring = &ch.Mirroring
		if ch.Configs != nil {
			t.Configs = withOwn(ch.Configs, t.Configs, OwnSettings)
		}
	}
	return nil
}

// OwnSettings are the settings that a mirror's topic does not take from its source. They describe the nodes, the disks,
// the object store, the schema registry and the share groups of this cluster.
var OwnSettings = slices.Concat(topicconfig.Throttles, topicconfig.TierSettings, topicconfig.ValidationSettings,
	[]string{topicconfig.DeadLetters, topicconfig.LeaderRacks})

// withOwn returns the settings, but those with the given names are taken from other ones.
func withOwn(settings, of map[string]string, names []string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, settings)
	for _, name := range names {
		delete(all, name)
		if value, ok := of[name]; ok {
			all[name] = value
		}
	}
	return all
}

// SameSettings reports whether the topic has these settings. OwnSettings do not count.
func (t *Topic) SameSettings(settings map[string]string) bool {
	return maps.Equal(withOwn(settings, t.Configs, OwnSettings), t.Configs)
}

// Mirrored returns the error for a change that only the source of the topic may get, or nil if it is no mirror.
func (t *Topic) Mirrored() error { return asError(t.mirrored()) }

func (t *Topic) mirrored() *Error {
	if !t.Mirroring.Live() {
		return nil
	}
	if t.Hold != nil {
		return ErrMirrored.with("%s is a mirror of %s; write there. It was restored, so no write is forwarded before "+
			"'chronik cluster resume-retention'", t.Name, t.Mirroring.Mirror)
	}
	return ErrMirrored.with("%s is a mirror of %s; write there", t.Name, t.Mirroring.Mirror)
}

// checkMirroring returns why a mirror cannot create a topic. old is the topic that the new one replaces, or nil.
func (w *work) checkMirroring(n *NewTopic) (old *Topic, err *Error) {
	if n.Mirroring == nil {
		return nil, nil
	}
	if w.img.Mirror(n.Mirroring.Mirror) == nil {
		return nil, ErrUnknownMirror.with("mirror %s does not exist", n.Mirroring.Mirror)
	}
	if n.Replaces == 0 {
		return nil, nil
	}
	if old = w.img.Topic(n.Name); old == nil || old.Revision() != n.Replaces {
		return nil, ErrStaleGeneration.with("topic %s has changed meanwhile", n.Name)
	}
	return old, nil
}

// exclude keeps the mirror of a deleted topic from copying it again.
func (w *work) exclude(t *Topic) {
	if t.Mirroring != nil {
		m := *w.img.Mirror(t.Mirroring.Mirror)
		m.Exclude = append(slices.Clip(m.Exclude), t.Name)
		w.setMirror(m)
	}
}
