package metadata

import (
	"errors"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

// maxObjectStoreID bounds the id of an object store, and maxClusterID that of another cluster.
const (
	maxObjectStoreID = 64
	maxClusterID     = 64
)

// Tiers describes the object store that has the remote segments. It is empty until the first topic is tiered.
type Tiers struct {
	// StoreID is the id of the object store. It never changes. A node with another store does not use it (rule S30).
	StoreID string `json:"store_id,omitempty"`
	// Ancestors has the folders of the clusters from which this one was restored or recovered, and those that it has
	// left, the newest first. It is empty when all remote segments have been copied from them.
	Ancestors []string `json:"ancestors,omitempty"`
}

// IsZero reports whether nothing is set.
func (t Tiers) IsZero() bool { return t.StoreID == "" && len(t.Ancestors) == 0 }

func (t Tiers) check() error {
	if t.IsZero() || len(t.StoreID) > maxObjectStoreID {
		return errors.New("the id of the object store is missing or too long")
	}
	if slices.ContainsFunc(t.Ancestors, func(id string) bool { return !isClusterID(id) }) {
		return errors.New("an ancestor has an invalid cluster id")
	}
	return nil
}

// isClusterID reports whether id can be the name of a cluster's folder in an object store.
func isClusterID(id string) bool { return len(id) <= maxClusterID && checkTopicName(id) == nil }

// Origin names the backups in the object store with which the partitions of a restored or cloned topic begin.
type Origin struct {
	// Cluster is the folder of the source, and Topic its id.
	Cluster string  `json:"cluster"`
	Topic   TopicID `json:"topic"`
	// At is the moment of the backups, in Unix milliseconds.
	At int64 `json:"at"`
	// Backups has one element for each partition that the topic had at its creation.
	Backups []OriginBackup `json:"snapshots"`
	// Load is set if the segments get files on the disks, because the source was not tiered.
	Load bool `json:"load,omitempty"`
}

// Loads returns Load. o may be nil.
func (o *Origin) Loads() bool { return o != nil && o.Load }

// OriginBackup names one backup of a group of the source. Index is 0 if the partition begins empty.
type OriginBackup struct {
	RaftGroup  ident.RaftGroupID `json:"group"`
	Index      ident.Index       `json:"index,omitempty"`
	LeaderTerm ident.Term        `json:"leader_term,omitempty"`
}

// Backup returns the backup with which a partition begins. It returns nil if the partition was added later, or if
// o is nil.
func (o *Origin) Backup(partition int32) *OriginBackup {
	if o == nil || partition < 0 || int(partition) >= len(o.Backups) {
		return nil
	}
	return &o.Backups[partition]
}

// check returns why a topic with so many partitions cannot have the origin. o may be nil.
func (o *Origin) check(partitions int) *Error {
	switch {
	case o == nil:
		return nil
	case !isClusterID(o.Cluster) || o.Topic.IsZero():
		return ErrBadCommand.with("the origin lacks a valid cluster id or topic id")
	case len(o.Backups) == 0 || len(o.Backups) > partitions:
		return ErrBadCommand.with("the origin has %d snapshots for %d partitions", len(o.Backups), partitions)
	}
	return nil
}

// needs returns the alternative permissions to read the source. The ACLs for a name do not cover a deleted topic, or a
// topic of another cluster (rule K4).
func (o *Origin) needs(i *Image) []access {
	if t := i.TopicByID(o.Topic); t != nil && o.Cluster == i.Folder() {
		return []access{{acl.Read, acl.Topic, t.Name}}
	}
	return []access{clusterAccess(acl.Alter)}
}

// Tiered reports whether the topic's settings ask for tiered storage.
func (t *Topic) Tiered() bool { return t.Configs[topicconfig.RemoteStorage] == "true" }

// UsesTiers reports whether the cluster has, or has had, a tiered topic.
func (i *Image) UsesTiers() bool {
	if !i.Tiers.IsZero() {
		return true
	}
	for t := range i.Topics() {
		if t.Origin != nil || topicconfig.HasTierSetting(t.Configs) {
			return true
		}
	}
	return false
}

// checkTiered returns why a topic cannot have its settings for tiers. defaults are the settings for the whole cluster.
func (t *Topic) checkTiered(defaults map[string]string) *Error {
	switch {
	case !t.Tiered() && (t.Origin == nil || t.Origin.Load):
		return nil
	case t.Internal:
		return ErrInvalidConfig.with("topic %s is internal, so it cannot be tiered", t.Name)
	case topicconfig.Effective(nil, defaults, t.Configs).Compact:
		return ErrInvalidConfig.with("topic %s: %v", t.Name, topicconfig.ErrTieredAndCompacted)
	}
	return nil
}

// checkTieredTopics returns why the tiered topics cannot have these settings for the whole cluster.
func (i *Image) checkTieredTopics(defaults map[string]string) *Error {
	for t := range i.Topics() {
		// A mirror may have got compaction from its source. That must not block all later changes.
		if err := t.checkTiered(defaults); err != nil && t.checkTiered(i.TopicDefaults()) == nil {
			return err
		}
	}
	return nil
}

// SetObjectStore gives the cluster the id of its object store. It is refused if the cluster has another one. No result.
type SetObjectStore struct {
	ID string `json:"id"`
}

// Kind implements Command.
func (*SetObjectStore) Kind() string { return "set_object_store" }

func (w *work) setObjectStore(c *SetObjectStore) *Error {
	switch have := w.img.Tiers.StoreID; {
	case c.ID == "" || len(c.ID) > maxObjectStoreID:
		return ErrBadCommand.with("the id of an object store has 1 to %d bytes, not %d", maxObjectStoreID, len(c.ID))
	case have != "" && have != c.ID:
		return ErrOtherObjectStore.with("the cluster uses the object store with the id %s, not %s", have, c.ID)
	}
	w.img.Tiers.StoreID = c.ID
	return nil
}

// ClearAncestors notes that all remote segments of a restored cluster are in its own folder. No result.
type ClearAncestors struct {
	// Folder is Fence.Folder at the time of the copying. After a move to another folder, the command has no effect.
	Folder string `json:"folder,omitempty"`
}

// Kind implements Command.
func (*ClearAncestors) Kind() string { return "clear_ancestors" }

func (w *work) clearAncestors(c *ClearAncestors) *Error {
	if c.Folder == w.img.Fence.Folder {
		w.img.Tiers.Ancestors = nil
	}
	return nil
}

// ClearOrigin notes that all segments of a restored or cloned topic are in the folders of its own groups. No result.
type ClearOrigin struct {
	Topic TopicID `json:"topic"`
}

// Kind implements Command.
func (*ClearOrigin) Kind() string { return "clear_origin" }

func (w *work) clearOrigin(c *ClearOrigin) *Error {
	t := w.img.TopicByID(c.Topic)
	if t == nil {
		return ErrUnknownTopicID.with("no topic has the id %s", c.Topic)
	}
	w.ownTopic(t).Origin = nil
	return nil
}
