//go:build integration

package restore

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/raft/raftlog"
)

const archived = "AbCdEfGhIjKlMnOpQrStUv" // the lost cluster

// pinned reads the files of a directory.
type pinned struct {
	fs  vfs.FS
	dir string
}

func (p pinned) ReadPinned(_ context.Context, file string, b []byte, off int64) error {
	f := must(p.fs.Open(path.Join(p.dir, file)))
	return errors.Join(vfs.ReadFullAt(f, b, off), f.Close())
}

// upload copies checkpoints of a stopped node into the bucket, those for which want returns true.
func upload(t *testing.T, disk vfs.FS, b bucket.Bucket, want func(raftgroup.Spec) bool) {
	t.Helper()
	log := must(raftlog.Open(raftlog.Options{
		FS: disk, Dir: path.Join(testDir, "raftlog"), DirectoryID: identityOf(t, disk).DirectoryID, MaxBytes: 1 << 40,
	}))
	cl := must(layout.New(b).Cluster(archived))
	replicas := path.Join(testDir, "replicas")
	img := metadata.NewCache()
	for _, m := range salvage.Survey(disk, replicas, log) {
		if !want(m.Spec) {
			continue
		}
		gens := must(checkpoint.Generations(disk, raftgroup.ReplicaDir(replicas, m.Spec)))
		dir := gens[len(gens)-1].Dir
		ck, blob, err := checkpoint.Read(disk, dir)
		noErr(t, err)
		size := must(disk.Stat(path.Join(dir, checkpoint.FileName))).Size()
		files := append([]checkpoint.DataFile{{Name: checkpoint.FileName, Size: size}}, ck.Files...)
		info := layout.Info{
			Name: m.Spec.Name, Topic: m.Spec.Topic, Partition: m.Spec.Partition, Key: m.Spec.Key, Kind: m.Spec.Kind,
			Index: ck.Point.Index, Term: ck.Point.Term, Node: 1, LogStartOffset: -1, NextOffset: -1,
		}
		if m.Spec.Kind == ident.KindMetadata {
			must(metadata.Open(img)(disk, "", blob, nil))
		} else if topic := img.Image().Topic(m.Spec.Topic); topic != nil {
			info.TopicID = topic.ID.String()
		} else if m.Spec.Kind == ident.KindPartition {
			info.TopicID = topicOf(t, m.Spec).String()
		}
		claim := must(cl.Claim(t.Context(), m.Spec.Group, m.Term+3, 1, layout.WriteOptions{}))
		must(claim.Upload(t.Context(), info, files, pinned{disk, dir}))
	}
	noErr(t, log.Close())
}

// topicOf reads the topic's id out of a directory name.
func topicOf(t *testing.T, spec raftgroup.Spec) (id metadata.TopicID) {
	t.Helper()
	digits, _, _ := strings.Cut(spec.Key, "-")
	if n := copy(id[:], must(hex.DecodeString(digits))); n != len(id) {
		t.Fatalf("key %s", spec.Key)
	}
	return id
}

func everything(raftgroup.Spec) bool { return true }

func restore(t *testing.T, disk vfs.FS, b bucket.Bucket, dry bool) (*Report, error) {
	t.Helper()
	return Restore(t.Context(), Options{FS: disk, Archive: layout.New(b), Dir: testDir, Node: 1, DryRun: dry})
}

func rowOf(t *testing.T, rep *Report, group string) RaftGroup {
	t.Helper()
	for _, g := range rep.RaftGroups {
		if g.RaftGroup == group {
			return g
		}
	}
	t.Fatalf("no %s in %+v", group, rep.RaftGroups)
	return RaftGroup{}
}

