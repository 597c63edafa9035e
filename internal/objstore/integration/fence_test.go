//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// link is the way of one cluster to the store.
type link struct {
	bucket.Bucket
	// down fails all calls. While losing is set, each write succeeds and reports a failure.
	down, losing atomic.Bool
	// blind fails the listing of the folders.
	blind   atomic.Bool
	deleted atomic.Int32

	mu      sync.Mutex
	changed []string
}

func (l *link) call(do func() error) error {
	if l.down.Load() {
		return errors.New("the link is down")
	}
	return do()
}

func (l *link) write(name string, do func() error) error {
	return l.call(func() error {
		l.mu.Lock()
		l.changed = append(l.changed, name)
		l.mu.Unlock()
		if err := do(); err != nil || !l.losing.Load() {
			return err
		}
		return errors.New("the response is lost")
	})
}

func (l *link) Put(ctx context.Context, name string, b []byte) error {
	return l.write(name, func() error { return l.Bucket.Put(ctx, name, b) })
}

func (l *link) PutIfAbsent(ctx context.Context, name string, b []byte) error {
	return l.write(name, func() error { return l.Bucket.PutIfAbsent(ctx, name, b) })
}

func (l *link) Copy(ctx context.Context, from, to string) error {
	return l.write(to, func() error { return l.Bucket.Copy(ctx, from, to) })
}

func (l *link) Delete(ctx context.Context, name string) error {
	l.deleted.Add(1)
	return l.write(name, func() error { return l.Bucket.Delete(ctx, name) })
}

func (l *link) Dirs(ctx context.Context, dir string) ([]string, error) {
	if l.down.Load() || (dir == "" && l.blind.Load()) {
		return nil, errors.New("the listing fails")
	}
	return l.Bucket.Dirs(ctx, dir)
}

func (l *link) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return l.call(func() error { return l.Bucket.List(ctx, dir, fn) })
}

func (l *link) ReadAt(ctx context.Context, name string, p []byte, off int64) (n int, err error) {
	err = l.call(func() error {
		n, err = l.Bucket.ReadAt(ctx, name, p, off)
		return err
	})
	return n, err
}

// history is a cluster with the tiered topic "t", in which each record fills a segment.
type history struct {
	*inproc.Cluster
	r     *inproc.Env
	store *buckettest.Mem
	link  *link
	id    string
	nodes []int
	// records has the first byte of each record.
	records string
}

// holdAt09 lowers the cluster version to that of the last release without tokens.
func (h *history) holdAt09() error { return testnode.HoldAt(h.Cluster, feature.V09, h.nodes...) }

var fileStore = map[string]string{"object_store.url": "file:///store"}

// historySettings let offsets expire within the time of a test.
var historySettings = map[string]string{"object_store.url": "file:///store", "group.offsets_retention": "1h"}

func withHistory(t *testing.T, nodes int, test func(a *history)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		a := &history{r: r, store: buckettest.NewMem(), nodes: []int{1, 2, 3}[:nodes]}
		a.link = &link{Bucket: a.store}
		a.Cluster = r.ClusterWithStore("a", nodes, a.link, historySettings)
		configs := map[string]*string{
			"remote.storage.enable": new("true"), "segment.bytes": new("1500"), "local.retention.bytes": new("1"),
		}
		testkit.Must(kadm.NewClient(a.Client()).CreateTopic(r.T.Context(), 1, int16(nodes), configs, "t"))
		time.Sleep(time.Second) // the size of the segments is an entry
		a.id = a.describe().ClusterID
		a.write("ooo")
		test(a)
	})
}

func (h *history) describe() (c api.Cluster) {
	testkit.NoErr(h.r.T, h.Get(1, "/v1/cluster", &c))
	return c
}

// name returns the name that stands for this history.
func (h *history) name() string {
	c := h.describe()
	return layout.ExactName(c.Folder())
}

// write adds records, and waits until they are remote and a recovery point has them.
func (h *history) write(values string) {
	h.produce(values)
	sleepUntil(40)
}

