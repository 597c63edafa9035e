//go:build integration

package restore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const testDir = inproc.DataDir

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func noErr(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node runs a broker alone over fsys until the returned func is called.
func node(t *testing.T, fsys vfs.FS) (*kgo.Client, func()) {
	return nodeWith(t, fsys, "snapshot.threshold_entries", "30")
}

// nodeWith is node with one setting.
func nodeWith(t *testing.T, fsys vfs.FS, setting, value string) (*kgo.Client, func()) {
	t.Helper()
	c := inproc.Real(t, testnode.StartMoved).NewCluster("alone", 1, map[string]string{
		"cluster.peers": "", "raftlog.max_bytes": "8MiB", "group.partitions": "2", setting: value,
	})
	c.Node(1).FS = fsys
	c.Start(1)
	// Right after the start, the coordinator shards have no leader yet. The default of 20 tries would wait only 0.4 s.
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.MaxBufferedRecords(1), kgo.RequestRetries(1500),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	return cl, func() {
		cl.Close()
		c.Stop(1)
	}
}

// survivor is the disk of a node, cut off from power after records were acknowledged and an offset committed.
// The topic has full segments beside the one that is written to.
// If it was stopped, its checkpoints are as new as its log.
func survivor(t *testing.T, stopped bool) (*vfs.MemFS, int64) {
	t.Helper()
	disk := vfs.NewCrashableMem()
	cl, stop := node(t, disk)
	adm := kadm.NewClient(cl)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	small := "8192"
	must(adm.CreateTopic(ctx, 1, 1, map[string]*string{"segment.bytes": &small}, "orders"))
	n := int64(0)
	// the topic's settings reach apply a moment after its creation
	for ; n < 200 || segments(t, disk, "replicas") < 4; n++ {
		noErr(t, cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprintf("%d %s", n, strings.Repeat("x", 100)))).FirstErr())
	}
	os := kadm.Offsets{}
	os.AddOffset("orders", 0, 150, -1)
	noErr(t, must(adm.CommitOffsets(ctx, "g", os)).Error())
	if stopped {
		stop()
		return disk.CrashClone(vfs.CrashCloneCfg{}), n
	}
	defer stop()
	return disk.CrashClone(vfs.CrashCloneCfg{}), n
}

// holds checks the content of a data directory, without changing it.
func holds(t *testing.T, disk vfs.FS, cluster string, records int64) *Report {
	t.Helper()
	rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: true})
	noErr(t, err)
	if rep.Resumed || rep.OldCluster != cluster {
		t.Fatalf("%+v", rep)
	}
	found := 0
	for _, g := range rep.RaftGroups {
		if g.Outcome != Kept || len(g.Notes) > 0 {
			t.Fatalf("%+v", g)
		}
		if g.Topic == "orders" {
			found++
			if g.NextOffset != records || g.LogStart != 0 {
				t.Fatalf("%+v", g)
			}
		}
	}
	if found != 1 || len(rep.RaftGroups) != 4 {
		t.Fatalf("%+v", rep.RaftGroups)
	}
	return rep
}

// oldAgain puts the parts that a recovery left aside back in place, as an operator could.
func oldAgain(t *testing.T, disk vfs.FS) {
	t.Helper()
	for _, name := range must(vfs.List(disk, testDir)) {
		if what, _, ok := strings.Cut(name, identity.BeforeSuffix); ok {
			noErr(t, disk.RemoveAll(path.Join(testDir, what)))
			noErr(t, disk.Rename(path.Join(testDir, name), path.Join(testDir, what)))
		}
	}
}

