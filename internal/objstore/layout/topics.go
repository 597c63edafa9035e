package layout

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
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

func (c *Cluster) topicObject(id string) string { return c.id + "/" + topicsDir + id }

// describe stores the description of the topic, unless the store has it and nothing has changed. The leaders of
// all partitions store the same description.
func (m *Manager) describe(ctx context.Context, g *managed) error {
	t := m.opt.RaftGroups.Topic(g.led)
	if t == nil {
		return nil
	}
	m.mu.Lock()
	described := g.described
	m.mu.Unlock()
	b, err := json.Marshal(t)
	if err != nil || bytes.Equal(b, described) {
		return err
	}
	if err := putUnlessEqual(ctx, m.opt.Cluster.b, m.opt.Cluster.topicObject(t.ID), b); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	g.described = b
	return nil
}

// putUnlessEqual stores an object that several leaders write with the same bytes. Some stores take only one write of a
// name in a second, so a leader writes only if no other has done it.
func putUnlessEqual(ctx context.Context, store bucket.Bucket, name string, b []byte) error {
	isThere := func() bool {
		got := make([]byte, len(b)+1)
		n, err := store.ReadAt(ctx, name, got, 0)
		return err == nil && bytes.Equal(got[:n], b)
	}
	if isThere() {
		return nil
	}
	if err := store.Put(ctx, name, b); err != nil && !isThere() {
		return err
	}
	return nil
}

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
	topics := map[string]*StoredTopic{}
	for _, g := range groups {
		m, err := c.Newest(ctx, g, nil)
		if errors.Is(err, ErrNoBackup) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if m.Kind != ident.KindPartition {
			continue
		}
		t := topics[m.TopicID]
		if t == nil {
			t = &StoredTopic{Topic: Topic{ID: m.TopicID, Name: m.Topic}}
			topics[m.TopicID] = t
		}
		t.Parts = append(t.Parts, m.Info)
		t.Partitions = max(t.Partitions, m.Partition+1)
	}
	var out []StoredTopic
	for _, t := range topics {
		if err := c.readDescription(ctx, t); err != nil {
			return nil, err
		}
		slices.SortFunc(t.Parts, func(a, b Info) int { return cmp.Compare(a.Partition, b.Partition) })
		out = append(out, *t)
	}
	slices.SortFunc(out, func(a, b StoredTopic) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return out, nil
}

// readDescription fills t from the description of the topic, if the store has one.
func (c *Cluster) readDescription(ctx context.Context, t *StoredTopic) error {
	b := make([]byte, maxTopicBytes)
	n, err := c.b.ReadAt(ctx, c.topicObject(t.ID), b, 0)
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

// fileReader reads a file of a backup from its begin to its end.
type fileReader struct {
	ctx  context.Context
	c    *Cluster
	m    *Manifest
	f    *File
	next int    // chunk
	buf  []byte // of a chunk
	rest []byte
}

// Read implements io.Reader.
func (r *fileReader) Read(p []byte) (int, error) {
	if len(r.rest) == 0 {
		if r.next == r.f.Chunks() {
			return 0, io.EOF
		}
		b, err := r.c.readChunk(r.ctx, r.m, r.f, r.next, r.buf)
		if err != nil {
			return 0, err
		}
		r.buf, r.rest = b, b
		r.next++
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Open returns the bytes of a file of a backup. Each chunk is checked by its hash.
func (c *Cluster) Open(ctx context.Context, m *Manifest, name string) (io.Reader, error) {
	f := m.file(name)
	if f == nil {
		return nil, fmt.Errorf("the backup of %s at index %d has no file %s", m.Name, m.Index, name)
	}
	return &fileReader{ctx: ctx, c: c, m: m, f: f}, nil
}
