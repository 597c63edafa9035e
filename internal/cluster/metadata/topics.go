package metadata

import (
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

const (
	// maxTopicName and topicCharacters are Kafka's limits.
	maxTopicName    = 249
	topicCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"
	// MaxPartitions bounds the partitions of a topic.
	MaxPartitions = 100_000
)

// CheckTopicName returns an error that matches ErrInvalidTopic unless a topic may have the name.
func CheckTopicName(name string) error { return asError(checkTopicName(name)) }

func checkTopicName(name string) *Error {
	switch {
	case name == "":
		return ErrInvalidTopic.with("the name is empty")
	case name == "." || name == "..":
		return ErrInvalidTopic.with("the name cannot be %q", name)
	case len(name) > maxTopicName:
		return ErrInvalidTopic.with("the name has %d characters, at most %d are allowed", len(name), maxTopicName)
	}
	for _, r := range name {
		if !strings.ContainsRune(topicCharacters, r) {
			return ErrInvalidTopic.with("the name %q has the character %q; letters, digits, '.', '_' and '-' are "+
				"allowed", name, r)
		}
	}
	return nil
}

// normalize maps names that are equal in Kafka's metrics to one string.
func normalize(name string) string { return strings.ReplaceAll(name, ".", "_") }

// CreateTopics creates topics independently: one may fail and the next succeed.
// Result: *CreateTopicsResult.
type CreateTopics struct {
	Topics []NewTopic `json:"topics"`
	// Avoid are nodes that are down for the proposer. They are used only if there are too few others.
	Avoid []ident.NodeID `json:"avoid,omitempty"`
}

// Kind implements Command.
func (*CreateTopics) Kind() string { return "create_topics" }

// NewTopic is a topic to be created.
type NewTopic struct {
	Name string `json:"name"`
	// ID is random, made by the proposer.
	ID                TopicID `json:"id"`
	Partitions        int32   `json:"partitions"`
	ReplicationFactor int16   `json:"replication_factor"`
	// ClampReplication: ReplicationFactor is a default; use fewer until there are enough brokers.
	ClampReplication bool `json:"clamp_replication,omitempty"`
	// Assignments, if given, are the nodes of each partition in order, preferred
	// leader first; Partitions and ReplicationFactor are then ignored.
	Assignments [][]ident.NodeID  `json:"assignments,omitempty"`
	Configs     map[string]string `json:"configs,omitempty"`
	Internal    bool              `json:"internal,omitempty"`
	// Mirroring and FirstTerm are set if a mirror creates the topic. It may take the place of the topic of the same
	// name, if Replaces is the Revision of that one.
	Mirroring *Mirroring  `json:"copy,omitempty"`
	FirstTerm ident.Term  `json:"first_term,omitempty"`
	Replaces  ident.Index `json:"replaces,omitempty"`
	// Origin and FirstTerm are set if the topic is restored or cloned. No Kafka request can set them (rule K4).
	Origin *Origin `json:"origin,omitempty"`
	// RestoredAt is the date of a restore that gives the topic a Hold, in Unix milliseconds. Such a topic has an
	// Origin. It may take the place of the topic of the same name, if Replaces is the Closed of that one.
	RestoredAt int64 `json:"restored_at,omitempty"`
}

// CreateTopicsResult answers CreateTopics, in the command's order.
type CreateTopicsResult struct {
	Topics []CreatedTopic `json:"topics"`
}

// CreatedTopic is the outcome for one topic of CreateTopics.
type CreatedTopic struct {
	Name              string  `json:"name"`
	ID                TopicID `json:"id,omitzero"`
	Partitions        int32   `json:"partitions"`
	ReplicationFactor int16   `json:"replication_factor"`
	Err               *Error  `json:"err,omitempty"`
}

func (c *CreateTopics) needs(i *Image) [][]access {
	var all [][]access
	for _, t := range c.Topics {
		all = append(all, []access{{acl.Create, acl.Topic, t.Name}, clusterAccess(acl.Create)})
		if t.Origin != nil {
			all = append(all, t.Origin.needs(i))
		}
		if t.RestoredAt != 0 && t.Replaces != 0 {
			all = append(all, []access{{acl.Delete, acl.Topic, t.Name}, clusterAccess(acl.Delete)})
		}
	}
	return all
}

func (w *work) createTopics(c *CreateTopics) *CreateTopicsResult {
	res := &CreateTopicsResult{}
	pl := &lazyPlacer{img: w.img, avoid: c.Avoid}
	var restored map[string]RestoreInfo
	if slices.ContainsFunc(c.Topics, func(n NewTopic) bool { return n.Mirroring != nil }) {
		restored = w.img.heldMirrors()
	}
	for i := range c.Topics {
		n := &c.Topics[i]
		out := CreatedTopic{Name: n.Name}
		if t, err := w.createTopic(n, pl); err != nil {
			out.Err = err
		} else {
			t.inheritHold(restored)
			out.ID = t.ID
			out.Partitions = int32(len(t.Partitions)) // at most MaxPartitions
			out.ReplicationFactor = int16(len(t.Partitions[0].ReplicaNodes()))
		}
		res.Topics = append(res.Topics, out)
	}
	return res
}

// lazyPlacer makes the placer of a command when it is first needed. So it counts the partitions created until then.
type lazyPlacer struct {
	img   *Image
	avoid []ident.NodeID
	p     *placer
	// witnesses counts those of each node, from the first one that is chosen.
	witnesses map[ident.NodeID]int
}

func (l *lazyPlacer) get() *placer {
	if l.p == nil {
		l.p = newPlacer(l.img, l.avoid)
	}
	return l.p
}

func (w *work) createTopic(n *NewTopic, pl *lazyPlacer) (*Topic, *Error) {
	old, err := w.checkReplaced(n)
	if err == nil {
		err = w.checkNewTopic(n, old)
	}
	if err != nil {
		return nil, err
	}
	t := &Topic{
		ID: n.ID, Name: n.Name, Internal: n.Internal, Configs: maps.Clone(n.Configs), Origin: n.Origin,
		CreatedAt: w.img.Index,
	}
	if o := n.Origin; o != nil && n.RestoredAt != 0 {
		t.Hold = &Hold{RestoreInfo{From: o.Cluster, At: n.RestoredAt, BackupAt: o.At}, t.Configs, true}
	}
	if err := t.checkTiered(w.img.TopicDefaults()); err != nil {
		return nil, err
	}
	var all [][]*placeNode
	if len(n.Assignments) > 0 {
		all, err = checkAssignments(w.img, n.Assignments, 0)
	} else {
		all, err = pl.get().placeAll(int(n.Partitions), int(n.ReplicationFactor), n.ClampReplication)
	}
	if err != nil {
		return nil, err
	}
	t.Partitions = make([]*Partition, 0, len(all))
	if n.Mirroring != nil {
		c := *n.Mirroring
		c.ChangedAt, t.Mirroring = w.img.Index, &c
	}
	if old != nil {
		if topicconfig.HasTierSetting(old.Configs) {
			t.Configs = withOwn(t.Configs, old.Configs, topicconfig.TierSettings)
		}
		w.deleteTopic(old)
	}
	w.putTopic(t)
	w.img.tree.normalized.Set(normalize(n.Name), n.Name)
	var wanted int16
	if n.ClampReplication {
		wanted = w.lacking(int(n.ReplicationFactor), all[0])
	}
	for i, nodes := range pl.addWitnesses(all) {
		w.newGroup(t.newPartition(int32(i), n.FirstTerm, wanted), nodes) // at most MaxPartitions
	}

	w.inheritErasures(t, t.ID) // a mirror's topic may have been here before, and a clone may have imported some
	switch {
	case n.Origin != nil && w.img.ClusterVersion.Version.Supports(feature.Erasure):
		t.Source = n.Origin.Topic
		w.inheritErasures(t, t.Source)
	case old != nil && old.Mirroring != nil && t.Mirroring != nil && old.Mirroring.SourceID == t.Mirroring.SourceID:
		w.inheritErasures(t, old.ID) // the mirror copies the same log again
	}
	return t, nil
}

// newPartition returns a partition that newGroup has yet to complete.
func (t *Topic) newPartition(partition int32, first ident.Term, wanted int16) Partition {
	return Partition{
		Kind: ident.KindPartition, Topic: t.Name, TopicID: t.ID, Partition: partition, FirstTerm: first,
		WantedReplicas: wanted,
	}
}

// checkNewTopic returns why a topic cannot be created. old is the topic that it replaces, or nil.
func (w *work) checkNewTopic(n *NewTopic, old *Topic) *Error {
	if err := checkTopicName(n.Name); err != nil {
		return err
	}
	if w.img.Topic(n.Name) != old || n.Name == OffsetsTopic || n.Name == MetaTopic {
		return ErrTopicExists.with("topic %s already exists", n.Name)
	}
	if other := w.img.tree.normalized.Value(normalize(n.Name)); other != "" && old == nil {
		return ErrInvalidTopic.with("the name %s collides with that of an existing topic: '.' and '_' count as equal",
			n.Name)
	}
	if same := w.img.TopicByID(n.ID); n.ID.IsZero() || (same != nil && same != old) {
		return ErrBadCommand.with("topic %s: the id %s is not fresh", n.Name, n.ID)
	}
	count := int(n.Partitions)
	if len(n.Assignments) > 0 {
		count = len(n.Assignments)
	}
	if count < 1 || count > MaxPartitions {
		return ErrInvalidPartitions.with("topic %s: %d partitions; 1 to %d are possible", n.Name, count, MaxPartitions)
	}
	if err := n.Origin.check(count); err != nil {
		return err
	}
	return w.img.checkTopicConfigs(n.Configs)
}

// CreatePartitions adds partitions to topics. Result: *CreatePartitionsResult.
type CreatePartitions struct {
	Topics []MorePartitions `json:"topics"`
	Avoid  []ident.NodeID   `json:"avoid,omitempty"`
}

// Kind implements Command.
func (*CreatePartitions) Kind() string { return "create_partitions" }

// MorePartitions raises a topic's partition count.
type MorePartitions struct {
	Name string `json:"name"`
	// Count is the new total.
	Count int32 `json:"count"`
	// Assignments, if given, are the nodes of the added partitions.
	Assignments [][]ident.NodeID `json:"assignments,omitempty"`
	// FirstTerm is set if a mirror adds the partitions. Revision must be that of the topic then.
	FirstTerm ident.Term  `json:"first_term,omitempty"`
	Revision  ident.Index `json:"revision,omitempty"`
}

// CreatePartitionsResult answers CreatePartitions, in the command's order.
type CreatePartitionsResult struct {
	Topics []TopicOutcome `json:"topics"`
}

// TopicOutcome is the outcome for one topic.
type TopicOutcome struct {
	Name string  `json:"name"`
	ID   TopicID `json:"id,omitzero"`
	Err  *Error  `json:"err,omitempty"`
}

func (c *CreatePartitions) needs(*Image) [][]access {
	var all [][]access
	for _, t := range c.Topics {
		all = append(all, []access{{acl.Alter, acl.Topic, t.Name}})
	}
	return all
}

func (w *work) createPartitions(c *CreatePartitions) *CreatePartitionsResult {
	res := &CreatePartitionsResult{}
	pl := &lazyPlacer{img: w.img, avoid: c.Avoid}
	for i := range c.Topics {
		m := &c.Topics[i]
		out := TopicOutcome{Name: m.Name}
		if out.Err = w.morePartitions(m, pl); out.Err == nil {
			out.ID = w.img.Topic(m.Name).ID
		}
		res.Topics = append(res.Topics, out)
	}
	return res
}

func (w *work) morePartitions(m *MorePartitions, pl *lazyPlacer) *Error {
	t := w.img.Topic(m.Name)
	if t == nil {
		return ErrUnknownTopic.with("topic %s does not exist", m.Name)
	}
	have := int32(len(t.Partitions)) // at most MaxPartitions
	switch {
	case t.Closed != 0: // a new partition would be open (rule K9)
		return t.beingReplaced()
	case m.FirstTerm == 0 && t.Mirroring.Live():
		return t.mirrored()
	case t.Mirroring.CopiesBack() || t.Mirroring.RefusesWrites():
		return ErrMirrored.with("%s has a rollback copy to the source of the mirror %s, which lacks new partitions",
			m.Name, t.Mirroring.Mirror)
	case m.FirstTerm != 0 && m.Revision != t.Revision():
		return ErrStaleGeneration.with("topic %s has changed meanwhile", m.Name)
	case m.Count <= have:
		return ErrInvalidPartitions.with("topic %s has %d partitions already; they can only become more", m.Name, have)
	case m.Count > MaxPartitions:
		return ErrInvalidPartitions.with("topic %s: %d partitions, at most %d are possible", m.Name, m.Count,
			MaxPartitions)
	}
	replication := len(t.Partitions[0].TargetNodes())
	var all [][]*placeNode
	var err *Error
	if len(m.Assignments) > 0 {
		if int32(len(m.Assignments)) != m.Count-have {
			return ErrInvalidAssignment.with("topic %s: %d assignments for %d new partitions", m.Name,
				len(m.Assignments), m.Count-have)
		}
		all, err = checkAssignments(w.img, m.Assignments, replication)
	} else {
		all, err = pl.get().placeAll(int(m.Count-have), replication, true)
	}
	if err != nil {
		return err
	}
	wanted := w.lacking(t.Partitions[0].ReplicationFactor(), all[0])
	for i, nodes := range pl.addWitnesses(all) {
		w.newGroup(t.newPartition(have+int32(i), m.FirstTerm, wanted), nodes)
	}
	return nil
}

// DeleteTopics deletes topics by name or, where the name is empty, by id.
// Result: *DeleteTopicsResult.
type DeleteTopics struct {
	Topics []TopicRef `json:"topics"`
}

// Kind implements Command.
func (*DeleteTopics) Kind() string { return "delete_topics" }

// TopicRef names a topic.
type TopicRef struct {
	Name string  `json:"name,omitempty"`
	ID   TopicID `json:"id,omitzero"`
}

// DeleteTopicsResult answers DeleteTopics, in the command's order.
type DeleteTopicsResult struct {
	Topics []TopicOutcome `json:"topics"`
}

func (c *DeleteTopics) needs(i *Image) [][]access {
	var all [][]access
	for _, ref := range c.Topics {
		name := ref.Name
		if t := i.TopicByID(ref.ID); name == "" && t != nil {
			name = t.Name
		}
		all = append(all, []access{{acl.Delete, acl.Topic, name}, clusterAccess(acl.Delete)})
	}
	return all
}

func (w *work) deleteTopics(c *DeleteTopics) *DeleteTopicsResult {
	res := &DeleteTopicsResult{}
	for _, ref := range c.Topics {
		out := TopicOutcome{Name: ref.Name, ID: ref.ID}
		t := w.img.Topic(ref.Name)
		if ref.Name == "" {
			t = w.img.TopicByID(ref.ID)
		}
		switch {
		case t != nil && t.Mirroring.Live():
			out.Name, out.ID = t.Name, t.ID
			out.Err = ErrMirrored.with("%s is a mirror of %s; 'chronik mirror failover' ends the mirroring", t.Name,
				t.Mirroring.Mirror)
		case t != nil:
			out.Name, out.ID = t.Name, t.ID
			w.exclude(t)
			w.deleteTopic(t)
		case ref.Name == "":
			out.Err = ErrUnknownTopicID.with("no topic has the id %s", ref.ID)
		default:
			out.Err = ErrUnknownTopic.with("topic %s does not exist", ref.Name)
		}
		res.Topics = append(res.Topics, out)
	}
	return res
}

func (w *work) deleteTopic(t *Topic) {
	for _, p := range t.Partitions {
		w.dropPartition(p)
	}
	w.img.tree.topics.Delete(t.Name)
	w.img.tree.topicIDs.Delete(string(t.ID[:]))
	w.img.tree.normalized.Delete(normalize(t.Name))
}
