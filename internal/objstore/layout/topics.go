package layout

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// Topic describes a topic whose partitions have backups, so that it can be made again after it was deleted.
type Topic struct {
	ID         string `json:"id"`
	Name       string `json:"name"`
	Partitions int32  `json:"partitions"`
	// Configs has the settings of the topic, without defaults.
	Configs map[string]string `json:"configs,omitempty"`
}

// maxTopicBytes limits the description of a topic.
const maxTopicBytes = 1 << 20

// usualTopicBytes is the size of the first read of a description. The limit for each of thousands would cost seconds.
const usualTopicBytes = 8 << 10

func (c *Cluster) topicObject(id string) string { return c.id + "/" + TopicsDir + id }

// PutDescription stores the description of a topic. The leaders of all partitions call it. Some stores take only one
// write of a name in a second, so a leader writes only if no other has done it.
func (c *Cluster) PutDescription(ctx context.Context, t *Topic) error {
	b, err := json.Marshal(t)
	if err != nil {
		return err
	}
	name := c.topicObject(t.ID)
	isThere := func() bool {
		got := make([]byte, len(b)+1)
		n, err := c.b.ReadAt(ctx, name, got, 0)
		return err == nil && bytes.Equal(got[:n], b)
	}
	if isThere() {
		return nil
	}
	if err := c.b.Put(ctx, name, b); err != nil && !isThere() {
		return err
	}
	return nil
}

// topicReaders is the number of requests that Topics has in flight. The store also has all deleted topics, so there may
// be thousands.
const topicReaders = 16

// StoredTopic is a topic whose partitions have backups.
type StoredTopic struct {
	Topic
	// Described is false if the store has no description of the topic. Then the settings are unknown.
	Described bool
	// Parts has the newest readable backup of each partition, by partition. Partitions without backup are missing.
	Parts []Info
}

// Topics lists the topics that have backups, by name. It reads one manifest of each group.
func (c *Cluster) Topics(ctx context.Context) ([]StoredTopic, error) {
	groups, err := c.RaftGroups(ctx)
	if err != nil {
		return nil, err
	}
	newest := make([]Info, len(groups))
	err = task.Each(len(groups), topicReaders, func(i int) error {
		var err error
		newest[i], err = c.NewestInfo(ctx, groups[i])
		if errors.Is(err, ErrNoBackup) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	topics := map[string]*StoredTopic{}
	for _, m := range newest {
		if m.Kind != ident.KindPartition { // or it has no backup
			continue
		}
		t := topics[m.TopicID]
		if t == nil {
			t = &StoredTopic{Topic: Topic{ID: m.TopicID, Name: m.Topic}}
			topics[m.TopicID] = t
		}
		t.Parts = append(t.Parts, m)
		t.Partitions = max(t.Partitions, m.Partition+1)
	}

	var out []StoredTopic
	for _, t := range topics {
		slices.SortFunc(t.Parts, func(a, b Info) int { return cmp.Compare(a.Partition, b.Partition) })
		out = append(out, *t)
	}
	err = task.Each(len(out), topicReaders, func(i int) error { return c.readDescription(ctx, &out[i]) })
	if err != nil {
		return nil, err
	}
	slices.SortFunc(out, func(a, b StoredTopic) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return out, nil
}

// readDescription fills t from the description of the topic, if the store has one.
func (c *Cluster) readDescription(ctx context.Context, t *StoredTopic) error {
	b := make([]byte, usualTopicBytes)
	n, err := c.b.ReadAt(ctx, c.topicObject(t.ID), b, 0)
	if err == nil && n == len(b) {
		b = make([]byte, maxTopicBytes)
		n, err = c.b.ReadAt(ctx, c.topicObject(t.ID), b, 0)
	}
	if isUnreadable(err) {
		return nil
	}
	if err != nil {
		return err
	}
	var d Topic
	if err := json.Unmarshal(b[:n], &d); err != nil || d.ID != t.ID {
		return c.corrupt(c.topicObject(t.ID), "it is not the description of topic %s: %v", t.ID, err)
	}
	t.Configs, t.Partitions, t.Described = d.Configs, max(t.Partitions, d.Partitions), true
	return nil
}

// Description returns the description of the topic with this id; nil if the store has none.
func (c *Cluster) Description(ctx context.Context, id string) (*Topic, error) {
	t := StoredTopic{Topic: Topic{ID: id}}
	if err := c.readDescription(ctx, &t); err != nil || !t.Described {
		return nil, err
	}
	return &t.Topic, nil
}

// Newest returns the date of the topic's newest backup.
func (t *StoredTopic) Newest() (newest time.Time) {
	for _, p := range t.Parts {
		if p.CreatedAt.After(newest) {
			newest = p.CreatedAt
		}
	}
	return newest
}

// Records returns the number of offsets in the topic's newest backups.
func (t *StoredTopic) Records() (n int64) {
	for _, p := range t.Parts {
		n += max(0, p.NextOffset-max(0, p.LogStartOffset))
	}
	return n
}

// generations splits a topic whose id was used more than once, oldest first. A mirror gives each copy the id of its
// source, also one that replaces an earlier copy. The groups of a topic have rising ids.
func (t StoredTopic) generations() (all []StoredTopic) {
	parts := slices.SortedFunc(slices.Values(t.Parts), func(a, b Info) int {
		return cmp.Compare(a.RaftGroup, b.RaftGroup)
	})
	t.Parts = nil
	for _, p := range parts {
		if n := len(t.Parts); n > 0 && p.Partition <= t.Parts[n-1].Partition {
			all, t.Parts = append(all, t), nil
		}
		t.Parts = append(t.Parts, p)
	}
	return append(all, t)
}

// ChooseTopic returns the topic with this name or id. If several topics had the name, it returns the only deleted one,
// or the only deleted one with records.
func ChooseTopic(topics []StoredTopic, name string, live func(id string) bool) (StoredTopic, error) {
	var found, deleted []StoredTopic
	for _, t := range topics {
		if t.Name != name && t.ID != name {
			continue
		}
		all := t.generations()
		if live(t.ID) {
			found, all = append(found, all[len(all)-1]), all[:len(all)-1]
		}
		if len(all) > 0 {
			deleted = append(deleted, all[len(all)-1])
		}
	}
	filled := slices.DeleteFunc(slices.Clone(deleted), func(t StoredTopic) bool { return t.Records() == 0 })
	if len(filled) > 0 {
		found = filled
	} else if len(deleted) > 0 {
		found = deleted
	}
	switch len(found) {
	case 0:
		return StoredTopic{}, hint.With(fmt.Errorf("the object store has no topic %s", name),
			"'chronik backup list' shows those that it has; --cluster chooses the backups of an earlier cluster")
	case 1:
		return found[0], nil
	}
	var ids []string
	for _, t := range found {
		ids = append(ids, fmt.Sprintf("%s (until %s, partitions: %d, records: %d)", t.ID,
			t.Newest().UTC().Format(time.RFC3339), t.Partitions, t.Records()))
	}
	return StoredTopic{}, hint.With(fmt.Errorf("the object store has %d deleted topics %s: %s", len(found), name,
		strings.Join(ids, ", ")), "--at chooses the topic that had this name at a time; or give the id in place of "+
		"the name: chronik backup restore -- ID")
}
