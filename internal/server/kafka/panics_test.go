package kafka

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/server/usage"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

func TestPanicEndsOnlyItsConnection(t *testing.T) {
	bug := func() { panic("a bug") }
	offsets := calls[kmsg.ListOffsets].req(7).(*kmsg.ListOffsetsRequest)
	offsets.SetVersion(7)
	second := offsets.Topics[0].Partitions[0]
	second.Partition = 1
	offsets.Topics[0].Partitions = append(offsets.Topics[0].Partitions, second)

	for name, req := range map[string]kmsg.Request{
		"Produce":     produceOf("orders", -1, batchOf(t, record.None, 1), batchOf(t, record.None, 1)),
		"ListOffsets": offsets, // on goroutines of its own
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			f := newFakeCluster(t)
			h := handlerOver(f, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			parts := f.topic("orders", 2, nil)
			parts[0].hold = true
			parts[1].onAppend, parts[1].onReadIndex = bug, bug

			// pipe closes its server at the end, which waits for each request without an answer.
			other := pipe(t, h)
			for range 3 {
				if getsAnswer(pipe(t, h), req) {
					t.Fatalf("%s got an answer", name)
				}
			}
			parts[0].release() // the work that had begun ends later
			if !getsAnswer(other, &kmsg.ApiVersionsRequest{}) {
				t.Error("another connection has ended")
			}

			if n := strings.Count(log.String(), "panics_test.go"); n != 1 || !strings.Contains(log.String(), "a bug") {
				t.Errorf("%s: the log has %d stacks:\n%s", name, n, &log)
			}
			all := h.Panics()
			if len(all) != 1 {
				t.Fatalf("%s: problems %+v", name, all)
			}
			testkit.Golden(t, name, all[0].Text, testkit.MaskTimes)

			time.Sleep(panicWarningTime + time.Second)
			if all := h.Panics(); all != nil {
				t.Errorf("%s: after an hour: %+v", name, all)
			}
		})
	}
}

func TestPanicInSharedStateStopsTheNode(t *testing.T) {
	for name, bug := range map[string]func(){
		"a broken invariant":     func() { invariant.Check(false, "a bug") },
		"another package":        partition.NewWatcher(func() { panic("a bug") }).Notify,
		"a table of the handler": func() { (*panicLog)(nil).add(nil, usage.Client{}) },
	} {
		t.Run(name, func(t *testing.T) {
			h, f := newHandler(t)
			f.topic("orders", 1, nil)[0].onAppend = bug
			defer func() {
				if recover() == nil {
					t.Error("the panic was contained")
				}
			}()
			req := produceOf("orders", -1, batchOf(t, record.None, now()))
			h.Serve(t.Context(), nil, request(t, req), func(kmsg.Response) {})
		})
	}
}

// TestTypesWithALockAreStateful keeps the list statefulHandlerCode complete.
func TestTypesWithALockAreStateful(t *testing.T) {
	isLock := func(f *ast.Field) bool { return strings.HasSuffix(types.ExprString(f.Type), "Mutex") }
	for _, name := range testkit.Must(filepath.Glob("*.go")) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for node := range ast.Preorder(testkit.Must(parser.ParseFile(token.NewFileSet(), name, nil, 0))) {
			spec, ok := node.(*ast.TypeSpec)
			if !ok {
				continue
			}
			s, ok := spec.Type.(*ast.StructType)
			if ok && slices.ContainsFunc(s.Fields.List, isLock) && !ownsSharedState(handlerPrefix+"(*"+spec.Name.Name+").f") {
				t.Errorf("%s: type %s has a lock; add it to statefulHandlerCode", name, spec.Name.Name)
			}
		}
	}
}