// serves runs the restored node and checks its records and the committed offset.
func serves(t *testing.T, disk vfs.FS, records, committed int64) {
	t.Helper()
	cl, stop := node(t, disk)
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	r := cl.ProduceSync(ctx, kgo.StringRecord("new"))
	noErr(t, r.FirstErr())
	if r[0].Record.Offset != records {
		t.Fatalf("the next record has offset %d, want %d", r[0].Record.Offset, records)
	}
	o, ok := must(kadm.NewClient(cl).FetchOffsets(ctx, "g")).Lookup("orders", 0)
	if got := o.At; ok != (committed >= 0) || (ok && got != committed) {
		t.Fatalf("committed offset %+v", o)
	}
	read := must(kgo.NewClient(kgo.SeedBrokers(kadmSeed(cl)), kgo.ConsumeTopics("orders"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())))
	defer read.Close()
	for n := int64(0); n <= records; {
		fs := read.PollFetches(ctx)
		noErr(t, fs.Err())
		fs.EachRecord(func(r *kgo.Record) {
			if r.Offset != n || (n < records && !strings.HasPrefix(string(r.Value), fmt.Sprintf("%d ", n))) {
				t.Fatalf("record %d at %d is %.20q", n, r.Offset, r.Value)
			}
			n++
		})
	}
}

// TestRestore: a lost node's archive becomes a new cluster with the same records and offsets.
func TestRestore(t *testing.T) {
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	disk := vfs.NewCrashableMem()
	dry, err := restore(t, disk, b, true)
	noErr(t, err)
	if _, err := disk.Stat(testDir); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the dry run made a directory: %v", err)
	}
	rep, err := restore(t, disk, b, false)
	noErr(t, err)
	whole := rep.Count(Kept) == 4 && len(rep.RaftGroups) == 4 && len(rep.Notes) == 0
	if !whole || rep.OldCluster != archived || rep.NewCluster == archived {
		t.Fatalf("%+v", rep)
	}
	for i, g := range rep.RaftGroups {
		d := dry.RaftGroups[i]
		same := d.RaftGroup == g.RaftGroup && d.Outcome == g.Outcome && d.ToIndex == g.ToIndex
		if !same || d.NewTerm != g.NewTerm || d.NewReplica != g.NewReplica {
			t.Fatalf("made %+v, the dry run said %+v", g, d)
		}
		if g.NewTerm <= g.Term {
			t.Fatalf("%+v", g)
		}
	}
	disk = disk.CrashClone(vfs.CrashCloneCfg{})
	holds(t, disk, rep.NewCluster, records)
	serves(t, disk, records, 150)
	_, err = restore(t, disk, b, false)
	testkit.GoldenErr(t, "over the data of a node", err, testkit.MaskPattern(`cluster \S+$`, "cluster <id>"))
}

// TestRestoreAsAnotherNode: a node that the old cluster did not have takes the seats.
func TestRestoreAsAnotherNode(t *testing.T) {
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	disk := vfs.NewCrashableMem()
	rep := must(Restore(t.Context(), Options{FS: disk, Archive: layout.New(b), Dir: testDir, Node: 9}))
	if rep.Node != 9 || !slices.Equal(rep.Nodes, []int32{1}) || rep.Count(Kept) != 4 {
		t.Fatalf("%+v", rep)
	}
	cl, stop := nodeWith(t, disk, "node.id", "9")
	defer stop()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	r := cl.ProduceSync(ctx, kgo.StringRecord("new"))
	noErr(t, r.FirstErr())
	if r[0].Record.Offset != records {
		t.Fatalf("the next record has offset %d, want %d", r[0].Record.Offset, records)
	}
}

// TestRestoreWithoutATopicsBackup: the metadata names the topic, so it starts empty.
func TestRestoreWithoutATopicsBackup(t *testing.T) {
	old, _ := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, func(s raftgroup.Spec) bool { return s.Kind != ident.KindPartition })
	disk := vfs.NewCrashableMem()
	rep, err := restore(t, disk, b, false)
	noErr(t, err)
	if g := rowOf(t, rep, "orders-0"); g.Outcome != Lost || g.NextOffset != 0 || len(g.Notes) != 1 ||
		rep.Count(Kept) != 3 {
		t.Fatalf("%+v", g)
	}
	serves(t, disk, 0, 0) // rule P5
}

