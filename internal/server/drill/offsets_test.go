package drill_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/test/harness/testnode"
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
	for _, want := range []string{"ahead of their output: copier; if their programs write to out-0,", "INCOMPLETE"} {
		if code != 0 || !strings.HasPrefix(out, "LOSS: out-0 lacks any records from offset 1") ||
			!strings.Contains(out, want) {
			t.Errorf("exit code %d, want %q in\n%s%s", code, want, out, errs)
		}
	}
	s.must(os.RemoveAll(filepath.Join(s.dir, "LOCK")))

	// Without the note, nothing shows that a backup is missing.
	s.must(os.RemoveAll(filepath.Join(s.store, testnode.Broker(s.c, 1).Source().Cluster().ClusterID, "requested")))
	s.drill("", 1, "out-0 lacks records that may be older than the offsets of copier")
	s.drill("--allow-older", 2, "--allow-older needs --at")
}
