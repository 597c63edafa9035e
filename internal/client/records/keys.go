package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/storage/record"
)

// A tombstone deletes its key only in its own partition. No hash tells where a key is: clients use different ones, a
// producer can name the partition, and added partitions change the result. A tombstone in every partition would do for
// the broker. But a consumer reads partitions in any order, so such a tombstone could delete a later value from its
// table. Therefore the partitions are read, and a tombstone goes to those that have its key.

const (
	// maxIndexedKeys limits an index of all keys, which then takes about 300 MB.
	maxIndexedKeys = 10_000_000
	// indexStall is how long an index waits for records that do not arrive.
	indexStall = 30 * time.Second
	// nowhere is the partition of a tracked key that has not been seen.
	nowhere = -1
)

var murmur2 = kgo.StickyKeyPartitioner(nil).ForTopic("")

// HashPartition returns the one of n partitions that Kafka's Java client chooses for a key, which must not be nil.
func HashPartition(key []byte, n int) int32 {
	return int32(murmur2.Partition(&kgo.Record{Key: key}, n))
}

// IsTombstone reports whether a record with this key and value deletes a key.
func IsTombstone(key, value []byte) bool { return key != nil && value == nil }

// KeyIndex knows which partitions of a topic have records with a key. It reads each record once, however many keys are
// looked up. Only one goroutine may use it.
type KeyIndex struct {
	// Pace may be nil.
	Pace *Pace

	c     *Client
	topic kadm.TopicDetail
	// next has the first offset of each partition that has not been read.
	next map[int32]int64

	// first has a partition of each known key, and others has the further ones. They keep only the hashes of the keys.
	// Two keys with the same hash would get each other's tombstones in addition to their own.
	seed   maphash.Seed
	first  map[uint64]int32
	others map[uint64][]int32
	// complete: each key that has been seen is known. Otherwise the index follows only those that it knows already.
	complete bool
	// room is the number of further keys that it takes without Track.
	room int
}

// KeyIndex returns an index of the keys that are given to Track. With all, it also has every other key, up to a limit.
// It is nil if tombstones need none: the topic has one partition, or is known not to be compacted.
func (c *Client) KeyIndex(ctx context.Context, topic string, all bool) (*KeyIndex, error) {
	t, err := c.Topic(kadm.WithAuthorizedOps(ctx), topic)
	if err != nil || len(t.Partitions) < 2 {
		return nil, err
	}
	if slices.Contains(t.AuthorizedOperations, kadm.OpDescribeConfigs) { // a denied request would be logged
		settings, err := c.TopicSettings(ctx, topic)
		if err != nil {
			return nil, err
		}
		if policy, known := settings["cleanup.policy"]; known && !strings.Contains(policy, "compact") {
			return nil, nil
		}
	}

	k := newKeyIndex(c, t)
	if all && k.CheckAccess() == nil {
		k.room = maxIndexedKeys
	}
	return k, nil
}

func newKeyIndex(c *Client, t kadm.TopicDetail) *KeyIndex {
	return &KeyIndex{
		c: c, topic: t, next: map[int32]int64{}, complete: true,
		seed: maphash.MakeSeed(), first: map[uint64]int32{}, others: map[uint64][]int32{},
	}
}

// CheckAccess returns an error if the user may not read the topic.
func (k *KeyIndex) CheckAccess() error {
	if slices.Contains(k.topic.AuthorizedOperations, kadm.OpRead) {
		return nil
	}
	return api.Errorf(api.ErrForbidden, "finding the partitions of a tombstone's key needs the operation Read on topic "+
		"%s: get that permission, or name the partition", k.topic.Topic)
}

// Track adds a key to the index. It returns an error if the index may have passed over records with that key.
func (k *KeyIndex) Track(key []byte) error {
	hash := maphash.Bytes(k.seed, key)
	if _, known := k.first[hash]; known {
		return nil
	}
	if !k.complete {
		return hint.With(fmt.Errorf("topic %s has too many keys to look up a tombstone that was not known at the start",
			k.topic.Topic), "the keys of a file are known at the start, so use --file, or else name the partition")
	}
	k.first[hash] = nowhere
	return nil
}

// Note tells the index of a record, which need not be stored yet.
func (k *KeyIndex) Note(key []byte, partition int32) {
	hash := maphash.Bytes(k.seed, key)
	switch first, known := k.first[hash]; {
	case !known && k.room == 0:
		k.complete = false
	case !known:
		k.room--
		k.first[hash] = partition
	case first == nowhere:
		k.first[hash] = partition
	case first != partition && !slices.Contains(k.others[hash], partition):
		k.others[hash] = append(k.others[hash], partition)
	}
}

// Partitions returns the sorted partitions that have a tracked key. Tombstones and aborted records count, too.
func (k *KeyIndex) Partitions(key []byte) []int32 {
	hash := maphash.Bytes(k.seed, key)
	first, known := k.first[hash]
	if !known || first == nowhere {
		return nil
	}
	all := append([]int32{first}, k.others[hash]...)
	slices.Sort(all)
	return all
}

