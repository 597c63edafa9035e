package testkit

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

func TestGolden(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	Golden(t, "masks", "node n7 at 127.0.0.1:4711 wrote "+filepath.Join(dir, "a", "b")+" at 2026-01-02T03:04:05Z in 1m2.5s",
		MaskValue("n7", "<node>"), MaskPorts, MaskTimes, MaskDurations)
	Golden(t, "empty", "")
	Golden(t, "table", "A      B\n  long   1\n", MaskPadding)
	Golden(t, "odd\nbytes", "\x1b[2J\r\xff\n-- no header --\n")
	t.Run("subtest", func(t *testing.T) { GoldenErr(t, "error", os.ErrClosed) })

	f := &failures{}
	if GoldenErr(f, "no error", nil); f.n != 1 {
		t.Error("a missing error passes")
	}
}

func TestGoldenFindsDifferences(t *testing.T) {
	dir := t.TempDir()
	update, compare := &goldenFiles{dir: dir, update: true}, &goldenFiles{dir: dir}
	if compare.check("TestX", "a", "", nil) == nil {
		t.Error("a missing file passes")
	}

	NoErr(t, update.check("TestX", "a", "1\n2\n3\n", nil))
	NoErr(t, compare.check("TestX", "a", "1\n2\n3\n", nil))
	if compare.check("TestX", "b", "", nil) == nil {
		t.Error("a missing section passes")
	}
	if err := compare.check("TestX", "a", "1\n4\n3\n", nil); err == nil || !strings.Contains(err.Error(), ":\n- 2\n+ 4\n") {
		t.Errorf("another text: %v", err)
	}
	if update.check("TestX", "a", "other", nil) == nil {
		t.Error("an update accepts two texts for one section")
	}
}

func TestGoldenUpdateKeepsOtherSections(t *testing.T) {
	dir := t.TempDir()
	all := &goldenFiles{dir: dir, update: true}
	var subtests sync.WaitGroup
	for i := range 8 {
		subtests.Go(func() {
			if err := all.check("TestX/"+strconv.Itoa(i), "", "old", nil); err != nil {
				t.Error(err)
			}
		})
	}
	subtests.Wait()
	file := filepath.Join(dir, "TestX.txt")
	before := string(Must(os.ReadFile(file)))

	NoErr(t, (&goldenFiles{dir: dir, update: true}).check("TestX/3", "", "new", nil))
	after := string(Must(os.ReadFile(file)))
	if strings.Count(after, "old") != 7 || after != strings.Replace(before, "-- 3 --\nold", "-- 3 --\nnew", 1) {
		t.Errorf("before:\n%safter:\n%s", before, after)
	}
}
