package record

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
)

func TestPartsOfABatch(t *testing.T) {
	for _, codec := range codecs {
		whole := sparse(t, codec, attrTransactional, 101, 102, 105, 109)
		d := testkit.Must(Divide(whole, 1<<10))
		for _, c := range []struct {
			from, n int64
			want    []int64
		}{
			{-1 << 40, 1, []int64{101}}, {102, 2, []int64{102, 105}}, {103, 1 << 40, []int64{105, 109}},
		} {
			p, ok := d.Part(c.from, c.n)
			if got := slices.Collect(p.Offsets()); !ok || !slices.Equal(got, c.want) {
				t.Fatalf("%v, %+v: offsets %v", codec, c, got)
			}
			b, size, err := ParseBatch(p.Append(nil))
			testkit.NoErr(t, err)
			if size != p.Size() || b.LastOffset() != c.want[len(c.want)-1] || b.Attributes() != attrTransactional {
				t.Errorf("%v, %+v: %d bytes up to %d, attributes %x", codec, c, size, b.LastOffset(), b.Attributes())
			}
			want := slices.DeleteFunc(recordsInWords(t, whole), func(r recordInWords) bool {
				return !slices.Contains(c.want, r.offset)
			})
			if got := recordsInWords(t, b); !slices.Equal(got, want) {
				t.Errorf("%v, %+v: %v, want %v", codec, c, got, want)
			}
		}
	}
}

func TestPartHasTheTimeOfTheLog(t *testing.T) {
	whole := sparse(t, None, 0, 101, 109)
	SetLogAppendTime(whole.b, 5000)
	p, _ := testkit.Must(Divide(whole, 1<<10)).Part(109, 1)
	got, want := recordsInWords(t, Batch{p.Append(nil)}), recordsInWords(t, whole)[1:]
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

type recordInWords struct {
	offset int64
	words  string
}

func recordsInWords(t *testing.T, b Batch) (all []recordInWords) {
	t.Helper()
	testkit.NoErr(t, b.ForEach(func(r Record) error {
		all = append(all, recordInWords{r.Offset, fmt.Sprint(r, b.ProducerID(), b.PartitionLeaderEpoch())})
		return nil
	}))
	return all
}

func TestBadBatchIsNotDivided(t *testing.T) {
	for _, offsets := range [][]int64{{104, 103}, {104, 104}, {110}} {
		if _, err := Divide(sparse(t, None, 0, offsets...), 1<<10); !errors.Is(err, ErrInvalidRecord) {
			t.Errorf("offsets %v: %v", offsets, err)
		}
	}
	if _, err := Divide(sparse(t, Zstd, 0, 100, 109), 20); !errors.Is(err, ErrTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
}