// TestRecover: a new cluster with the same records and offsets; the old one is still there, aside.
func TestRecover(t *testing.T) {
	disk, records := survivor(t, false)
	before := holds(t, disk, identityOf(t, disk).Cluster, records)
	if n := segments(t, disk, "replicas"); n < 3 {
		t.Fatalf("%d segments: the test needs full ones beside the last", n)
	}
	old := contents(t, disk, testDir)
	rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
	noErr(t, err)
	if rep.NewCluster == rep.OldCluster || rep.NewDirectoryID == rep.OldDirectoryID || rep.Count(Kept) != 4 ||
		len(rep.Aside) != 2 {
		t.Fatalf("%+v", rep)
	}
	for i, g := range rep.RaftGroups {
		if b := before.RaftGroups[i]; g.ToIndex != b.ToIndex || g.NewTerm <= b.Term || g.NewReplica != b.NewReplica ||
			g.NextOffset != b.NextOffset {
			t.Fatalf("made %+v, the dry run said %+v", g, b)
		}
	}
	aside := disk.CrashClone(vfs.CrashCloneCfg{})
	// The new node writes on; none of it may reach the old files.
	cl, stop := node(t, disk)
	adm := kadm.NewClient(cl)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for i := range 50 {
		r := cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint("new ", i)))
		noErr(t, r.FirstErr())
		if got := r[0].Record.Offset; got != records+int64(i) {
			t.Fatalf("offset %d after %d records", got, records+int64(i))
		}
	}
	if o, ok := must(adm.FetchOffsets(ctx, "g")).Lookup("orders", 0); !ok || o.At != 150 {
		t.Fatalf("committed offset %+v", o)
	}
	read := must(kgo.NewClient(kgo.SeedBrokers(kadmSeed(cl)), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())))
	defer read.Close()
	for n := int64(0); n < records+50; {
		fs := read.PollFetches(ctx)
		noErr(t, fs.Err())
		fs.EachRecord(func(r *kgo.Record) {
			want := fmt.Sprintf("%d ", n)
			if n >= records {
				want = fmt.Sprint("new ", n-records)
			}
			if !strings.HasPrefix(string(r.Value), want) || r.Offset != n {
				t.Fatalf("record %d is %.20q", n, r.Value)
			}
			n++
		})
	}
	stop()
	for _, name := range rep.Aside {
		part, _, _ := strings.Cut(name, identity.BeforeSuffix)
		kept := strings.ReplaceAll(contents(t, disk, path.Join(testDir, name)), path.Join(testDir, name),
			path.Join(testDir, part))
		if !strings.Contains(old, kept) {
			t.Fatalf("the old %s was written to", part)
		}
	}
	for _, d := range []*vfs.MemFS{
		aside, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}),
	} {
		oldAgain(t, d)
		holds(t, d, rep.OldCluster, records)
	}
}

// TestRecoverAfterARenewal: a survivor that was started once when its raftlog was gone, or was another data
// directory's, has a new identity and no log of its own, and all it had. A log that a start put aside is taken up, if
// it was this data directory's.
func TestRecoverAfterARenewal(t *testing.T) {
	for what, c := range map[string]struct {
		corruption func(fsys vfs.FS) error
		lost       bool // the log, and so the entries behind the checkpoints
	}{
		"gone": {func(fsys vfs.FS) error { return fsys.RemoveAll(testDir + "/raftlog") }, true},
		"foreign": {func(fsys vfs.FS) error {
			if err := fsys.RemoveAll(testDir + "/raftlog"); err != nil {
				return err
			}
			l, err := raftlog.Open(raftlog.Options{
				FS:          fsys,
				Dir:         testDir + "/raftlog",
				DirectoryID: ident.NewDirectoryID(),
				Create:      true,
				FileBytes:   256 << 10,
				MaxBytes:    8 << 20,
			})
			if err != nil {
				return err
			}
			return l.Close()
		}, true},
		"put aside": {func(fsys vfs.FS) error {
			return fsys.Rename(testDir+"/raftlog", testDir+"/raftlog.lost-"+identityOf(t, fsys).DirectoryID.String())
		}, false},
	} {
		t.Run(what, func(t *testing.T) {
			disk, records := survivor(t, c.lost)
			old := identityOf(t, disk)
			noErr(t, c.corruption(disk))
			renew(t, disk)
			if id := identityOf(t, disk); id.DirectoryID == old.DirectoryID || id.State != identity.Blank {
				t.Fatalf("not renewed: %+v", id)
			}
			rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
			noErr(t, err)
			if rep.OldCluster != old.Cluster || rep.Count(Kept) != 4 || (len(rep.Notes) > 0) != c.lost {
				t.Fatalf("%+v", rep)
			}
			holds(t, disk, rep.NewCluster, records)
			serves(t, disk, records, 150)
		})
	}
}