func (h *history) produce(values string) {
	client := h.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	for _, value := range values {
		record := &kgo.Record{Value: []byte(strings.Repeat(string(value), 1000))}
		testkit.NoErr(h.r.T, client.ProduceSync(h.r.T.Context(), record).FirstErr())
	}
	h.records += values
}

// snapshot returns a stopped cluster with a copy of all disks. It reaches no node of h.
func (h *history) snapshot(name string) *history {
	c := &history{r: h.r, store: h.store, link: &link{Bucket: h.store}, id: h.id, nodes: h.nodes, records: h.records}
	c.Cluster = h.r.NewCluster(name, len(h.nodes), historySettings)
	c.Store = c.link
	synctest.Wait()
	for _, id := range h.nodes {
		c.Node(id).Disk = h.Disk(id).CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
		for _, peer := range h.nodes {
			h.r.Net.Redirect(c.Host(id), h.RaftAddr(peer), c.RaftAddr(peer))
		}
	}
	return c
}

// start also confirms a move. For a copy that is an error, after which only the store protects the original.
func (h *history) start() {
	h.Start(h.nodes...)
	h.ConfirmMoved()
	h.AwaitReady()
}

func (h *history) wantRecords(c *inproc.Cluster) {
	h.r.T.Helper()
	h.r.Eventually(time.Minute, c.Host(1)+" has the records", func() error {
		log, err := c.Read("t", 0)
		got := ""
		for _, record := range log.Records {
			got += string(record.Value[:1])
		}
		if err == nil && got != h.records {
			return fmt.Errorf("it has %q, want %q", got, h.records)
		}
		return err
	})
}

var restoredClusters atomic.Int32

func (h *history) restore(name string) (*inproc.Cluster, error) {
	c := h.r.NewCluster(fmt.Sprint("restored", restoredClusters.Add(1)), 1, fileStore)
	c.Store = h.store
	_, err := restore.Restore(h.r.T.Context(), restore.Options{
		FS: c.Disk(1), Archive: layout.New(h.store), From: name, Dir: inproc.DataDir, Node: 1,
	})
	return c, err
}

// wantRestored checks that a restore of a name has exactly the records of h.
func (h *history) wantRestored(name string) {
	h.r.T.Helper()
	c, err := h.restore(name)
	testkit.NoErr(h.r.T, err)
	c.Start(1)
	c.AwaitReady()
	h.wantRecords(c)
	c.Stop(1)
}

// want checks the records, the state of the backup, and the level of the problem about histories, "" for none.
func (h *history) want(state, level string) {
	h.r.T.Helper()
	h.wantRecords(h.Cluster)
	var got api.Health
	testkit.NoErr(h.r.T, h.Get(1, "/v1/health", &got))
	var p api.Problem
	if at := slices.IndexFunc(got.Problems, func(p api.Problem) bool { return p.Kind == "backup_history" }); at >= 0 {
		p = got.Problems[at]
	}
	if got.Backup.State != state || p.Level != level {
		h.r.T.Errorf("%s: the backup is %s, want %s and the level %q: %+v", h.Host(1), got.Backup.State, state, level,
			got.Problems)
	}
}

// wantUntouched checks that h has only knocked at the first folder, and written marks there.
func (h *history) wantUntouched() {
	h.r.T.Helper()
	h.link.mu.Lock()
	defer h.link.mu.Unlock()
	for _, name := range h.link.changed {
		if folder, isMark := layout.FolderOfObject(name); folder == h.id && !isMark && name != h.id+"/fence/knock" {
			h.r.T.Errorf("%s has changed %s", h.Host(1), name)
		}
	}
}

func (h *history) backUp() (err error) {
	var got api.CheckpointList
	testkit.NoErr(h.r.T, h.Post(1, "/v1/snapshots?upload=true", &got))
	for _, row := range got.Checkpoints {
		if row.Error != "" {
			err = errors.New(row.Error)
		}
	}
	return err
}

