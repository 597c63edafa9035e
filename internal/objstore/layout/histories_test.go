package layout

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

func TestStandings(t *testing.T) {
	type seen = map[string]uint64
	first := func(number uint64, run string) History {
		return History{Folder: "c", Last: metadata.Token{Number: number, Run: run}}
	}
	branch := func(folder string, b metadata.Branch) History {
		b.From, b.Run = "c", "shared"
		return History{Folder: folder, Last: metadata.Token{Number: 1}, Branch: &b}
	}
	asked := branch("c.b", metadata.Branch{Seen: seen{"c": 5}})
	for _, c := range []struct {
		name string
		all  Histories
		want string
	}{
		{"no answer", Histories{first(5, "shared"), asked}, "map[c:undone c.b:chosen]"},
		{"a late answer", Histories{first(6, "shared"), asked}, "map[c:chosen c.b:copy]"},
		{"an answer after a restart", Histories{first(6, "new"), asked}, "map[c:rival c.b:rival]"},
		{
			"a restart after the answer",
			Histories{first(7, "new"), branch("c.b", metadata.Branch{Seen: seen{"c": 5}, Copy: true})},
			"map[c:chosen c.b:copy]",
		},
		{"ousted", Histories{first(9, "new"), branch("c.b", metadata.Branch{Ousted: true})}, "map[c:copy c.b:chosen]"},
		{
			"put back twice",
			Histories{first(5, "shared"), asked, branch("c.c", metadata.Branch{Seen: seen{"c": 5, "c.b": 1}})},
			"map[c:undone c.b:undone c.c:chosen]",
		},
		{
			"an original of release 0.9",
			Histories{
				{Folder: "c", Marked: time.Unix(300, 0)},
				{Folder: "c.b", Begun: time.Unix(0, 0), Branch: &metadata.Branch{From: "c", Seen: seen{"c": 1}}},
			},
			"map[c:rival c.b:rival]",
		},
		{"a lost description", Histories{first(5, "shared"), {Folder: "c.b"}}, "map[c:rival c.b:rival]"},
	} {
		if got := fmt.Sprint(c.all.Standings()); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestTokens(t *testing.T) {
	ctx, mem := t.Context(), buckettest.NewMem()
	c := testkit.Must(New(mem).Cluster("c"))
	for number, id := range []string{"A", "B", "C"} {
		testkit.NoErr(t, c.PutToken(ctx, metadata.Token{Number: uint64(number + 1), ID: id, Run: "A"}))
	}
	testkit.NoErr(t, c.PutToken(ctx, metadata.Token{Number: 3, ID: "other", Run: "A"}))
	testkit.NoErr(t, c.RemoveOldTokens(ctx, testkit.Must(c.Tokens(ctx, 0))))
	names := mem.Names("")
	const want = `{"number":3,"id":"C","run":"A"}` + "\n09d2b001\n" // a format, so it never changes
	if got := string(mem.Bytes(c.tokenName(3))); len(names) != 2 || got != want {
		t.Errorf("the store has %v, and the last token is %q", names, got)
	}

	mem.Flip(c.tokenName(3), 18)
	if got := testkit.Must(c.Tokens(ctx, 0)).Last; got != (metadata.Token{Number: 3}) {
		t.Errorf("a corrupt token is read as %+v", got)
	}
}

// listings notes the arguments of List. Like MinIO with versioning, it shows a folder whose objects are deleted.
type listings struct {
	bucket.Bucket
	from    []string
	emptied []string
}

func (l *listings) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	l.from = append(l.from, dir)
	return l.Bucket.List(ctx, dir, fn)
}

func (l *listings) Dirs(ctx context.Context, dir string) ([]string, error) {
	dirs, err := l.Bucket.Dirs(ctx, dir)
	return append(dirs, l.emptied...), err
}

func TestListingOfTokensBeginsNearTheLast(t *testing.T) {
	for name, c := range map[string]struct {
		stored   []uint64
		listings int
	}{
		"as expected":          {[]uint64{99, 100}, 1},
		"another history":      {[]uint64{500, 501}, 1},
		"the store is behind":  {[]uint64{7, 8}, 2},
		"old ones have stayed": {[]uint64{93, 94, 95, 100}, 2},
	} {
		ctx, store := t.Context(), &listings{Bucket: buckettest.NewMem()}
		folder := testkit.Must(New(store).Cluster("c"))
		for _, n := range c.stored {
			testkit.NoErr(t, folder.PutToken(ctx, metadata.Token{Number: n, ID: "A"}))
		}
		got := testkit.Must(folder.Tokens(ctx, 100))
		if !slices.Equal(got.numbers, c.stored) || got.Last.ID != "A" || len(store.from) != c.listings ||
			store.from[0] != bucket.From("c/fence/", "000000000000005e") {
			t.Errorf("%s: %+v after the listings %q", name, got, store.from)
		}
	}
}

func TestEmptiedFolderIsNoHistory(t *testing.T) {
	ctx, store := t.Context(), New(&listings{Bucket: buckettest.NewMem(), emptied: []string{"c.h123456", "gone"}})
	testkit.NoErr(t, testkit.Must(store.Cluster("c")).WriteMark(ctx, 1))
	if c, err := store.Resolve(ctx, "c"); err != nil || c.Name() != "c" {
		t.Errorf("%+v, %v", c, err)
	}
	if all := testkit.Must(store.Clusters(ctx)); !slices.Equal(all, []string{"c"}) {
		t.Errorf("clusters %v", all)
	}
}

func FuzzToken(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(encodeToken(metadata.Token{Number: 1, ID: "A", Run: "B"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		decodeToken(b)
	})
}