// TestRestoreOfOlderMetadata: topics that were created after the metadata's backup are restored too.
func TestRestoreOfOlderMetadata(t *testing.T) {
	first := vfs.NewCrashableMem()
	cl, stop := node(t, first)
	must(kadm.NewClient(cl).ListBrokers(t.Context())) // it serves: it has registered
	stop()
	b := buckettest.NewMem()
	upload(t, first, b, func(s raftgroup.Spec) bool { return s.Kind == ident.KindMetadata })
	old, records := survivor(t, true)
	upload(t, old, b, func(s raftgroup.Spec) bool { return s.Kind != ident.KindMetadata })
	disk := vfs.NewCrashableMem()
	rep, err := restore(t, disk, b, false)
	noErr(t, err)
	g := rowOf(t, rep, "orders-0")
	if g.Outcome != Kept || g.NextOffset != records || len(g.Notes) != 1 {
		t.Fatalf("%+v", g)
	}
	testkit.Golden(t, "note", g.Notes[0])
	if rep.Count(Kept) != 4 {
		t.Fatalf("%+v", rep)
	}
	serves(t, disk, records, 150)
}

// TestRestoreFallsBack: a corrupt newest backup is passed over for the one before, and named.
func TestRestoreFallsBack(t *testing.T) {
	old, _ := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	before := b.Names("")
	cl, stop := node(t, old)
	r := cl.ProduceSync(t.Context(), kgo.StringRecord("1 more"))
	noErr(t, r.FirstErr())
	records := r[0].Record.Offset
	stop()
	upload(t, old, b, func(s raftgroup.Spec) bool { return s.Kind == ident.KindPartition })
	var fresh []string
	for _, name := range b.Names("") {
		if !slices.Contains(before, name) && strings.Contains(name, "/objects/") {
			fresh = append(fresh, name)
		}
	}
	if len(fresh) == 0 {
		t.Fatal("the second upload sent nothing")
	}
	for _, name := range fresh {
		b.Flip(name, 3)
	}
	disk := vfs.NewCrashableMem()
	rep, err := restore(t, disk, b, false)
	noErr(t, err)
	g := rowOf(t, rep, "orders-0")
	if g.Outcome != Kept || g.NextOffset != records || len(g.Notes) != 1 {
		t.Fatalf("%+v", g)
	}
	testkit.GoldenStep(t, "note", g.Notes[0], testkit.MaskPattern(`\d+`, "<n>"),
		testkit.MaskPattern(`: .*`, ": <cause>"))
	if !strings.Contains(g.Notes[0], "/objects/") {
		t.Fatalf("%+v", g)
	}
	for _, name := range fresh { // gone altogether: seen without reading
		b.Lose(name)
	}
	dry, err := restore(t, vfs.NewCrashableMem(), b, true)
	noErr(t, err)
	if g := rowOf(t, dry, "orders-0"); g.Outcome != Kept || g.ToIndex != rowOf(t, rep, "orders-0").ToIndex ||
		len(g.Notes) != 1 {
		t.Fatalf("%+v", g)
	}
}

// TestRestoreOfANewerRelease: a backup that a newer release wrote is not corrupt, and no older one stands for it.
func TestRestoreOfANewerRelease(t *testing.T) {
	old, _ := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	before := b.Names("")
	cl, stop := node(t, old)
	noErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord("1 more")).FirstErr())
	stop()
	upload(t, old, b, func(s raftgroup.Spec) bool { return s.Kind == ident.KindPartition })
	newer := 0
	for _, name := range b.Names("") {
		if m := bytes.Clone(b.Bytes(name)); !slices.Contains(before, name) && bytes.HasPrefix(m, []byte("chronarc")) {
			m[8] = 100 // the version, behind the magic
			noErr(t, b.Put(t.Context(), name, m))
			newer++
		}
	}
	if newer == 0 {
		t.Fatal("the second upload wrote no manifest")
	}
	if _, err := restore(t, vfs.NewCrashableMem(), b, false); !errors.Is(err, codec.ErrNewer) {
		t.Fatalf("restored: %v", err)
	}
}

