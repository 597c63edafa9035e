package segment

import (
	"fmt"
	"math"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func BenchmarkAppendSmall(b *testing.B) {
	l := mustOpen(b, Options{FS: vfs.Default, Dir: b.TempDir() + "/p"})
	batch := build(b, 1, 100, 1)
	b.ReportAllocs()
	for b.Loop() {
		mustAppend(b, l, batch, 1)
	}
}

func BenchmarkAppend16K(b *testing.B) {
	l := mustOpen(b, Options{FS: vfs.Default, Dir: b.TempDir() + "/p"})
	batch := build(b, 1, 16<<10, 1)
	b.ReportAllocs()
	b.SetBytes(16 << 10)
	for b.Loop() {
		mustAppend(b, l, batch, 1)
	}
}

func BenchmarkReadTail(b *testing.B) {
	l := mustOpen(b, Options{FS: vfs.Default, Dir: b.TempDir() + "/p"})
	batch := build(b, 1, 1000, 1)
	for range 5000 {
		mustAppend(b, l, batch, 1)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := l.readBytes(4999, 1<<20, 5000); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkReadBulk(b *testing.B) {
	l := mustOpen(b, Options{FS: vfs.Default, Dir: b.TempDir() + "/p"})
	batch := build(b, 1, 1000, 1)
	for range 5000 {
		mustAppend(b, l, batch, 1)
	}
	b.ReportAllocs()
	b.SetBytes(1 << 20)
	for b.Loop() {
		if _, err := l.readBytes(1000, 1<<20, 5000); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkSums reads batches with and without the check of the index's sums.
func BenchmarkSums(b *testing.B) {
	for _, size := range []int{100, 1000, 16 << 10} {
		l := mustOpen(b, Options{FS: vfs.Default, Dir: b.TempDir() + "/p"})
		batch := build(b, 1, size, 1)
		for range 64 << 20 / len(batch) {
			l.Stage(batch, 1, 0)
		}
		testkit.NoErr(b, l.Flush())

		for _, inFile := range []bool{false, true} {
			b.Run(fmt.Sprintf("%d/extent=%v", size, inFile), func(b *testing.B) {
				var took [2]time.Duration
				for turn := 0; b.Loop(); turn++ {
					l.active().wrongSums.Store(turn%2 == 0)
					l.active().checked.forget(boundary{})
					began := time.Now()
					for from := int64(0); from < l.NextOffset(); {
						read := testkit.Must(l.Read(Query{From: from, Limit: math.MaxInt64, MaxBytes: 1 << 20, InFile: inFile}))
						from = read.Next
						read.Release()
					}
					took[turn%2] += time.Since(began)
				}
				b.ReportMetric(float64(took[1]/time.Duration(max(1, b.N/2)))/float64(took[0]/time.Duration((b.N+1)/2)), "with/without")
			})
		}
	}
}
