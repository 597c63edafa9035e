//go:build integration

package drill_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/testnode"
)

// Rule P12: the store has a group's offset, but not the record that was written before it.
func TestOffsetAheadFailsTheDrill(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	for _, topic := range []string{"in", "out"} {
		s.do("", "topic create -p 1 "+topic)
	}
	s.do("a\n", "produce in")
	s.do("a\n", "produce out")
	s.do("", "backup now")
	older := s.objects("out", "manifests/*")
	s.do("b\n", "produce out")
	offsets := kadm.Offsets{}
	offsets.AddOffset("in", 0, 1, -1)
	s.must(kadm.NewClient(s.c.Client()).CommitAllOffsets(t.Context(), "copier", offsets))
	s.backUp()
	if r, _ := s.passes(""); r.Ahead != nil {
		t.Error(r.Ahead)
	}
	s.spoil(slices.DeleteFunc(s.objects("out", "manifests/*"), func(n string) bool {
		return slices.Contains(older, n)
	}), true)

	code, out, errs := run(t.Context(), "", "backup restore --dry-run --node-id 1 --data-dir "+s.dir+" --from "+s.url())
	if code != 1 || !strings.HasPrefix(out, "LOSS:") || !strings.Contains(errs, "--accept-loss") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	s.golden("restore", out, `^LOSS|copier|INCOMPLETE`)
	s.must(os.RemoveAll(filepath.Join(s.dir, "LOCK")))

	// Without the note, nothing shows that a backup is missing.
	s.must(os.RemoveAll(filepath.Join(s.store, testnode.Broker(s.c, 1).Source().Cluster().ClusterID, "requested")))
	s.fails("without the note", "", 1)
	s.fails("without a point", "--allow-older", 2)
}

func TestRestoreWithTheFlagNewest(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	s.do("", "backup now")
	s.backUp()
	line := "backup restore --dry-run --json --node-id 1 --data-dir " + s.dir + "/new --from " + s.url()
	for flag, newest := range map[string]bool{"": false, " --newest": true} {
		code, out, errs := run(t.Context(), "", line+flag)
		if code != 0 || strings.Contains(out, "offsets_at") == newest {
			t.Errorf("%q: exit code %d\n%s%s", flag, code, out, errs)
		}
		testkit.Golden(t, "warnings"+flag, errs, testkit.MaskTimes, testkit.MaskDurations)
	}
	code, _, errs := run(t.Context(), "", line+" --newest --at 1m")
	if code != 2 {
		t.Errorf("with --at: exit code %d: %s", code, errs)
	}
	testkit.Golden(t, "with --at", errs)
}

// The restore keeps the intact batches of this backup.
func TestCorruptBatchFailsTheDrill(t *testing.T) {
	t.Parallel()
	s := newSite(t, nil)
	s.do("", "topic create -p 1 orders")
	s.do("first\n", "produce orders")
	s.do("second\n", "produce orders")
	s.backUp()
	for _, name := range s.objects("orders", "objects/*") {
		content, err := os.ReadFile(name)
		s.must(err)
		s.must(os.WriteFile(name, bytes.ReplaceAll(content, []byte("first"), []byte("firsu")), 0o600))
	}
	s.fails("drill", "", 1)
}