// TestCopyBesideItsOriginal: also a copy that is as new as the store gets no folder from a running original, and
// removes nothing there. No confirmation changes that.
func TestCopyBesideItsOriginal(t *testing.T) {
	for name, meanwhile := range map[string]string{"fresh": "", "old": "aa"} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, 3, func(a *history) {
				b := a.snapshot("b")
				if meanwhile != "" {
					a.write(meanwhile)
				}
				b.start()
				b.produce("bbb")
				a.write("aaa")
				b.wantRefusal("backup forget", b.Post(1, "/v1/snapshots/forget?topic=t", nil), "is a copy")
				b.wantRefusal("the confirmation", b.confirmRestored(), "is running")
				sleepUntil(40)

				b.wantUntouched()
				a.want(api.BackupComplete, "")
				b.want(api.BackupAtRisk, "")
				b.wantWait(api.LevelNote, "copies.md")
				a.wantRestored(a.id)
			})
		})
	}
}

// TestDisksGoBack: the snapshot is of a running node, so only the token of a later backup shows the other history. The
// store is down until the node has passed its former indexes and terms.
func TestDisksGoBack(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		b, again := a.snapshot("b"), a.snapshot("c")
		a.write("aa")
		a.Kill(1)

		b.link.down.Store(true)
		for range 3 {
			b.Stop(1)
			b.start()
			b.produce("bbb")
		}
		b.link.down.Store(false)
		b.wantRefusal("backup now", b.backUp(), "confirm restored")
		testkit.NoErr(t, errors.Join(b.confirmRestored(), b.backUp()))
		sleepUntil(40)

		b.wantUntouched()
		b.want(api.BackupComplete, api.LevelNote)
		b.wantRestored(a.id)
		a.wantRestored(layout.ExactName(a.id))
		if c := b.describe(); len(c.Ancestors) > 0 {
			t.Errorf("the remote segments of %v are not copied", c.Ancestors)
		}
		if err := b.holdAt09(); !errors.Is(err, metadata.ErrInvalidRequest) {
			t.Error("release 0.9 may write to the folder of the other history")
		}

		b.Kill(1)
		again.start()
		testkit.NoErr(t, again.confirmRestored())
		again.write("c")
		again.wantRestored(a.id)
	})
}

// TestStoppedOriginalReturns: its silence has cost it nothing, and no restore guesses.
func TestStoppedOriginalReturns(t *testing.T) {
	for name, meanwhile := range map[string]string{"the copy takes the folder": "", "the copy is behind": "aa"} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, 1, func(a *history) {
				b := a.snapshot("b")
				if meanwhile != "" {
					a.write(meanwhile)
				}
				a.Stop(1)
				b.start()
				testkit.NoErr(t, b.confirmRestored())
				b.write("bbb")
				b.Stop(1)
				a.start()
				testkit.NoErr(t, a.confirmRestored())
				b.start()
				a.write("aaa")

				for _, h := range []*history{a, b} {
					h.want(api.BackupComplete, api.LevelWarning)
					h.wantRestored(h.name())
				}
				if _, err := a.restore(a.id); err == nil || !strings.Contains(err.Error(), b.name()) {
					t.Errorf("a restore of the cluster id: %v", err)
				}
			})
		})
	}
}

func TestTwoHistoriesStartAtOnce(t *testing.T) {
	withHistory(t, 3, func(a *history) {
		a.Stop(a.nodes...)
		b := a.snapshot("b")
		a.Start(a.nodes...)
		b.start()
		a.AwaitReady()
		a.produce("aaa")
		b.write("bbb")

		winner, loser := a, b
		if a.describe().Unconfirmed {
			winner, loser = b, a
		}
		loser.wantWait(api.LevelNote, "copies.md")
		loser.want(api.BackupAtRisk, "")
		winner.want(api.BackupComplete, "")
		winner.wantRestored(a.id)
	})
}

