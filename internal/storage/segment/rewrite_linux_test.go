package segment

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// BenchmarkRewrite compares a pass that removes half of the records with reading the same files and checking their
// CRCs. The files are not in the page cache.
func BenchmarkRewrite(b *testing.B) {
	for _, v := range []struct {
		size  int
		codec record.Codec
	}{{1000, record.None}, {100, record.None}, {1000, record.Zstd}, {1000, record.Lz4}} {
		b.Run(fmt.Sprintf("%d/%s", v.size, v.codec), func(b *testing.B) {
			l, dir := benchLog(b, v.size, v.codec)
			in := l.Segments()
			in = in[:len(in)-1]
			b.Run("check", func(b *testing.B) {
				measure(b, l, in[0], dir, func(p *Pin, _ int) error {
					return p.EachBatch(b.Context(), 0, in[0].NextOffset, nil,
						func(record.Batch, bool) error { return nil })
				})
			})
			b.Run("rewrite", func(b *testing.B) {
				measure(b, l, in[0], dir, func(p *Pin, n int) error {
					_, err := p.Rewrite(b.Context(), Rewrite{
						Inputs: in,
						Dir:    dir,
						Term:   1,
						Count:  int64(n),
						Whole:  -1,
						Keep:   func(r record.Record) bool { return r.Offset*0x9e3779b9>>7&1 == 0 },
					})
					return err
				})
			})
		})
	}
}

func measure(b *testing.B, l *Log, in Info, dir string, pass func(p *Pin, n int) error) {
	b.SetBytes(in.Size)
	var cpu int64
	for n := range b.N {
		b.StopTimer()
		forget(b, dir+"/p/"+in.Name())
		p, before := l.Capture(), cpuTime()
		b.StartTimer()
		if err := pass(p, n); err != nil {
			b.Fatal(err)
		}
		cpu += cpuTime() - before
		p.Release()
	}
	b.ReportMetric(float64(cpu)/1e6/float64(b.N), "cpu-ms/op")
}

// benchLog returns a log with one sealed segment of 64 MiB of records, in batches of about 16 KiB.
func benchLog(b *testing.B, size int, codec record.Codec) (l *Log, dir string) {
	dir = b.TempDir()
	l = mustOpen(b, Options{FS: vfs.Default, Dir: dir + "/p"})
	b.Cleanup(func() { _ = l.Close() })
	rng := rand.New(rand.NewPCG(1, 1))
	value := make([]byte, size)
	for written := 0; written < 64<<20; {
		w := record.Builder{Codec: codec}
		for range max(16<<10/size, 1) {
			for k := range value {
				value[k] = byte('a' + rng.Uint32()&7)
			}
			w.Append(record.Record{Timestamp: 1, Key: value[:16], Value: value[16:]})
			written += size
		}
		batch, err := w.Build()
		if err != nil {
			b.Fatal(err)
		}
		mustAppend(b, l, batch, 1)
	}
	l.Seal(l.NextOffset())
	mustAppend(b, l, build(b, 1, 1, 1), 1)
	checkpoint(b, l, Options{})
	return l, dir
}

// forget removes a file from the page cache.
func forget(b *testing.B, path string) {
	f, err := os.Open(path)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		b.Fatal(err)
	}
}

// cpuTime is the processor time of this process, ns.
func cpuTime() int64 {
	var u unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &u)
	return u.Utime.Nano() + u.Stime.Nano()
}
