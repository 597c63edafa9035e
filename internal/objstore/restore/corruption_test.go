//go:build integration

package restore

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/segment"
)

// flip changes the byte at at(content) of the first file below dir whose path has all of parts.
func flip(t *testing.T, disk vfs.FS, at func([]byte) int, parts ...string) string {
	t.Helper()
	var walk func(dir string) string
	walk = func(dir string) string {
		for _, name := range must(vfs.List(disk, dir)) {
			full := path.Join(dir, name)
			if st := must(disk.Stat(full)); st.IsDir() {
				if found := walk(full); found != "" {
					return found
				}
				continue
			}
			fits := true
			for _, p := range parts {
				fits = fits && strings.Contains(full, p)
			}
			if !fits {
				continue
			}
			b := must(vfs.ReadFile(disk, full, 1<<30))
			if k := at(b); k >= 0 {
				f := must(disk.OpenReadWrite(full))
				must(f.WriteAt([]byte{b[k] ^ 0x40}, int64(k)))
				if next := k + vfs.BlockBytes; strings.HasSuffix(full, ".log") { // its parity would restore one block
					must(f.WriteAt(bytes.Repeat([]byte{0xff}, vfs.BlockBytes), int64(next&^(vfs.BlockBytes-1))))
				}
				noErr(t, errors.Join(f.Sync(), f.Close()))
				return full
			}
		}
		return ""
	}
	found := walk(testDir)
	if found == "" {
		t.Fatalf("no file like %v", parts)
	}
	return found
}

// ordersKey is how the topic's replica directories begin: not like those of other groups.
func ordersKey(t *testing.T, disk vfs.FS) string {
	t.Helper()
	for _, name := range must(vfs.List(disk, path.Join(testDir, "replicas"))) {
		if !strings.HasPrefix(name, "meta") && !strings.HasPrefix(name, "offsets") {
			return name
		}
	}
	t.Fatal("no topic")
	return ""
}

// TestRecoverCorruption: a note names the corrupt file; the rest is kept, and the dry run has the same result.
func TestRecoverCorruption(t *testing.T) {
	first, records := survivor(t, true)
	cl, stop := nodeWith(t, first, "snapshot.threshold_entries", "10000")
	for range 20 { // these are in the log alone
		noErr(t, cl.ProduceSync(t.Context(),
			kgo.StringRecord(fmt.Sprintf("%d %s", records, strings.Repeat("x", 100)))).FirstErr())
		records++
	}
	first = first.CrashClone(vfs.CrashCloneCfg{})
	stop()
	middle := func(b []byte) int { return len(b) / 2 }
	for _, tc := range []struct {
		name       string
		corruption func(disk *vfs.MemFS) string // returns a text that a note must contain
		outcome    Outcome
		next       func(int64) bool
	}{
		{"a full segment", func(d *vfs.MemFS) string {
			return path.Base(flip(t, d, middle, ordersKey(t, d), "/00000000000000000000.seg"))
		}, Kept, func(n int64) bool { return n == records }},
		{
			"the checkpoint and its copy", func(d *vfs.MemFS) string { return flipCheckpoint(t, d, ordersKey(t, d)) },
			Corrupt, func(n int64) bool { return n == 0 },
		},
		{"an entry in the raftlog", func(d *vfs.MemFS) string {
			return flip(t, d, func(b []byte) int { return bytes.Index(b, fmt.Appendf(nil, "%d x", records-20)) },
				"raftlog/")
		}, Kept, func(n int64) bool { return n > 0 && n < records }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			disk := first.CrashClone(vfs.CrashCloneCfg{})
			want := tc.corruption(disk)
			dry := must(Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: true}))
			rep := must(Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir}))
			for _, r := range []*Report{dry, rep} {
				g := rowOf(t, r, "orders-0")
				if g.Outcome != tc.outcome || !tc.next(g.NextOffset) ||
					!strings.Contains(strings.Join(g.Notes, "\n"), want) || r.Count(Kept) < 3 {
					t.Fatalf("want %s: %+v", want, g)
				}
			}
			if tc.outcome == Kept && rowOf(t, rep, "orders-0").NextOffset == records {
				return // a reader would meet the corruption
			}
			next := rowOf(t, rep, "orders-0").NextOffset
			serves(t, disk, next, min(next, 150))
		})
	}
	t.Run("the metadata", func(t *testing.T) {
		disk := first.CrashClone(vfs.CrashCloneCfg{})
		name := flipCheckpoint(t, disk, "/meta.")
		before := contents(t, disk, testDir)
		if _, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir}); err == nil ||
			!strings.Contains(err.Error(), name) {
			t.Fatalf("want %s: %v", name, err)
		}
		if contents(t, disk, testDir) != before {
			t.Fatal("a refused recovery changed the directory")
		}
	})
	for name, corruption := range map[string]func(*vfs.MemFS) error{
		"the raftlog is gone": func(d *vfs.MemFS) error { return d.RemoveAll(path.Join(testDir, "raftlog")) },
		"the raftlog's head": func(d *vfs.MemFS) error {
			// on a slow machine there are several files
			for _, name := range must(vfs.List(d, path.Join(testDir, "raftlog"))) {
				flip(t, d, func([]byte) int { return 20 }, "raftlog/"+name)
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) { testWithoutLog(t, first.CrashClone(vfs.CrashCloneCfg{}), records-20, corruption) })
	}
}