// A recovery from a truncated Raft log reports a loss for each partition. A replica whose creation record is lost is
// recovered from its checkpoint.
func TestRecoverNamesTheLossOfAnUnsureLog(t *testing.T) {
	const name = testDir + "/raftlog/"
	for _, keeps := range []int{8 << 10, 64 << 10} {
		disk, records := survivor(t, true)
		logs := slices.DeleteFunc(must(disk.List(name)), func(f string) bool { return !strings.HasSuffix(f, ".log") })
		newest := name + slices.Max(logs)
		noErr(t, vfs.WriteFileSync(disk, newest, must(vfs.ReadFile(disk, newest, 1<<30))[:keeps]))

		rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
		noErr(t, err)
		isNamed := slices.ContainsFunc(rep.Losses, func(l Loss) bool { return l.RaftGroup == "orders-0" })
		if len(rep.Notes) == 0 || !isNamed {
			t.Errorf("with %d bytes: the notes %q, and the losses %+v", keeps, rep.Notes, rep.Losses)
		}
		holds(t, disk, rep.NewCluster, records)
	}
}

// renew starts a node until its data directory has a new identity.
func renew(t *testing.T, fsys vfs.FS) {
	t.Helper()
	_, stop := node(t, fsys)
	stop()
}

func kadmSeed(cl *kgo.Client) string { return cl.OptValue(kgo.SeedBrokers).([]string)[0] }

func identityOf(t *testing.T, disk vfs.FS) identity.Identity {
	t.Helper()
	h := must(identity.Hold(disk, testDir))
	defer func() { noErr(t, h.Close()) }()
	return must(h.Identity())
}

func segments(t *testing.T, disk vfs.FS, part string) int {
	t.Helper()
	n := 0
	for _, r := range must(vfs.List(disk, path.Join(testDir, part))) {
		for _, g := range must(vfs.List(disk, path.Join(testDir, part, r))) {
			names, err := vfs.List(disk, path.Join(testDir, part, r, g))
			if err != nil {
				continue // a file
			}
			for _, name := range names {
				if strings.HasSuffix(name, ".seg") {
					n++
				}
			}
		}
	}
	return n
}

// TestLongRecoverCrash cuts the power on both sides of every durable step, and keeps some, all or none of the
// unsynced bytes. The directory then has its old content, untouched; or the new content; or
// it cannot be opened until the same command has finished it.
func TestLongRecoverCrash(t *testing.T) {
	testkit.Long(t)
	t.Run("killed", func(t *testing.T) { testRecoverCrash(t, false) })
	t.Run("stopped", func(t *testing.T) { testRecoverCrash(t, true) })
}

func testRecoverCrash(t *testing.T, stopped bool) {
	first, records := survivor(t, stopped)
	old := identityOf(t, first)
	for _, percent := range []int{0, 50, 100} {
		disk := first.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))})
		rng := rand.New(rand.NewPCG(3, uint64(percent)))
		type crash struct {
			point string
			disk  *vfs.MemFS
		}
		var crashes []crash
		invariant.SetPointHook(func(point string) {
			chances := 1
			if percent == 50 && strings.HasPrefix(point, "recovery.") {
				chances = 8 // a few names are there or not
			}
			for range chances {
				crashes = append(crashes,
					crash{point, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})})
			}
		})
		_, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
		invariant.SetPointHook(nil)
		noErr(t, err)
		crashes = append(crashes, crash{"done", disk.CrashClone(vfs.CrashCloneCfg{})})
		seen := map[string]int{}
		for _, c := range crashes {
			seen[c.point]++
			kind := crashed(t, c.disk, old, records)
			if must := mustBe(c.point); must != "" && kind != must {
				t.Errorf("%d%%, crash at %s: the directory is %s, want %s", percent, c.point, kind, must)
			}
		}
		for _, p := range []string{
			"recovery.seed", "recovery.announce", "recovery.announced", "recovery.aside", "recovery.swap",
			"recovery.swapped", "recovery.adopt", "recovery.adopted",
		} {
			if seen[p] == 0 {
				t.Errorf("no crash at %s", p)
			}
		}
	}
}

