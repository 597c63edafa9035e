package topic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/storage/record"
)

// copySettings are the settings of the new topic during the copy, so that it takes every record and deletes none.
var copySettings = map[string]string{
	"cleanup.policy":                  "delete",
	"retention.ms":                    "-1",
	"retention.bytes":                 "-1",
	"max.message.bytes":               strconv.Itoa(topicconfig.MaxMessageBytes),
	"message.timestamp.type":          "CreateTime",
	"message.timestamp.after.max.ms":  strconv.Itoa(math.MaxInt64),
	"message.timestamp.before.max.ms": strconv.Itoa(math.MaxInt64),
}

// copier writes the records of a compacted topic into its clone, from the backups that a node has chosen.
type copier struct {
	b *connect.Bootstrap
	// clone is the answer of the node. copyTopic completes it.
	clone *api.Cloned
	// dry makes all checks, and writes nothing.
	dry   bool
	parts []part
	// small batches many records. large is for single records that are larger than a batch of small.
	small, large *kgo.Client
	done         atomic.Int64
	// failure is the first error of a record.
	failure atomic.Pointer[error]
}

// part is a partition of the old topic.
type part struct {
	layout.Info
	*restore.Records
}

// copyTopic creates the clone and fills it.
func (k *copier) copyTopic(c *cobra.Command) error {
	if err := k.readBackups(c.Context()); err != nil {
		return err
	}
	if err := k.b.Operate(c, k.create); err != nil || k.dry {
		return err
	}
	if err := k.copyAll(c.Context(), c.ErrOrStderr()); err != nil {
		return hint.With(err, "delete "+k.clone.Topic+", and run the command again")
	}
	k.clone.SegmentsCopied = true
	return k.b.Operate(c, k.finish)
}

// readBackups opens the backup of each partition, and counts the records that the clone gets.
func (k *copier) readBackups(ctx context.Context) error {
	needsStore := k.clone.Source + " is compacted, so this command reads its records from the object store: run " +
		"it on a machine with the directory or the keys of that store, such as a node"
	from, err := (&snapshot.StoreFlags{Bootstrap: *k.b, ClusterID: layout.ExactName(k.clone.Cluster)}).Open(ctx)
	if err != nil {
		return hint.With(err, needsStore)
	}
	k.clone.Records = 0
	for _, p := range k.clone.Partitions {
		if p.Index == 0 {
			continue
		}
		m, err := from.BackupOf(ctx, ident.RaftGroupID(p.RaftGroupID), ident.Index(p.Index))
		if err != nil {
			return hint.With(err, needsStore)
		}
		records, err := restore.ReadRecords(ctx, from, m)
		if err != nil {
			return err
		}
		k.parts = append(k.parts, part{m.Info, records})
		k.clone.Records += records.Count
	}
	return nil
}

// create creates the topic, with the replication factor of the old one if there are enough nodes. It first makes sure
// that finish can give it the settings of the old one.
func (k *copier) create(ctx context.Context, cl *operate.Cluster) error {
	during, final := map[string]*string{}, map[string]*string{}
	for key, v := range k.clone.Configs {
		final[key] = &v
	}
	for key, v := range copySettings {
		during[key] = &v
		if isRetention(key) {
			final[key] = &v
		}
	}

	// The default comes first, because only a topic with that factor grows with a small cluster.
	partitions := int32(len(k.clone.Partitions))
	replicas, had := int16(-1), int16(k.clone.ReplicationFactor)
	checked, err := cl.CheckNewTopic(ctx, k.clone.Topic, partitions, replicas, final)
	if had > 0 && (err != nil || checked.ReplicationFactor != had) {
		same, refusal := cl.CheckNewTopic(ctx, k.clone.Topic, partitions, had, final)
		if !errors.Is(refusal, kerr.InvalidReplicationFactor) {
			replicas, checked, err = had, same, refusal
		}
	}
	if err != nil {
		return err
	}
	_, err = cl.AlterTopic(ctx, k.clone.Topic, finalSettings(k.clone.Configs), true)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	k.noteReplication(int(checked.ReplicationFactor))
	if !k.dry {
		_, err = cl.CreateTopic(ctx, k.clone.Topic, partitions, replicas, during)
	}
	return err
}

// noteReplication names the replication factor of the copy unless it is that of the old topic.
func (k *copier) noteReplication(n int) {
	if had := k.clone.ReplicationFactor; had != n {
		k.clone.Changes = append(k.clone.Changes, api.ConfigChange{
			Name: api.ReplicationChange, Before: ui.Either(had > 0, strconv.Itoa(had), ""), After: strconv.Itoa(n),
		})
	}
}

// Sizes of batches. largeRecord is less than batchBytes, because a record has a header, too.
const (
	batchBytes  = 1 << 20
	largeRecord = batchBytes * 3 / 4
)

