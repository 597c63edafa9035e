//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// written are counters that only grow. Their difference over a whole load, the warm-up included, gives the bytes that
// are written for each produced byte. The measured time alone would not do: a server without fsync writes much later.
type written struct {
	// device is the bytes that the disk has got, with the file system's journal and the writes of other programs.
	device int64
	// charged is write_bytes of the nodes. Other programs have no part in it, but Linux counts a whole folio each
	// time that one becomes dirty, even if the disk gets only a block of it, or the file is deleted before.
	charged int64
	records int64
}

// deviceFile returns the file with the counters of the disk that dir is on; empty if it has none, as in memory.
func deviceFile(dir string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return "", fmt.Errorf("%s: %w", dir, err)
	}
	file := fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev))
	_, err := os.Stat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return file, err
}

// syncDisk has all dirty pages of the file system of a directory written.
func syncDisk(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// bareDisk returns the bytes a second that the disk of a directory takes from each of three writers.
func bareDisk(ctx context.Context, dir string, length time.Duration) (float64, error) {
	if err := syncDisk(dir); err != nil {
		return 0, err
	}
	block := make([]byte, 4<<20)
	_, _ = rand.Read(block) // it never fails

	files := make([]*os.File, replicas)
	for i := range files {
		f, err := os.CreateTemp(dir, "bare-")
		if err != nil {
			return 0, err
		}
		defer func() { _ = f.Close() }() // this frees its blocks, after the measured time
		if err := os.Remove(f.Name()); err != nil {
			return 0, err
		}
		files[i] = f
	}

	var writers sync.WaitGroup
	var bytes atomic.Int64
	errs := make([]error, len(files))
	began := time.Now()
	for i, f := range files {
		writers.Go(func() {
			for errs[i] == nil && time.Since(began) < length && bytes.Load() < replicas*mostBytes {
				n, err := f.Write(block)
				errs[i] = first(err, unix.Fdatasync(int(f.Fd())), ctx.Err())
				bytes.Add(int64(n))
			}
		})
	}
	writers.Wait()
	return float64(bytes.Load()) / replicas / time.Since(began).Seconds(), errors.Join(errs...)
}

// writtenNow has all dirty pages of the file system written, and then reads the counters.
func (b *bench) writtenNow(ctx context.Context, c *cluster, l load) (w written, err error) {
	if err := syncDisk(c.dir); err != nil {
		return w, err
	}
	if w.device, err = readCounter(b.device, deviceBytes); err != nil {
		return w, err
	}
	for _, n := range c.nodes {
		bytes, err := readCounter(fmt.Sprintf("/proc/%d/io", n.cmd.Process.Pid), chargedBytes)
		if err != nil {
			return w, err
		}
		w.charged += bytes
	}
	w.records, err = stored(ctx, l)
	return w, err
}

func readCounter(file string, parse func(string) (int64, error)) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	n, err := parse(string(text))
	if err != nil {
		return 0, fmt.Errorf("%s: %w", file, err)
	}
	return n, nil
}

// deviceBytes reads the written sectors of a block device's stat file.
func deviceBytes(text string) (int64, error) {
	const sector = 512 // Linux counts in this unit for every disk
	n, err := statField(text, 6)
	return n * sector, err
}

// deviceWrites reads the number of writes of a block device's stat file.
func deviceWrites(text string) (int64, error) { return statField(text, 4) }

func statField(text string, field int) (int64, error) {
	f := strings.Fields(text)
	if len(f) <= field {
		return 0, fmt.Errorf("not understood: %q", text)
	}
	return strconv.ParseInt(f[field], 10, 64)
}

// chargedBytes reads write_bytes of a process's io file.
func chargedBytes(text string) (int64, error) {
	for line := range strings.Lines(text) {
		value, ok := strings.CutPrefix(line, "write_bytes:")
		if ok {
			return strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		}
	}
	return 0, fmt.Errorf("not understood: %q", text)
}

// perByte divides the bytes since before by those of the values of the records since then.
func (w written) perByte(before written, size int) (device, charged float64) {
	produced := float64(w.records-before.records) * float64(size)
	return float64(w.device-before.device) / produced, float64(w.charged-before.charged) / produced
}

// produce runs a load. If the data is on a disk, it also notes the bytes that the load has written there.
func (b *bench) produce(ctx context.Context, c *cluster, workload string, l load) (*loaded, error) {
	if b.device == "" || c.peer.name() == "nats" {
		return c.peer.produce(ctx, c, l)
	}
	var before written
	l.beginning = func() (err error) {
		before, err = b.writtenNow(ctx, c, l)
		return err
	}
	got, err := c.peer.produce(ctx, c, l)
	if err != nil {
		return nil, err
	}
	after, err := b.writtenNow(ctx, c, l)
	if err != nil {
		return nil, err
	}
	if after.records > before.records {
		device, charged := after.perByte(before, l.Size)
		b.note(c.peer, workload, "written to the disk, a produced byte", "B", device)
		b.note(c.peer, workload, "write_bytes of the nodes, a produced byte", "B", charged)
	}
	return got, nil
}