// mustBe is the expected data directory after a crash at a point; "": either one.
func mustBe(point string) string {
	switch point {
	case "recovery.seed", "recovery.announce":
		return "old"
	case "recovery.announced", "recovery.aside", "recovery.swap", "recovery.swapped", "recovery.adopt":
		return "under way"
	case "recovery.adopted", "done":
		return "new"
	}
	return ""
}

// crashed checks a disk after a crash and returns which of the three cases it is.
func crashed(t *testing.T, disk *vfs.MemFS, old identity.Identity, records int64) string {
	t.Helper()
	h := must(identity.Hold(disk, testDir))
	announced, err := h.Announced()
	noErr(t, h.Close())
	kind := "new"
	switch {
	case err == nil:
		kind = "under way"
		if _, err := identity.OpenDataDir(disk, testDir, "", old.Node); !errors.Is(err, identity.ErrRecovering) {
			t.Fatalf("a store in mid-recovery was opened: %v", err)
		}
		rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
		noErr(t, err)
		if !rep.Resumed || rep.NewCluster != announced.Cluster {
			t.Fatalf("%+v", rep)
		}
	case !errors.Is(err, fs.ErrNotExist):
		t.Fatal(err)
	case identityOf(t, disk).DirectoryID == old.DirectoryID:
		kind = "old"
		holds(t, disk, old.Cluster, records)
		rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
		noErr(t, err)
		if rep.Resumed || rep.Count(Kept) != 4 {
			t.Fatalf("%+v", rep)
		}
	}
	// In every case a power cut now leaves the new data directory whole, and the old one aside.
	disk = disk.CrashClone(vfs.CrashCloneCfg{})
	if finishing(t, disk) { // that it was finished was not durable
		must(Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir}))
	}
	now := identityOf(t, disk)
	if now.DirectoryID == old.DirectoryID || now.State != identity.Member {
		t.Fatalf("%+v", now)
	}
	holds(t, disk, now.Cluster, records)
	oldAgain(t, disk)
	holds(t, disk, old.Cluster, records)
	return kind
}

// finishing reports whether a new identity is announced.
func finishing(t *testing.T, disk vfs.FS) bool {
	t.Helper()
	h := must(identity.Hold(disk, testDir))
	defer func() { noErr(t, h.Close()) }()
	_, err := h.Announced()
	return err == nil
}

// TestDryRunChangesNothing: not a byte of the directory.
func TestDryRunChangesNothing(t *testing.T) {
	disk, _ := survivor(t, false)
	// the first one makes the LOCK, as a start does
	_, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: true})
	noErr(t, err)
	before := contents(t, disk, "/")
	_, err = Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: true})
	noErr(t, err)
	if after := contents(t, disk, "/"); after != before {
		t.Fatalf("before:\n%s\nafter:\n%s", before, after)
	}
}

func contents(t *testing.T, disk vfs.FS, dir string) string {
	t.Helper()
	var sb strings.Builder
	for _, name := range must(vfs.List(disk, dir)) {
		full := path.Join(dir, name)
		if st := must(disk.Stat(full)); st.IsDir() {
			sb.WriteString(full + "/\n" + contents(t, disk, full))
		} else {
			fmt.Fprintf(&sb, "%s %x\n", full, must(vfs.ReadFile(disk, full, 1<<30)))
		}
	}
	return sb.String()
}