// The report names only the records that are gone.
func TestRecoverWithLostSegments(t *testing.T) {
	first, records := survivor(t, true)
	dir := path.Join(testDir, "replicas", ordersKey(t, first), "g1")
	var files []segment.Info
	for _, name := range must(vfs.List(first, dir)) {
		if i, ok := segment.ParseName(name); ok && i.Name() == name {
			files = append(files, i)
		}
	}
	files = append(files, segment.Info{BaseOffset: records})

	for _, k := range []int{0, 1, len(files) - 2} {
		for _, isShort := range []bool{false, true} {
			disk, name := first.CrashClone(vfs.CrashCloneCfg{}), path.Join(dir, files[k].Name())
			whole := must(vfs.ReadFile(disk, name, 1<<30))
			want := Offsets{files[k].BaseOffset, files[k+1].BaseOffset}
			noErr(t, disk.Remove(name))
			if isShort {
				noErr(t, vfs.WriteFileSync(disk, name, whole[:len(whole)-1]))
				want.FromOffset = want.NextOffset - 1
			}

			for _, dry := range []bool{true, false} {
				rep := must(Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: dry}))
				g := rowOf(t, rep, "orders-0")
				isNamed := slices.ContainsFunc(rep.Losses, func(l Loss) bool {
					return l.RaftGroup == g.RaftGroup && want == Offsets{l.FromOffset, l.NextOffset}
				})
				if g.Outcome != Kept || g.LogStart != 0 || g.NextOffset != records || !isNamed {
					t.Errorf("%s lacks %v; dry run: %t; %+v; %+v", files[k].Name(), want, dry, g, rep.Losses)
				}
			}
		}
	}
}

// flipCheckpoint corrupts a checkpoint and its copy, and returns the name of the first.
func flipCheckpoint(t *testing.T, disk vfs.FS, key string) string {
	name := flip(t, disk, func(b []byte) int { return len(b) / 2 }, key, "/checkpoint")
	noErr(t, vfs.WriteFileSync(disk, name+".copy", []byte("x")))
	return name
}

// testWithoutLog: each group ends at its checkpoint, at offset records. A group without a readable checkpoint starts
// empty.
func testWithoutLog(t *testing.T, disk *vfs.MemFS, records int64, corruption func(*vfs.MemFS) error) {
	noErr(t, corruption(disk))
	bad := disk.CrashClone(vfs.CrashCloneCfg{})
	name := flipCheckpoint(t, bad, ordersKey(t, bad))
	rep := must(Recover(t.Context(), RecoverOptions{FS: bad, Dir: testDir, DryRun: true}))
	if g := rowOf(t, rep, "orders-0"); g.Outcome != Corrupt || !strings.Contains(strings.Join(g.Notes, "\n"), name) {
		t.Fatalf("%+v", g)
	}
	for _, dry := range []bool{true, false} {
		rep = must(Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: dry}))
		g := rowOf(t, rep, "orders-0")
		if len(rep.Notes) != 1 || g.Outcome != Kept || g.NextOffset != records || rep.Count(Kept) != 4 {
			t.Fatalf("%+v", rep)
		}
		testkit.Golden(t, "note", rep.Notes[0], testkit.MaskPattern(`\d+`, "<n>"))
	}
	serves(t, disk, records, 150)
}

// TestRecoverRefuses: Recover refuses a directory that is not that of a stopped node.
func TestRecoverRefuses(t *testing.T) {
	blank := vfs.NewCrashableMem()
	noErr(t, vfs.MkdirAllSync(blank, testDir))
	done, _ := survivor(t, false)
	must(Recover(t.Context(), RecoverOptions{FS: done, Dir: testDir}))
	again := done.CrashClone(vfs.CrashCloneCfg{})
	oldAgain(t, again)
	noErr(t, vfs.MkdirAllSync(again,
		path.Join(testDir, "raftlog.before-recovery-"+identityOf(t, again).DirectoryID.String())))
	for _, tc := range []struct {
		name string
		disk vfs.FS
	}{
		{"no directory", vfs.NewCrashableMem()},
		{"no store", blank},
		{"the names for the old files are taken", again},
	} {
		for _, dry := range []bool{true, false} {
			_, err := Recover(t.Context(), RecoverOptions{FS: tc.disk, Dir: testDir, DryRun: dry})
			testkit.GoldenErr(t, tc.name, err, testkit.MaskPattern(`[0-9a-f]{32}`, "<id>"))
		}
	}
}
