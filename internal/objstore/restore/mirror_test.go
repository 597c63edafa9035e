package restore

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/raftgroup"
)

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