// TestRecoverPrefersWhatCanBeRead: a log that was put aside lists a replica whose directory is gone, and its entries do
// not make up for the missing checkpoint. A later replica's checkpoint has more than that log, and is used.
func TestRecoverPrefersWhatCanBeRead(t *testing.T) {
	disk, records := survivor(t, false)
	old := identityOf(t, disk)
	names, err := vfs.List(disk, testDir+"/replicas")
	noErr(t, err)
	for _, n := range names { // as if replicas of a later identity had them
		i := strings.LastIndexByte(n, '.')
		if id, err := strconv.Atoi(n[i+1:]); err == nil && !strings.HasPrefix(n, "meta.") {
			noErr(t, disk.Rename(testDir+"/replicas/"+n, testDir+"/replicas/"+n[:i+1]+strconv.Itoa(id+50)))
		}
	}
	noErr(t, disk.Rename(testDir+"/raftlog", testDir+"/raftlog.lost-"+old.DirectoryID.String()))
	renew(t, disk)
	rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: true})
	noErr(t, err)
	for _, g := range rep.RaftGroups {
		if strings.HasPrefix(g.RaftGroup, "orders-") && (g.Outcome != Kept || g.NextOffset < records/2) {
			t.Errorf("%d records; %+v", records, g)
		}
		if strings.HasPrefix(g.RaftGroup, "orders-") {
			testkit.Golden(t, g.RaftGroup, strings.Join(g.Notes, "\n"))
		}
	}
}

// awaitCoordinator returns when the coordinator of a group is elected and loaded. A node is ready before that. The client
// repeats these two requests meanwhile, but not those for share groups.
func awaitCoordinator(t *testing.T, adm *kadm.Client, group string) {
	t.Helper()
	noErr(t, adm.FindGroupCoordinators(t.Context(), group).Error())
	_, _ = adm.FetchOffsets(t.Context(), group) // a share group has none
}

// The groups have read records that never reached the survivor. New records get their offsets.
func TestRecoveredGroupsSkipNoNewRecords(t *testing.T) {
	disk, ctx := vfs.NewCrashableMem(), t.Context()
	cl, stop := node(t, disk)
	adm, ahead := kadm.NewClient(cl), kadm.Offsets{}
	must(adm.CreateTopic(ctx, 1, 1, nil, "orders"))
	noErr(t, cl.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr())
	ahead.AddOffset("orders", 0, 5, -1)
	noErr(t, adm.CommitAllOffsets(ctx, "billing", ahead))
	awaitCoordinator(t, adm, "jobs")
	noErr(t, must(adm.AlterShareGroupOffsets(ctx, "jobs", ahead)).Error())
	stop()
	must(Recover(ctx, RecoverOptions{FS: disk, Dir: testDir}))
	cl, stop = node(t, disk)
	defer stop()
	adm = kadm.NewClient(cl)
	awaitCoordinator(t, adm, "billing")
	awaitCoordinator(t, adm, "jobs")
	committed, _ := must(adm.FetchOffsets(ctx, "billing")).Lookup("orders", 0)
	start := must(adm.DescribeShareGroupOffsets(ctx, "jobs"))["jobs"].Offsets["orders"][0]
	if committed.At != 1 || start.StartOffset != 1 {
		t.Errorf("the groups go on at %+v and %+v, and the log ends at 1", committed, start)
	}
}

func TestDroppedMovesAreNamed(t *testing.T) {
	cache := metadata.NewCache()
	sm := must(metadata.Open(cache)(nil, "", nil, nil))
	members := []metadata.GenesisMember{{Node: 1, DirectoryID: ident.NewDirectoryID(), Replica: 1}}
	genesis := must(metadata.Encode(&metadata.Genesis{ClusterID: "c", Members: members, Coordinators: 1}))
	must(sm.Apply([]raftgroup.Entry{{Index: 1, Data: genesis}}))
	b := &builder{img: cache.Image(), rep: &Report{}}
	b.img.Meta.Move = &metadata.Move{Nodes: []ident.NodeID{2}}
	b.agreement = newAgreement(b.img)
	b.completeReport()
	testkit.Golden(t, "notes", strings.Join(b.rep.Notes, "\n"))
}