// CatchUp reads all records that were acknowledged before the call. It outlasts the change of a leader.
func (k *KeyIndex) CatchUp(ctx context.Context) error {
	if err := k.CheckAccess(); err != nil {
		return err
	}
	for advanced := time.Now(); ; {
		before := maps.Clone(k.next)
		err := k.readToEnds(ctx)
		if err == nil {
			return nil
		}

		if !maps.Equal(before, k.next) {
			advanced = time.Now()
		}
		lasts := errors.Is(err, api.ErrConflict) || errors.Is(err, kerr.TopicAuthorizationFailed)
		if lasts || time.Since(advanced) > indexStall || !task.Sleep(ctx, 200*time.Millisecond) {
			return fmt.Errorf("the keys of topic %s cannot be read, so a tombstone could miss its key: %w",
				k.topic.Topic, err)
		}
	}
}

// readToEnds reads from the present leaders, up to the present ends.
func (k *KeyIndex) readToEnds(ctx context.Context) error {
	parts, err := k.unread(ctx)
	if err != nil {
		return err
	}
	for advanced := time.Now(); len(parts) > 0; {
		read, err := k.readOnce(ctx, parts)
		switch {
		case err != nil:
			return err
		case read:
			advanced = time.Now()
		case time.Since(advanced) > requestTimeout:
			return ErrNoRecords
		}
		parts = slices.DeleteFunc(parts, func(p *cursor) bool { return p.next >= p.end })
	}
	return nil
}

// unread returns the partitions that have new records.
func (k *KeyIndex) unread(ctx context.Context) (parts []*cursor, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name := k.topic.Topic
	t, err := k.c.Topic(kadm.WithAuthorizedOps(ctx), name) // this request bypasses the client's cache
	if err != nil {
		return nil, err
	}
	if t.ID != k.topic.ID {
		return nil, api.Errorf(api.ErrConflict, "the topic has been deleted and created again")
	}

	starts, startErr := k.c.adm.ListStartOffsets(ctx, name)
	ends, endErr := k.c.adm.ListEndOffsets(ctx, name)
	if err := cmp.Or(startErr, endErr); err != nil {
		return nil, err
	}
	for id, p := range t.Partitions {
		start, hasStart := starts.Lookup(name, id)
		end, hasEnd := ends.Lookup(name, id)
		if !hasStart || !hasEnd || cmp.Or(start.Err, end.Err) != nil || p.Leader < 0 {
			return nil, fmt.Errorf("partition %d: %w", id, cmp.Or(start.Err, end.Err, ErrNoLeader))
		}
		if next := max(k.next[id], start.Offset); next < end.Offset {
			parts = append(parts, &cursor{id: id, leader: p.Leader, next: next, end: end.Offset})
		}
	}
	return parts, nil
}

// readOnce sends one fetch to each leader, and reports whether records have arrived.
func (k *KeyIndex) readOnce(ctx context.Context, parts []*cursor) (read bool, err error) {
	byLeader := map[int32][]*cursor{}
	byID := map[int32]*cursor{}
	for _, p := range parts {
		byLeader[p.leader] = append(byLeader[p.leader], p)
		byID[p.id] = p
	}
	type response struct {
		parts []kmsg.FetchResponseTopicPartition
		err   error
	}
	responses := task.Map(slices.Collect(maps.Values(byLeader)), func(of []*cursor) (r response) {
		r.parts, r.err = k.c.fetch(ctx, of[0].leader, newFetch(k.topic, of...))
		return r
	})

	for _, resp := range responses {
		err = cmp.Or(err, resp.err)
		for i := range resp.parts {
			got := &resp.parts[i]
			p := byID[got.Partition]
			if p == nil {
				continue
			}
			before := p.next
			k.Pace.step(ctx, len(got.RecordBatches), func() { err = cmp.Or(err, k.noteAll(p, got)) })
			k.next[p.id] = p.next
			read = read || p.next > before
		}
	}
	return read, cmp.Or(err, ctx.Err())
}

// noteAll notes the keys of a response, and moves the cursor behind them.
func (k *KeyIndex) noteAll(p *cursor, resp *kmsg.FetchResponseTopicPartition) error {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return fmt.Errorf("partition %d: %w", p.id, kafkaerr.ExplainFetch(err))
	}
	note := func(r record.Record) error {
		if r.Key != nil {
			k.Note(r.Key, p.id)
		}
		return nil
	}
	in := &batches{rest: resp.RecordBatches}
	for h := range in.all {
		if !h.IsControl() {
			if err := h.ForEachPlain(note); err != nil {
				return fmt.Errorf("partition %d: %w", p.id, err)
			}
		}
		p.next = max(p.next, h.NextOffset())
	}
	return in.err
}
