package layout

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// twoParts returns a remote segment of two parts, and its bytes.
func twoParts(t *testing.T) (i segment.Info, b []byte) {
	t.Helper()
	for i.Size <= segment.PartBytes {
		var builder record.Builder
		builder.Append(record.Record{Value: bytes.Repeat([]byte{byte(i.NextOffset)}, 900_000)})
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		record.Stamp(batch, i.NextOffset, 1)
		b = append(b, batch...)
		i.Size, i.NextOffset = int64(len(b)), i.NextOffset+1
	}
	i.Folder = segment.Folder{Term: 2, Count: 7}
	return i, b
}

func TestRemoteSegmentObjects(t *testing.T) {
	mem, ctx := buckettest.NewMem(), t.Context()
	c := &Cluster{b: mem, id: "c"}
	i, b := twoParts(t)
	const folder = "c/groups/5/segments/00000000000000000000-2.7/"
	mem.Fault(func(_ buckettest.Op, name string) error {
		if name == folder+"1" {
			return errors.New("down")
		}
		return nil
	})
	err := c.PutSegment(ctx, 5, i, bytes.NewReader(b))
	if mem.Bytes(folder+"index") != nil || err == nil {
		t.Fatalf("without its last part, the segment counts as complete (rule S20): %v", err)
	}
	mem.Fault(nil)
	err = errors.Join(c.PutSegment(ctx, 5, i, bytes.NewReader(b)), c.VerifySegment(ctx, 5, i))
	if err != nil {
		t.Fatalf("%v: %v", mem.Names(""), err)
	}
	p := make([]byte, 200)
	err = c.ReadSegment(ctx, 5, i, p, segment.PartBytes-100)
	if err != nil || !bytes.Equal(p, b[segment.PartBytes-100:][:200]) {
		t.Errorf("a read of both parts: %v", err)
	}
	for _, corruption := range []struct {
		do     func(name string)
		object string
		want   error
	}{
		{mem.Lose, "1", ErrIncomplete},
		{mem.Lose, "index", ErrIncomplete},
		{func(name string) { mem.Cut(name, 9) }, "1", ErrCorrupt},
		{func(name string) { mem.Flip(name, 999) }, "0", ErrCorrupt},
		{func(name string) { mem.Flip(name, 50) }, "index", ErrCorrupt},
	} {
		name := folder + corruption.object
		intact := bytes.Clone(mem.Bytes(name))
		corruption.do(name)
		if err := c.VerifySegment(ctx, 5, i); !errors.Is(err, corruption.want) || !strings.Contains(err.Error(), folder) {
			t.Errorf("%s: %v, want %v", name, err, corruption.want)
		}
		if err := mem.Put(ctx, name, intact); err != nil {
			t.Fatal(err)
		}
	}
}

// TestReplacedSegment: a copy of the cluster has stored other records of the same size under the name.
func TestReplacedSegment(t *testing.T) {
	c := &Cluster{b: buckettest.NewMem(), id: "c"}
	put := func(time int64) segment.Info {
		i := segment.Info{FirstTimestamp: time, MaxTimestamp: time, Folder: segment.Folder{Term: 2, Count: 7}}
		var b []byte
		for range 3 {
			var builder record.Builder
			builder.Append(record.Record{Timestamp: time, Value: make([]byte, 70_000)})
			batch := testkit.Must(builder.Build())
			record.Stamp(batch, i.NextOffset, 1)
			b = append(b, batch...)
			i.Size, i.NextOffset = int64(len(b)), i.NextOffset+1
		}
		testkit.NoErr(t, c.PutSegment(t.Context(), 5, i, bytes.NewReader(b)))
		return i
	}

	own := put(1000)
	for _, other := range []int64{999, 1001} {
		put(other)
		if _, err := c.SegmentIndex(t.Context(), 5, own); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a reader gets the index of the records of %d: %v", other, err)
		}
		if err := c.VerifySegment(t.Context(), 5, own); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the records of %d pass the verification: %v", other, err)
		}
	}
}
