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
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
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

// copier copies the backups of a topic's partitions into another topic. That topic has nothing else, so the number of
// its records is the position at which an interrupted copy continues.
type copier struct {
	b  *connect.Bootstrap
	to string
	// source has the replication factor of the old topic, and its differences from the copy. prepare adds to these.
	source *api.Cloned
	// dry makes all checks, and writes nothing.
	dry bool
	// again is the advice after an interruption.
	again string
	// expires: the new topic existed before the copy, with a retention of its own.
	expires bool
	parts   []part
	// present is the number of records that the new topic had before this run.
	present int64
	// small batches many records. large is for single records that are larger than a batch of small.
	small, large *kgo.Client
	total        int64
	done         atomic.Int64
	// failure is the first error of a record.
	failure atomic.Pointer[error]
}

// part is a partition of the old topic.
type part struct {
	layout.Info
	*restore.Records
}

// copyTopic copies t into the new topic. choose returns the backup for each of its Parts.
func (k *copier) copyTopic(
	c *cobra.Command, from *layout.Cluster, t layout.StoredTopic,
	choose func(context.Context, layout.Info) (*layout.Manifest, error),
) error {
	for _, p := range t.Parts {
		m, err := choose(c.Context(), p)
		if err != nil {
			return err
		}
		records, err := restore.ReadRecords(c.Context(), from, m)
		if err != nil {
			return err
		}
		k.parts = append(k.parts, part{m.Info, records})
		k.total += records.Count
	}
	ends := map[int32]int64{}
	if err := k.b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		ends, err = k.prepare(ctx, cl, t)
		return err
	}); err != nil {
		return err
	}
	for _, p := range k.parts {
		if err := k.checkBegin(c.Context(), p, ends[p.Partition]); err != nil {
			return err
		}
		k.done.Add(ends[p.Partition])
	}
	k.present = k.done.Load()
	if k.dry {
		return nil
	}
	if err := k.copyAll(c.Context(), c.ErrOrStderr(), ends); err != nil {
		return err
	}
	return k.b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error { return k.finish(ctx, cl, t) })
}

// prepare creates the topic if it does not exist. It returns the number of records in each partition.
func (k *copier) prepare(ctx context.Context, cl *operate.Cluster, t layout.StoredTopic) (map[int32]int64, error) {
	have, err := cl.Topic(ctx, k.to)
	switch {
	case have == nil && errors.Is(err, kerr.UnknownTopicOrPartition):
		return map[int32]int64{}, k.create(ctx, cl, t)
	case err != nil:
		return nil, err
	case len(have.Partitions) != int(t.Partitions):
		return nil, hint.With(fmt.Errorf("topic %s exists and has %s, not %d", k.to,
			ui.Counted(len(have.Partitions), "partition"),
			t.Partitions), "--as needs a new name")
	}
	k.noteReplication(len(have.Partitions[0].Replicas))
	k.expires = slices.ContainsFunc(have.Configs, func(c adminapi.Config) bool {
		return isRetention(c.Name) && c.Value != "-1"
	})
	_, err = cl.AlterTopic(ctx, k.to, finalSettings(t), true)
	return endsOf(have), err
}

// create creates the topic, with the replication factor of the old one if there are enough nodes. It first makes sure
// that finish can give it the settings of the old one.
func (k *copier) create(ctx context.Context, cl *operate.Cluster, t layout.StoredTopic) error {
	during, final := map[string]*string{}, map[string]*string{}
	for key, v := range t.Configs {
		final[key] = &v
	}
	for key, v := range copySettings {
		during[key] = &v
		if isRetention(key) {
			final[key] = &v
		}
	}

	// The default comes first, because only a topic with that factor grows with a small cluster.
	replicas, had := int16(-1), int16(k.source.ReplicationFactor)
	checked, err := cl.CheckNewTopic(ctx, k.to, t.Partitions, replicas, final)
	if had > 0 && (err != nil || checked.ReplicationFactor != had) {
		same, refusal := cl.CheckNewTopic(ctx, k.to, t.Partitions, had, final)
		if !errors.Is(refusal, kerr.InvalidReplicationFactor) {
			replicas, checked, err = had, same, refusal
		}
	}
	if err != nil {
		return err
	}
	if _, err := cl.AlterTopic(ctx, k.to, finalSettings(t), true); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	k.noteReplication(int(checked.ReplicationFactor))
	if !k.dry {
		_, err = cl.CreateTopic(ctx, k.to, t.Partitions, replicas, during)
	}
	return err
}

// noteReplication names the replication factor of the copy unless it is that of the old topic.
func (k *copier) noteReplication(n int) {
	if had := k.source.ReplicationFactor; had != n {
		k.source.Changes = append(k.source.Changes, api.ConfigChange{
			Name: api.ReplicationChange, Before: ui.Either(had > 0, strconv.Itoa(had), ""), After: strconv.Itoa(n),
		})
	}
}

func endsOf(t *adminapi.TopicDetail) map[int32]int64 {
	ends := map[int32]int64{}
	for _, p := range t.Partitions {
		ends[p.Partition] = p.End
	}
	return ends
}

// errEnough ends a walk over records.
var errEnough = errors.New("enough")

// checkBegin returns an error unless the end records of the new partition are the first ones of the backup. It
// compares the last of them.
func (k *copier) checkBegin(ctx context.Context, p part, end int64) error {
	if end == 0 {
		return nil
	}
	other := hint.With(fmt.Errorf("topic %s exists and has other records than the backup of %s", k.to, p.Name),
		"--as needs a new name")
	if end > p.Count {
		return other
	}
	have, err := k.read(ctx, p.Partition, end-1)
	if err != nil {
		return err
	}
	same := false
	err = p.Each(ctx, end-1, func(r record.Record) error {
		same = equalRecords(r, have)
		return errEnough
	})
	if !errors.Is(err, errEnough) {
		return err
	}
	if !same {
		return other
	}
	return nil
}

