package kafka

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// unmapped are the errors that no request gets, with the reason.
var unmapped = map[string]string{
	"metadata.ErrCorruptImage":       "a corrupt checkpoint; the replica is quarantined",
	"metadata.ErrOriginalAddress":    "only the start and the dialer of a staging cluster return it",
	"partition.ErrCorrupt":           "a corrupt entry or checkpoint; the replica is quarantined",
	"partition.ErrCompacting":        "only passes of compaction return it",
	"partition.ErrSegmentsChanged":   "only passes of compaction return it",
	"group.ErrCorrupt":               "a corrupt entry or checkpoint; the replica is quarantined",
	"raftgroup.ErrCorrupt":           "the replica is quarantined, and requests get ErrQuarantined",
	"raftgroup.ErrExists":            "the broker creates replicas, not a request",
	"raftgroup.ErrStaleGeneration":   "the broker changes memberships, not a request",
	"raftgroup.ErrConfChangeRefused": "the broker changes memberships, not a request",
	"raftgroup.ErrBadFrame":          "a bad message of another node; the engine drops it",
	"partition.ErrNoMirror":          "only a mirror proposes the entries that get it",
	"partition.ErrMirrorEnd":         "only a mirror proposes the entries that get it",
	"partition.ErrSourceEpoch":       "only a mirror proposes the entries that get it",
	"group.ErrGroupIsLocal":          "only a mirror proposes the entries that get it",
	"partition.ErrNotYet":            "only passes of an erasure return it",
	"partition.ErrRemote":            "only passes of compaction return it",
	"partition.ErrNotRebuilt":        "only the rebuild of a lost output returns it",
	"partition.ErrBegun":             "only a clone proposes the entry that gets it",
	"group.ErrTopicExists":           "only a clone proposes the entries that get it",
	"raftgroup.ErrReleased":          "only uploads to the object store read captures",
	"raftgroup.ErrInstalling":        "only the backfill of a replica gets it",
	"raftgroup.ErrMisplaced":         "the engine applies the entry again when the raftlog has it whole",
}

// TestEverySentinelIsMapped reads the sources of the packages below. An exported
// error without a code would reach clients as UNKNOWN_SERVER_ERROR. Package
// partition has the table for the errors of the engine.
func TestEverySentinelIsMapped(t *testing.T) {
	here, engine := selectors(t, "errors.go"), selectors(t, "../../storage/partition/errors.go")
	for _, dir := range []string{
		"storage/record", "storage/partition", "cluster/metadata", "coordinator/group", "raft/raftgroup",
	} {
		pkg, mapped := filepath.Base(dir), here
		if pkg == "raftgroup" {
			mapped = engine
		}
		names := sentinels(t, filepath.Join("..", "..", dir))
		if len(names) == 0 {
			t.Errorf("package %s has no sentinels: is this test looking in the right place?", pkg)
		}
		for name, carriesCode := range names {
			full := pkg + "." + name
			if _, ok := unmapped[full]; !ok && !carriesCode && !mapped[full] {
				t.Errorf("%s has no Kafka code", full)
			}
		}
	}
}

// selectors lists every pkg.Name that a source file mentions.
func selectors(t *testing.T, file string) map[string]bool {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := s.X.(*ast.Ident); ok {
				found[x.Name+"."+s.Sel.Name] = true
			}
		}
		return true
	})
	return found
}

// sentinels returns a package's exported Err variables. The value is true if the error
// has its code itself: then it is made by a function with a kerr argument.
func sentinels(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for _, e := range files {
		if skip(e) {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, e.Name()), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range f.Decls {
			g, ok := d.(*ast.GenDecl)
			if !ok || g.Tok != token.VAR {
				continue
			}
			for _, s := range g.Specs {
				v := s.(*ast.ValueSpec)
				for i, name := range v.Names {
					if strings.HasPrefix(name.Name, "Err") && i < len(v.Values) {
						found[name.Name] = givenKerr(v.Values[i])
					}
				}
			}
		}
	}
	return found
}

func skip(e fs.DirEntry) bool {
	return !strings.HasSuffix(e.Name(), ".go") || strings.HasSuffix(e.Name(), "_test.go")
}

func givenKerr(e ast.Expr) bool {
	given := false
	ast.Inspect(e, func(n ast.Node) bool {
		if x, ok := n.(*ast.Ident); ok && x.Name == "kerr" {
			given = true
		}
		return true
	})
	return given
}

func TestErrorTable(t *testing.T) {
	for i := range errorTable {
		e := errorTable[i]
		if got := lookupError(fmt.Errorf("somewhere: %w", e.is)); got != e.code {
			t.Errorf("%v is %v, the table says %v", e.is, got, e.code)
		}
	}
	for _, tc := range []struct {
		err  error
		want *kerr.Error
	}{
		{kerr.PolicyViolation, kerr.PolicyViolation},
		{fmt.Errorf("topic t: %w", failf(kerr.InvalidConfig, "no")), kerr.InvalidConfig},
		{metadata.ErrTopicExists, kerr.TopicAlreadyExists},
		{fmt.Errorf("x: %w", metadata.ErrUnknownTopicID), kerr.UnknownTopicID},
		{record.ErrShort, kerr.CorruptMessage},
		{context.DeadlineExceeded, kerr.RequestTimedOut},
		{&recordError{reason: "r"}, kerr.InvalidRecord},
		{errors.New("a surprise"), nil},
	} {
		if got := lookupError(tc.err); got != tc.want {
			t.Errorf("%v is %v, want %v", tc.err, got, tc.want)
		}
	}
}

func TestErrorMessages(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want string // "" for none
	}{
		{nil, ""},
		{kerr.UnknownTopicOrPartition, ""},
		{failf(kerr.InvalidConfig, "retention.ms: %q", "soon"), `retention.ms: "soon"`},
		{partition.ErrTimeout, partition.ErrTimeout.Error()},
	} {
		got := message(tc.err)
		if (got == nil) != (tc.want == "") || (got != nil && *got != tc.want) {
			t.Errorf("%v: message %v, want %q", tc.err, got, tc.want)
		}
	}
}

// TestASurpriseIsAServerError: an error without a code is a fault of the node.
func TestASurpriseIsAServerError(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)[0].readIndexErr = errors.New("a surprise")
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 5
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = "orders"
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Timestamp = askLatest
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	wantCode(t, "latest", roundTrip[*kmsg.ListOffsetsResponse](t, h, req).Topics[0].Partitions[0].ErrorCode,
		kerr.UnknownServerError)
}