// TestOriginalMissesTheKnock: it has run all the time, so a restore chooses it although it has lost its folder.
func TestOriginalMissesTheKnock(t *testing.T) {
	withHistory(t, 3, func(a *history) {
		b := a.snapshot("b")
		a.link.down.Store(true)
		a.produce("aa")
		b.start()
		b.write("bbb")
		a.link.changed = nil
		a.link.down.Store(false)
		a.write("aa")
		sleepUntil(40)
		if err := b.Post(1, "/v1/snapshots/forget?topic=t", nil); err == nil {
			t.Error("the copy removes objects in the folder of its original")
		}

		a.wantUntouched()
		a.want(api.BackupComplete, api.LevelNote)
		b.want(api.BackupAtRisk, "")
		b.wantWait(api.LevelNote, "copies.md")
		a.wantRestored(a.id)
		b.wantRestored(b.name())

		// The copy may replace an original that has ended.
		b.wantRefusal("the confirmation", b.confirmRestored(), "is running")
		a.Stop(a.nodes...)
		testkit.NoErr(t, b.confirmRestored())
		b.write("b")
		b.want(api.BackupComplete, api.LevelNote)
		b.wantRestored(a.id)
	})
}

// TestFaultsAreNoSecondWriter also takes the cluster back to the version of 0.9, and forward again.
func TestFaultsAreNoSecondWriter(t *testing.T) {
	withHistory(t, 3, func(a *history) {
		crash := func() {
			a.Crash(a.nodes...)
			a.start()
		}
		for _, fault := range []*atomic.Bool{&a.link.losing, &a.link.down} {
			fault.Store(true)
			a.write("a")
			crash()
			time.Sleep(15 * time.Second)
			crash()
			fault.Store(false)
			a.write("a")
		}

		a.Stop(2)
		a.Node(2).Disk = vfs.NewCrashableMem()
		a.Start(2)
		a.write("a")

		tokens := a.store.Names(a.id + "/fence/0")
		a.store.Flip(tokens[len(tokens)-1], 20)
		crash()
		a.write("a")

		testkit.NoErr(t, errors.Join(a.backUp(), a.holdAt09(), a.backUp()))
		crash()
		a.write("a")
		a.want(api.BackupComplete, "")
		testkit.NoErr(t, a.Post(1, "/v1/cluster/upgrade/finalize", nil))
		a.write("a")

		a.want(api.BackupComplete, "")
		if folders := testkit.Must(layout.New(a.store).Clusters(t.Context())); len(folders) != 1 {
			t.Errorf("the store has the folders %v", folders)
		}
		a.wantRestored(a.id)
	})
}

// TestDisksGoBackDuringAHold: without tokens, a backup beyond the log shows the other history.
func TestDisksGoBackDuringAHold(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		testkit.NoErr(t, a.holdAt09())
		time.Sleep(10 * time.Second)
		b := a.snapshot("b")
		a.write("aaaaaa")
		a.Kill(1)

		b.start()
		b.write("b")
		b.want(api.BackupAtRisk, "")
		testkit.NoErr(t, b.Post(1, "/v1/cluster/upgrade/finalize", nil))
		sleepUntil(40)
		b.wantWait(api.LevelNote, "confirm restored")
		testkit.NoErr(t, b.confirmRestored())
		sleepUntil(40)
		b.want(api.BackupComplete, api.LevelNote)
		b.wantRestored(a.id)
	})
}

// TestUndoneBackupIsNoSource: the folder still has the token of the undone history, and no node has seen that yet.
func TestUndoneBackupIsNoSource(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		group := ident.RaftGroupID(a.describe().Topics[0].Partitions[0].RaftGroupID)
		isSource := func(h *history) bool {
			backups := testnode.Broker(h.Cluster, 1).Source().Backups.(*backup.Service)
			copies, _ := backups.Copies(t.Context(), group)
			return len(copies) > 0
		}
		b := a.snapshot("b")
		a.write("aa")
		if !isSource(a) {
			t.Fatal("its own backup is no source")
		}
		a.Kill(1)

		b.link.down.Store(true)
		b.start()
		b.link.down.Store(false)
		if isSource(b) {
			t.Error("the undone backup is a source")
		}
	})
}