// read returns a record of the new topic.
func (k *copier) read(ctx context.Context, partition int32, offset int64) (*kgo.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	cl, err := k.b.Client(ctx, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		k.to: {partition: kgo.NewOffset().At(offset)},
	}))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	fs := cl.PollRecords(ctx, 1)
	if err := fs.Err(); err != nil {
		return nil, fmt.Errorf("read %s-%d at offset %d: %w", k.to, partition, offset, err)
	}
	return fs.Records()[0], nil
}

func equalRecords(a record.Record, b *kgo.Record) bool {
	return a.Timestamp == b.Timestamp.UnixMilli() && equalBytes(a.Key, b.Key) && equalBytes(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, func(x record.HeaderField, y kgo.RecordHeader) bool {
			return x.Key == y.Key && bytes.Equal(x.Value, y.Value)
		})
}

// equalBytes distinguishes a null from an empty value.
func equalBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// Sizes of batches. largeRecord is less than batchBytes, because a record has a header, too.
const (
	batchBytes  = 1 << 20
	largeRecord = batchBytes * 3 / 4
)

func (k *copier) copyAll(ctx context.Context, w io.Writer, ends map[int32]int64) (err error) {
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(k.to), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedBytes(64 << 20),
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
		fmt.Fprintf(w, "%d of %s\n", k.done.Load(), ui.Counted(k.total, "record"))
	})()
	for _, p := range k.parts {
		if err := k.copyPartition(ctx, p, ends[p.Partition]); err != nil {
			return hint.With(err, k.again)
		}
	}
	return nil
}

// copyPartition copies the records of a backup behind the first end ones.
func (k *copier) copyPartition(ctx context.Context, p part, end int64) error {
	if end == p.Count {
		return nil
	}
	if err := p.Each(ctx, end, func(r record.Record) error { return k.send(ctx, p.Partition, r) }); err != nil {
		return err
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
	k.failure.CompareAndSwap(nil, new(fmt.Errorf("write to %s-%d: %w", k.to, r.Partition, err)))
}

func (k *copier) failed() error {
	if err := k.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// finish checks the number of records and gives the new topic the settings of the old one, except for the retention.
func (k *copier) finish(ctx context.Context, cl *operate.Cluster, t layout.StoredTopic) error {
	now, err := cl.Topic(ctx, k.to)
	if err != nil {
		return err
	}
	ends := endsOf(now)
	for _, p := range k.parts {
		if ends[p.Partition] != p.Count {
			return fmt.Errorf("%s-%d has %s, want %d: something else writes to the topic", k.to, p.Partition,
				ui.Counted(ends[p.Partition], "record"), p.Count)
		}
	}
	_, err = cl.AlterTopic(ctx, k.to, finalSettings(t), false)
	return err
}

// finalSettings returns the changes from copySettings to the settings of the old topic, except for the retention.
func finalSettings(t layout.StoredTopic) (changes []kadm.AlterConfig) {
	for _, key := range slices.Sorted(maps.Keys(copySettings)) {
		if _, ok := t.Configs[key]; !ok && !isRetention(key) {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(t.Configs)) {
		v := t.Configs[key]
		if !isRetention(key) {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &v})
		}
	}
	return changes
}

func isRetention(key string) bool { return key == "retention.ms" || key == "retention.bytes" }

// summary describes the copy, or the one that a dry run would make.
func (k *copier) summary(w io.Writer, t layout.StoredTopic, done string) {
	if k.dry {
		done = "dry run: would have " + done
	}
	fmt.Fprintf(w, "%s %s as %s: %s, %s\n", done, t.Name, k.to, ui.Counted(t.Partitions, "partition"),
		ui.Counted(k.total, "record"))
	for _, p := range k.parts {
		if p.LeftOut > 0 {
			fmt.Fprintf(w, "%s of %s %s aborted or open\n", ui.Counted(p.LeftOut, "record"), p.Name,
				ui.Either(p.LeftOut == 1, "is left out: its transaction was", "are left out: their transactions were"))
		}
		if !p.Dense {
			fmt.Fprintf(w, "%s was compacted or had transactions, so its records have other offsets in %s-%d\n", p.Name,
				k.to, p.Partition)
		} else if p.LogStartOffset > 0 {
			fmt.Fprintf(w, "offset %d of %s is offset 0 of %s-%d\n", p.LogStartOffset, p.Name, k.to, p.Partition)
		}
	}
	printDifferences(w, k.source, k.to)
	if k.expires {
		fmt.Fprintf(w, "%s existed before, and keeps its own retention, which may remove the old records soon\n", k.to)
		return
	}
	printRetention(w, t.Name, k.to, t.Configs)
}

// printRetention prints the command that gives a copy the retention of its source, which has these settings.
func printRetention(w io.Writer, source, topic string, configs map[string]string) {
	fmt.Fprintf(w, "%s keeps all records, also old ones; ", topic)
	old := ""
	for _, key := range []string{"retention.bytes", "retention.ms"} {
		if v, ok := configs[key]; ok {
			old += " --config " + key + "=" + v
		} else {
			old += " --delete-config " + key
		}
	}
	fmt.Fprintf(w, "to return to the retention of %s: chronik topic alter %s%s\n", source, topic, old)
}
