//go:build integration

package restore_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// site is a node with an object store, in virtual time.
type site struct {
	*inproc.Cluster
	t     *testing.T
	ctx   context.Context
	store *buckettest.Mem
	cl    *kgo.Client
	adm   *kadm.Client
	// old is the folder of the first cluster.
	old *layout.Cluster
}

func withSite(t *testing.T, test func(*site)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) { test(newSite(r, 1)) })
}

func newSite(r *inproc.Env, nodes int) *site {
	ctx, cancel := context.WithTimeout(r.T.Context(), 10*day)
	r.T.Cleanup(cancel)
	s := &site{t: r.T, ctx: ctx, store: buckettest.NewMem()}
	s.Cluster = r.ClusterWithStore("site", nodes, s.store, map[string]string{"raftlog.max_bytes": "8MiB"})
	s.connect()
	s.old = testkit.Must(layout.New(s.store).Cluster(testkit.Must(s.adm.BrokerMetadata(ctx)).Cluster))
	return s
}

func (s *site) connect() {
	s.cl = s.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	s.adm = kadm.NewClient(s.cl)
}

// minute waits for the next full minute and its uploads, and returns it.
func (s *site) minute() time.Time {
	next := time.Now().Truncate(time.Minute).Add(time.Minute)
	time.Sleep(time.Until(next) + 5*time.Second)
	return next.UTC()
}

// create makes a topic with one partition. settings are pairs of name and value.
func (s *site) create(topic string, settings ...string) {
	configs := map[string]*string{}
	for pair := range slices.Chunk(settings, 2) {
		configs[pair[0]] = &pair[1]
	}
	testkit.Must(s.adm.CreateTopic(s.ctx, 1, 1, configs, topic))
}

func (s *site) produce(cl *kgo.Client, topic string, values ...string) {
	s.t.Helper()
	for _, v := range values {
		testkit.NoErr(s.t, cl.ProduceSync(s.ctx, &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr())
	}
}

// begin opens a transaction with one record.
func (s *site) begin(id, topic, value string) *kgo.Client {
	p := s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	testkit.NoErr(s.t, p.BeginTransaction())
	s.produce(p, topic, value)
	return p
}

func (s *site) commit(group, topic string, offset int64) {
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, offset, -1)
	testkit.NoErr(s.t, testkit.Must(s.adm.CommitOffsets(s.ctx, group, offsets)).Error())
}

// committed returns a group's offset, or -1.
func (s *site) committed(group, topic string) int64 {
	if o, ok := testkit.Must(s.adm.FetchOffsets(s.ctx, group)).Lookup(topic, 0); ok {
		return o.At
	}
	return -1
}

// reads compares the committed records of a topic. No transaction may be open.
func (s *site) reads(topic string, want ...string) {
	s.t.Helper()
	end, _ := testkit.Must(s.adm.ListEndOffsets(s.ctx, topic)).Lookup(topic, 0)
	stable, _ := testkit.Must(s.adm.ListCommittedOffsets(s.ctx, topic)).Lookup(topic, 0)
	if stable.Offset != end.Offset {
		s.t.Fatalf("%s is stable up to %d of %d", topic, stable.Offset, end.Offset)
	}
	cl := s.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer cl.Close()
	var got []string
	for next := int64(0); next < end.Offset; {
		fs := cl.PollFetches(s.ctx)
		testkit.NoErr(s.t, fs.Err())
		for _, r := range fs.Records() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				got = append(got, string(r.Value))
			}
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("%s has %.20q, want %.20q", topic, got, want)
	}
}

// try restores the first cluster onto a disk that no node uses.
func (s *site) try(o restore.Options) (*restore.Report, error) {
	if o.FS == nil {
		o.FS = vfs.NewCrashableMem()
	}
	o.Archive, o.From = layout.New(s.store), s.old.ID()
	o.Dir, o.Node = inproc.DataDir, 1
	return restore.Restore(s.ctx, o)
}

// lose ends the node and empties its disk.
func (s *site) lose() {
	s.Crash(s.Running()...)
	testkit.NoErr(s.t, s.Disk(1).RemoveAll(inproc.DataDir))
}

// replace starts the node anew from a restore.
func (s *site) replace(o restore.Options) *restore.Report {
	s.t.Helper()
	s.lose()
	o.FS = s.Disk(1)
	rep, err := s.try(o)
	testkit.NoErr(s.t, err)
	s.Start(1)
	s.AwaitReady()
	s.connect()
	return rep
}

// backups returns the manifests of the groups with this name, in the order of their ids, each group's newest first.
func (s *site) backups(name string) (refs []layout.Ref, ms []*layout.Manifest) {
	for _, g := range testkit.Must(s.old.RaftGroups(s.ctx)) {
		for _, ref := range testkit.Must(s.old.Backups(s.ctx, g)) {
			if m := testkit.Must(s.old.Manifest(s.ctx, ref)); m.Name == name {
				refs, ms = append(refs, ref), append(ms, m)
			}
		}
	}
	return refs, ms
}

// loseAfter removes a group's backups after a time.
func (s *site) loseAfter(name string, t time.Time) {
	refs, ms := s.backups(name)
	for i, m := range ms {
		if m.CreatedAt.After(t) {
			s.store.Lose(refs[i].Object)
		}
	}
}

// mentions checks that a text has all parts.
func (s *site) mentions(text any, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			s.t.Errorf("%q is missing in: %v", part, text)
		}
	}
}

// rowOf returns the row of a group in a report.
func rowOf(t *testing.T, rep *restore.Report, group string) restore.RaftGroup {
	t.Helper()
	k := slices.IndexFunc(rep.RaftGroups, func(g restore.RaftGroup) bool { return g.RaftGroup == group })
	if k < 0 {
		t.Fatalf("no %s in %+v", group, rep.RaftGroups)
	}
	return rep.RaftGroups[k]
}

// says compares an error, a note or a list of notes with the test's golden file.
func (s *site) says(name string, text any) {
	s.t.Helper()
	if notes, ok := text.([]string); ok {
		text = strings.Join(notes, "\n")
	}
	if text == nil || text == "" {
		s.t.Errorf("%s: there is no text", name)
	}
	testkit.GoldenStep(s.t, name, fmt.Sprint(text), testkit.MaskIDs, testkit.MaskTimes,
		testkit.MaskPattern(`\d+ bytes`, "<n> bytes"), testkit.MaskPattern(`: download .*`, ": <download>"))
}