// TestRestoreGoesOnAboveEveryTerm: the new terms lie above every term that a leader had, also if its backup
// cannot be read or it uploaded none. Clients drop records with a lower leader epoch than they have seen.
func TestRestoreGoesOnAboveEveryTerm(t *testing.T) {
	old, _ := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	const last = 5000
	cl := must(layout.New(b).Cluster(archived))
	for _, g := range must(cl.RaftGroups(t.Context())) {
		must(cl.Claim(t.Context(), g, last, 1, layout.WriteOptions{}))
	}
	check := func(outcome Outcome) {
		t.Helper()
		for _, dry := range []bool{true, false} {
			rep := must(restore(t, vfs.NewCrashableMem(), b, dry))
			if g := rowOf(t, rep, "orders-0"); g.Outcome != outcome {
				t.Fatalf("%+v", g)
			}
			for _, g := range rep.RaftGroups {
				if g.NewTerm != last+salvage.Terms {
					t.Errorf("%s begins in term %d, dry %v", g.RaftGroup, g.NewTerm, dry)
				}
			}
		}
	}
	check(Kept)
	for _, name := range b.Names("") {
		if strings.Contains(name, "/manifests/") && !strings.Contains(name, "/groups/1/") {
			b.Flip(name, 3)
		}
	}
	check(Corrupt)
}

// TestRestoreCrash cuts the power at every point. Then the directory is empty, or waits to be finished, or is complete.
func TestRestoreCrash(t *testing.T) {
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	for _, percent := range []int{0, 50, 100} {
		disk := vfs.NewCrashableMem()
		rng := rand.New(rand.NewPCG(3, uint64(percent)))
		type crash struct {
			point string
			disk  *vfs.MemFS
		}
		var crashes []crash
		seen := map[string]int{}
		invariant.SetPointHook(func(point string) {
			seen[point]++
			if seen[point] > 3 {
				return // each group passes the same points
			}
			crashes = append(crashes,
				crash{point, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})})
		})
		_, err := restore(t, disk, b, false)
		invariant.SetPointHook(nil)
		noErr(t, err)
		crashes = append(crashes, crash{"done", disk.CrashClone(vfs.CrashCloneCfg{})})
		for _, c := range crashes {
			rep, err := restore(t, c.disk, b, false)
			if c.point == "done" || c.point == "recovery.adopted" {
				if !isNotEmpty(err) {
					t.Fatalf("%d%%, crash at %s: %v", percent, c.point, err)
				}
			} else if err != nil {
				t.Fatalf("%d%%, crash at %s: %v", percent, c.point, err)
			} else if mustBe(c.point) == "under way" != rep.Resumed && mustBe(c.point) != "" {
				t.Fatalf("%d%%, crash at %s: resumed %v", percent, c.point, rep.Resumed)
			}
			now := c.disk.CrashClone(vfs.CrashCloneCfg{})
			holds(t, now, identityOf(t, now).Cluster, records)
		}
	}
}

func TestRestoreRefuses(t *testing.T) {
	old, _ := survivor(t, true)
	full := buckettest.NewMem()
	upload(t, old, full, everything)
	noMeta := buckettest.NewMem()
	upload(t, old, noMeta, func(s raftgroup.Spec) bool { return s.Kind == ident.KindPartition })
	two := buckettest.NewMem()
	upload(t, old, two, everything)
	noErr(t, two.Put(t.Context(), "other/groups/1/terms/x", []byte("x")))
	down := buckettest.NewMem()
	upload(t, old, down, everything)
	broken := errors.New("no route to host")
	down.Fault(func(buckettest.Op, string) error { return broken })
	used := vfs.NewCrashableMem()
	noErr(t, vfs.MkdirAllSync(used, path.Join(testDir, "photos")))
	for _, tc := range []struct {
		name string
		b    bucket.Bucket
		disk vfs.FS
		node ident.NodeID
		from string
	}{
		{"an empty archive", buckettest.NewMem(), nil, 1, ""},
		{"no metadata", noMeta, nil, 1, ""},
		{"two clusters", two, nil, 1, ""},
		{"a cluster that is not there", full, nil, 1, "absent"},
		{"no node id", full, nil, 0, ""},
		{"a directory in use", full, used, 1, ""},
		{"a store that does not answer", down, nil, 1, ""},
	} {
		for _, dry := range []bool{true, false} {
			disk := tc.disk
			if disk == nil {
				disk = vfs.NewCrashableMem()
			}
			_, err := Restore(t.Context(), Options{
				FS: disk, Archive: layout.New(tc.b), From: tc.from, Dir: testDir, Node: tc.node, DryRun: dry,
			})
			// The order of the clusters in a table is that of their random ids.
			testkit.GoldenErr(t, tc.name, err, testkit.MaskPattern(`(?s)\n.*`, " <table>"))
			if _, err := disk.Stat(path.Join(testDir, "store.id")); err == nil {
				t.Errorf("%s: a store was made", tc.name)
			}
		}
	}
}