func (k *copier) copyAll(ctx context.Context, w io.Writer) (err error) {
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(k.clone.Topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedBytes(64 << 20),
	}
	if k.small, err = k.b.Client(ctx, append(opts, kgo.ProducerBatchMaxBytes(batchBytes))...); err != nil {
		return err
	}
	defer k.small.Close()
	if k.large, err = k.b.Client(ctx,
		append(opts, kgo.ProducerBatchMaxBytes(topicconfig.MaxMessageBytes))...); err != nil {
		return err
	}
	defer k.large.Close()
	defer ui.Repeat(2*time.Second, func() {
		fmt.Fprintf(w, "%d of %s\n", k.done.Load(), ui.Counted(k.clone.Records, "record"))
	})()
	for _, p := range k.parts {
		if err := p.Each(ctx, func(r record.Record) error { return k.send(ctx, p.Partition, r) }); err != nil {
			return err
		}
	}
	return cmp.Or(k.small.Flush(ctx), k.failed())
}

// send produces a copy of r. Large records wait for the earlier ones, so that the order remains.
func (k *copier) send(ctx context.Context, partition int32, r record.Record) error {
	rec := &kgo.Record{
		Partition: partition,
		Timestamp: time.UnixMilli(r.Timestamp),
		Key:       bytes.Clone(r.Key),
		Value:     bytes.Clone(r.Value),
	}
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		size += len(h.Key) + len(h.Value)
	}
	if size <= largeRecord {
		k.small.Produce(ctx, rec, k.acked)
		return k.failed()
	}
	if err := cmp.Or(k.small.Flush(ctx), k.failed()); err != nil {
		return err
	}
	k.acked(rec, k.large.ProduceSync(ctx, rec).FirstErr())
	return k.failed()
}

func (k *copier) acked(r *kgo.Record, err error) {
	if err == nil {
		k.done.Add(1)
		return
	}
	k.failure.CompareAndSwap(nil, new(fmt.Errorf("write to %s-%d: %w", k.clone.Topic, r.Partition, err)))
}

func (k *copier) failed() error {
	if err := k.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// finish checks the number of records and gives the new topic the settings of the old one, except for the retention.
func (k *copier) finish(ctx context.Context, cl *operate.Cluster) error {
	now, err := cl.Topic(ctx, k.clone.Topic)
	if err != nil {
		return err
	}
	ends := map[int32]int64{}
	for _, p := range now.Partitions {
		ends[p.Partition] = p.End
	}
	for _, p := range k.parts {
		if ends[p.Partition] != p.Count {
			return fmt.Errorf("%s-%d has %s, want %d: something else writes to the topic", k.clone.Topic,
				p.Partition, ui.Counted(ends[p.Partition], "record"), p.Count)
		}
	}
	_, err = cl.AlterTopic(ctx, k.clone.Topic, finalSettings(k.clone.Configs), false)
	return err
}

// finalSettings returns the changes from copySettings to the settings of the old topic, except for the retention.
func finalSettings(configs map[string]string) (changes []kadm.AlterConfig) {
	for _, key := range slices.Sorted(maps.Keys(copySettings)) {
		if _, ok := configs[key]; !ok && !isRetention(key) {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		v := configs[key]
		if !isRetention(key) {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &v})
		}
	}
	return changes
}

func isRetention(key string) bool { return key == "retention.ms" || key == "retention.bytes" }

// summary describes the copy, or the one that a dry run would make.
func (k *copier) summary(w io.Writer) {
	fmt.Fprintln(w, k.clone.Source, "is compacted, so its records are written again: from offset 0, without the "+
		"offsets of groups")
	fmt.Fprintf(w, "%s %s as %s: %s, %s\n", ui.Either(k.dry, "dry run: would have cloned", "cloned"), k.clone.Source,
		k.clone.Topic, ui.Counted(len(k.clone.Partitions), "partition"), ui.Counted(k.clone.Records, "record"))
	for _, p := range k.parts {
		if p.LeftOut > 0 {
			fmt.Fprintf(w, "%s of %s %s aborted or open\n", ui.Counted(p.LeftOut, "record"), p.Name,
				ui.Either(p.LeftOut == 1, "is left out: its transaction was", "are left out: their transactions were"))
		}
		if !p.Dense {
			fmt.Fprintf(w, "%s was compacted or had transactions, so its records have other offsets in %s-%d\n", p.Name,
				k.clone.Topic, p.Partition)
		} else if p.LogStartOffset > 0 {
			fmt.Fprintf(w, "offset %d of %s is offset 0 of %s-%d\n", p.LogStartOffset, p.Name, k.clone.Topic,
				p.Partition)
		}
	}
	printDifferences(w, k.clone)
	PrintRetention(w, k.clone)
}

// PrintRetention prints the command that gives a copy the retention of its source.
func PrintRetention(w io.Writer, got *api.Cloned) {
	fmt.Fprintf(w, "%s keeps all records, also old ones; ", got.Topic)
	old := ""
	for _, key := range []string{"retention.bytes", "retention.ms"} {
		if v, ok := got.Configs[key]; ok {
			old += " --config " + key + "=" + v
		} else {
			old += " --delete-config " + key
		}
	}
	fmt.Fprintf(w, "to return to the retention of %s: chronik topic alter %s%s\n", got.Source, got.Topic, old)
}
