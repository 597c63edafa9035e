package bucket_test

import (
	"errors"
	"fmt"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

func TestCounted(t *testing.T) {
	ctx, mem := t.Context(), buckettest.NewMem()
	for i := range 1001 {
		if err := mem.Put(ctx, fmt.Sprintf("c/groups/9/%d", i), nil); err != nil {
			t.Fatal(err)
		}
	}
	b := bucket.Counted(mem)
	err := errors.Join(b.Put(ctx, "c/groups/7/a", []byte("12345")), b.PutIfAbsent(ctx, "c/nodes/7", []byte("1")),
		b.Copy(ctx, "c/groups/7/a", "c/groups/9/a"), b.Delete(ctx, "c/groups/9/a"),
		b.List(ctx, "c/groups/9/", func(bucket.Object) error { return nil }))
	_, readErr := b.ReadAt(ctx, "c/groups/7/a", make([]byte, 10), 2)
	_, dirsErr := b.Dirs(ctx, "c/groups/")
	if err := errors.Join(err, readErr, dirsErr); err != nil {
		t.Fatal(err)
	}
	if err := b.PutIfAbsent(ctx, "c/groups/7/a", []byte("x")); !errors.Is(err, bucket.ErrExists) {
		t.Fatal(err)
	}
	for _, c := range [][2]api.Counts{
		{b.RaftGroup(7), {Get: 1, Put: 2, ReadBytes: 3, WrittenBytes: 5}},
		{b.RaftGroup(9), {Copy: 1, List: 2, Delete: 1}},
		{b.Total(), {Get: 1, Put: 3, Copy: 1, List: 3, Delete: 1, ReadBytes: 3, WrittenBytes: 6}},
		{(*bucket.Counter)(nil).RaftGroup(7), {}},
	} {
		if c[0] != c[1] {
			t.Errorf("%+v, want %+v", c[0], c[1])
		}
	}
}

func TestCountsEndWithTheirGroup(t *testing.T) {
	b := bucket.Counted(buckettest.NewMem())
	err := errors.Join(b.Put(t.Context(), "c/groups/7/a", nil), b.Put(t.Context(), "c/groups/8/a", nil))
	if err != nil {
		t.Fatal(err)
	}

	b.Prune(func(g ident.RaftGroupID) bool { return g == 7 })
	if got := [3]int64{b.RaftGroup(7).Put, b.RaftGroup(8).Put, b.Total().Put}; got != [3]int64{0, 1, 2} {
		t.Errorf("the deleted group, the other one and the total have %d", got)
	}
}

// TestPrices has the figures of the manual for 1 TiB.
func TestPrices(t *testing.T) {
	got := fmt.Sprintf("%.2f %.2f %.2f %.1f", api.Counts{Put: 1 << 16}.Dollars(),
		api.Counts{Get: 1 << 18}.Dollars(),
		api.Counts{Copy: 1 << 15, List: 1 << 15, Delete: 1 << 20}.Dollars(), api.MonthlyDollars(1<<40))
	if got != "0.33 0.10 0.33 23.6" {
		t.Fatal(got)
	}
}
