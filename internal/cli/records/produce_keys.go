package records

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/client/records"
)

// keyPlacer finds the partitions of tombstones. Both passes over a file share it: the first one names the keys. The
// keys of a pipe are not known in advance, so its index has all keys of the topic.
type keyPlacer struct {
	flags *produceFlags
	topic string
	cl    *kgo.Client // nil before open
	// index is nil if no record needs it.
	index   *records.KeyIndex
	tracked bool
	// pinned has the partition of each key whose tombstone did not go to the partition of its hash. A later value
	// follows the tombstone, because a consumer could otherwise read it first, and then delete it.
	pinned map[string]int32

	// reads counts the reads of the input, and readsIndexed is its value when the index last began to catch up. So a
	// tombstone reaches each record that was acknowledged before its line arrived.
	reads        atomic.Int64
	readsIndexed int64
}

// open prepares the index, unless that has happened before. allKeys says that the tombstones are not known in advance.
func (k *keyPlacer) open(ctx context.Context, allKeys bool) (err error) {
	fields := &k.flags.fields
	mayHaveTombstones := fields.isJSON() || fields.hasNull
	if k.cl != nil || fields.namePartitions() || !mayHaveTombstones {
		return nil
	}
	k.cl, err = k.flags.b.Client(ctx)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	k.index, err = records.New(k.cl, nil).KeyIndex(ctx, k.topic, allKeys)
	return err
}

func (k *keyPlacer) close() {
	if k.cl != nil {
		k.cl.Close()
	}
}

// track names the key of a tombstone.
func (k *keyPlacer) track(key []byte) error {
	if err := k.index.CheckAccess(); err != nil {
		return hint.With(err, "--partition or --keep-partitions names it")
	}
	k.tracked = true
	return k.index.Track(key)
}

// readAhead reads the topic before anything is sent, if the input has tombstones.
func (k *keyPlacer) readAhead(ctx context.Context) error {
	if !k.tracked {
		return nil
	}
	return k.index.CatchUp(ctx)
}

// partitionsOf returns the partitions that have a tracked key.
func (k *keyPlacer) partitionsOf(ctx context.Context, key []byte) ([]int32, error) {
	if reads := k.reads.Load(); reads != k.readsIndexed {
		if err := k.index.CatchUp(ctx); err != nil {
			return nil, err
		}
		k.readsIndexed = reads
	}
	return k.index.Partitions(key), nil
}

// watch returns the input that is sent. Its reads are large, because each one can make the index catch up.
func (k *keyPlacer) watch(in io.Reader) io.Reader {
	return bufio.NewReaderSize(countedReads{in, &k.reads}, 1<<20)
}

type countedReads struct {
	in    io.Reader
	reads *atomic.Int64
}

func (c countedReads) Read(b []byte) (int, error) {
	defer c.reads.Add(1)
	return c.in.Read(b)
}

// send sends the record of the n-th line. A tombstone can become several records.
func (p *producing) send(ctx context.Context, n int64, rec *kgo.Record) error {
	if p.keys == nil || p.keys.index == nil || rec.Key == nil {
		return p.sendPlaced(ctx, n, rec)
	}
	partitions, err := p.place(ctx, n, rec)
	if err != nil {
		return fmt.Errorf("line %d: %w", n, err)
	}

	for _, partition := range partitions[1:] {
		further := *rec
		further.Partition = partition
		if err := p.sendPlaced(ctx, n, &further); err != nil {
			return err
		}
	}
	rec.Partition = partitions[0]
	return p.sendPlaced(ctx, n, rec)
}

// place returns the partitions for the record of the n-th line, which has a key.
func (p *producing) place(ctx context.Context, n int64, rec *kgo.Record) ([]int32, error) {
	isTombstone := records.IsTombstone(rec.Key, rec.Value)
	if isTombstone {
		if err := p.keys.track(rec.Key); err != nil {
			return nil, err
		}
	}
	if p.cl == nil { // the input is only checked
		return []int32{rec.Partition}, nil
	}

	hashed := records.HashPartition(rec.Key, p.to.partitions)
	if !isTombstone {
		partition, isPinned := p.keys.pinned[string(rec.Key)]
		if !isPinned {
			partition = hashed
		}
		p.keys.index.Note(rec.Key, partition) // its tombstone may follow before the record is stored
		return []int32{partition}, nil
	}

	found, err := p.keys.partitionsOf(ctx, rec.Key)
	switch {
	case err != nil:
		return nil, err
	case found == nil:
		p.absent++
		p.firstAbsent = cmp.Or(p.firstAbsent, n)
		return []int32{hashed}, nil
	case int(found[len(found)-1]) >= p.to.partitions: // the producer may not know that partition yet
		return nil, hint.With(fmt.Errorf("its key is in partition %d, which was added after the command began",
			found[len(found)-1]), "run the command again, with the input from this line on")
	case !slices.Contains(found, hashed):
		p.keys.pinned[string(rec.Key)] = found[0]
	}
	return found, nil
}

// partitioner sends a record to its Partition. If that is -1, it chooses like the client's default.
type partitioner struct{}

// ForTopic implements kgo.Partitioner.
func (partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	fallback := kgo.UniformBytesPartitioner(64<<10, true, true, nil).ForTopic(topic)
	return topicPartitioner{fallback.(kgo.TopicBackupPartitioner)}
}

type topicPartitioner struct{ kgo.TopicBackupPartitioner }

// RequiresConsistency implements kgo.TopicPartitioner.
func (t topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || t.TopicBackupPartitioner.RequiresConsistency(r)
}

// PartitionByBackup implements kgo.TopicBackupPartitioner.
func (t topicPartitioner) PartitionByBackup(r *kgo.Record, n int, backup kgo.TopicBackupIter) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return t.TopicBackupPartitioner.PartitionByBackup(r, n, backup)
}