func TestRestoreOfAStoreWithoutRecoveryPoints(t *testing.T) {
	old, _ := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	_, err := Restore(t.Context(),
		Options{FS: vfs.NewCrashableMem(), Archive: layout.New(b), Dir: testDir, Node: 1, At: time.Now()})
	if !errors.Is(err, layout.ErrNoRecoveryPoints) {
		t.Errorf("got %v", err)
	}
}

// TestDateOfUsers holds rule A24 of the design of security: the report has the date of the users and ACLs that were
// kept.
func TestDateOfUsers(t *testing.T) {
	cache := metadata.NewCache()
	sm := must(metadata.Open(cache)(nil, "", nil, nil))
	members := []metadata.GenesisMember{{Node: 1, DirectoryID: ident.NewDirectoryID(), Replica: 1}}
	k := &builder{img: cache.Image(), rep: &Report{}}
	k.dateUsers()
	if len(k.rep.Notes) > 0 {
		t.Errorf("without users: %q", k.rep.Notes)
	}
	at := time.Date(2026, 3, 1, 12, 30, 0, 0, time.UTC)
	superuser := true
	for i, cmd := range []metadata.Command{
		&metadata.Genesis{ClusterID: "c", Members: members, Coordinators: 1},
		&metadata.AlterUsers{
			Users:  []metadata.UserChange{{Name: "admin", Superuser: &superuser}},
			Secret: metadata.NewSecret(),
			At:     at.UnixMilli(),
		},
	} {
		res := must(sm.Apply([]raftgroup.Entry{{Index: ident.Index(i + 1), Data: must(metadata.Encode(cmd))}}))
		noErr(t, res[0].(*metadata.Reply).Err)
	}
	k.img = cache.Image()
	k.dateUsers()
	if len(k.rep.Notes) != 1 || !strings.Contains(k.rep.Notes[0], "2026-03-01 12:30:00 UTC") {
		t.Errorf("%q", k.rep.Notes)
	}
}

// Rule M2 of mirrors: a copy that is lost begins again in a term above the epochs of its source.
func TestLostCopyBeginsAboveItsSource(t *testing.T) {
	source, stopSource := node(t, vfs.NewCrashableMem())
	defer stopSource()
	must(kadm.NewClient(source).CreateTopic(t.Context(), 1, 1, nil, "orders"))
	noErr(t, source.ProduceSync(t.Context(), kgo.StringRecord("first")).FirstErr())

	old, addr := vfs.NewCrashableMem(), testkit.Addr(t)
	cl, stop := nodeWith(t, old, "admin.listen", addr)
	must(kadm.NewClient(cl).ListBrokers(t.Context()))
	req := must(http.NewRequestWithContext(t.Context(), http.MethodPost,
		fmt.Sprintf("http://%s/v1/mirrors/old?from=%s", addr, kadmSeed(source)), nil))
	req.Close = true
	resp := must(http.DefaultClient.Do(req))
	plan := string(must(io.ReadAll(resp.Body)))
	noErr(t, resp.Body.Close())
	stop()
	if !strings.Contains(strings.ReplaceAll(plan, " ", ""), `"done":true`) {
		t.Fatal(plan)
	}

	b := buckettest.NewMem()
	upload(t, old, b, func(s raftgroup.Spec) bool { return s.Kind == ident.KindMetadata })
	rep, err := restore(t, vfs.NewCrashableMem(), b, false)
	noErr(t, err)
	if g := rowOf(t, rep, "orders-0"); g.Outcome != Lost || g.NewTerm < 1_000_000 {
		t.Fatalf("%+v", g)
	}
}

// isNotEmpty reports whether a restore has refused a directory with data. Only that refusal points to a recovery.
func isNotEmpty(err error) bool { return strings.Contains(hint.Of(err), "chronik cluster recover") }
