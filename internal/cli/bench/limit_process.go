package bench

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/crc"
	"chronik/internal/base/vfs"
)

// shortPart limits the parts that do not use the disk, because their figures are stable after a second.
const shortPart = time.Second

// newLimitProcess returns the hidden command that newLimit starts: one process that measures one part. It prints
// only the JSON fields of that part.
func newLimitProcess() *cobra.Command {
	var dir, part string
	var millis, size int
	c := &cobra.Command{
		Use: "loop", Hidden: true, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d := time.Duration(millis) * time.Millisecond
			var err error
			var found any
			rate := func(what string, m measured) any {
				return map[string]float64{what + "_bytes_per_second": m.perSecond, what + "_cpu_seconds_per_gb": m.cpu}
			}
			switch part {
			case "loop":
				found, err = bareLoop(dir, size, d, false)
			case "single":
				var r loopResult
				r, err = bareLoop(dir, size, d, true)
				found = map[string]loopResult{"single_write": r}
			case "tcp":
				var m measured
				m, err = loopbackTCP(c.Context(), size, min(d, shortPart))
				found = rate("loopback_tcp", m)
			case "crc":
				found = rate("crc32c",
					ofMemory(size, min(d, shortPart), func(_, b []byte) { crc.Sum(b) }))
			case "copy":
				found = rate("memory_copy", ofMemory(size, min(d, shortPart), func(dst, b []byte) { copy(dst, b) }))
			default:
				err = fmt.Errorf("unknown part %q", part)
			}
			if err != nil {
				return err
			}
			return json.NewEncoder(c.OutOrStdout()).Encode(found)
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "")
	c.Flags().StringVar(&part, "part", "loop", "")
	c.Flags().IntVar(&millis, "milliseconds", 5000, "")
	c.Flags().IntVar(&size, "bytes", 256<<10, "")
	return c
}

// measured holds bytes per second, and their processor time in seconds per GB.
type measured struct{ perSecond, cpu float64 }

// clock measures time and processor time since its start.
type clock struct {
	began time.Time
	spent time.Duration
}

func startClock() clock { return clock{time.Now(), cpuTime()} }

func (c clock) read(bytes int64) measured {
	return measured{
		float64(bytes) / time.Since(c.began).Seconds(), (cpuTime() - c.spent).Seconds() / (float64(bytes) / 1e9),
	}
}

// bareLoop writes and syncs for the duration d. With single it leaves out the second file.
func bareLoop(dir string, size int, d time.Duration, single bool) (loopResult, error) {
	var r loopResult
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return r, err
	}
	name := filepath.Join(dir, "synced")
	synced, err1 := vfs.Default.Create(name)
	plain, err2 := os.Create(filepath.Join(dir, "plain"))
	if err := errors.Join(err1, err2); err != nil {
		return r, err
	}
	defer func() { _, _ = synced.Close(), plain.Close() }()
	const ring = 1 << 30 // both files are overwritten from their start after so many bytes
	if synced.Preallocate(0, ring) == nil {
		_ = os.Truncate(name, ring) // only an optimisation: an error changes nothing
	}
	buf := make([]byte, size)
	_, _ = rand.Read(buf)
	var took []time.Duration
	c := startClock()
	var at, total int64
	for total == 0 || time.Since(c.began) < d {
		if at+int64(size) > ring {
			at = 0
		}
		if _, err := synced.WriteAt(buf, at); err != nil {
			return r, err
		}
		t := time.Now()
		if err := synced.SyncData(); err != nil {
			return r, err
		}
		took = append(took, time.Since(t))
		if !single {
			if _, err := plain.WriteAt(buf, at); err != nil {
				return r, err
			}
		}
		at += int64(size)
		total += int64(size)
	}
	slices.Sort(took)
	m := c.read(total)
	r.BytesPerSecond, r.CPU = m.perSecond, m.cpu
	r.Rounds = len(took)
	r.FsyncP50Micros = float64(took[len(took)/2].Nanoseconds()) / 1e3
	r.FsyncP99Micros = float64(took[len(took)*99/100].Nanoseconds()) / 1e3
	return r, nil
}

// loopbackTCP measures one connection. Each write and read has size bytes.
func loopbackTCP(ctx context.Context, size int, d time.Duration) (measured, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return measured{}, err
	}
	defer func() { _ = l.Close() }()
	out, err := (&net.Dialer{}).DialContext(ctx, "tcp", l.Addr().String())
	if err != nil {
		return measured{}, err
	}
	in, err := l.Accept()
	if err != nil {
		return measured{}, errors.Join(err, out.Close())
	}
	sent := make(chan error, 1)
	from, to := make([]byte, size), make([]byte, size)
	_, _ = rand.Read(from)
	c := startClock()
	go func() {
		var err error
		for more := true; err == nil && more; more = time.Since(c.began) < d {
			_, err = out.Write(from)
		}
		sent <- errors.Join(err, out.Close())
	}()
	var total int64
	for {
		n, err := in.Read(to)
		total += int64(n)
		if err != nil {
			m := c.read(total)
			if errors.Is(err, io.EOF) {
				err = nil
			}
			return m, errors.Join(err, in.Close(), <-sent)
		}
	}
}

// ofMemory measures calls of do with size bytes each. The memory is larger than the processor's caches.
func ofMemory(size int, d time.Duration, do func(dst, b []byte)) measured {
	pool := make([]byte, max(64<<20, size))
	_, _ = rand.Read(pool)
	dst := make([]byte, len(pool))
	copy(dst, pool) // makes the system allocate its pages before the clock starts
	c := startClock()
	var total int64
	for at := 0; total == 0 || time.Since(c.began) < d; at += size {
		if at+size > len(pool) {
			at = 0
		}
		do(dst[at:at+size], pool[at:at+size])
		total += int64(size)
	}
	return c.read(total)
}
