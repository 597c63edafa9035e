//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"chronik/test/lib/harness/hosts"
)

// The limits of a rented disk. The first two are those of a usual network disk in a cloud.
const (
	diskRate       = 125_000_000 // bytes a second
	diskOperations = 3000        // a second
	// diskDirty is the most that the page cache holds back from a disk. So a server without fsync must write, too.
	diskDirty = 64 << 20
)

// rentedLimits are those of a rented disk with so many bytes a second.
func rentedLimits(rate int) hosts.Limits {
	return hosts.Limits{ReadBytes: rate, Reads: diskOperations, WriteBytes: rate, Writes: diskOperations}
}

// rentDisk makes a disk with limits. It returns errMissing if this machine or user cannot do that.
func rentDisk(dir string, size int64) (*hosts.Disk, error) {
	d, err := hosts.NewDisk(dir, size)
	if err != nil {
		return nil, err
	}
	if err := first(d.Limit(rentedLimits(diskRate)), d.LimitCache(diskDirty)); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// rentDisks makes a disk for each node. The caller must call returnDisks, also after an error.
func rentDisks(dir string, size int64) (disks []*hosts.Disk, err error) {
	for i := range replicas {
		d, err := rentDisk(filepath.Join(dir, fmt.Sprint("disk-", i+1)), size)
		if err != nil {
			return disks, err
		}
		disks = append(disks, d)
	}
	return disks, checkLimits(disks[0])
}

// returnDisks removes everything that rentDisks has made. No process may use the disks any more.
func returnDisks(disks []*hosts.Disk) (err error) {
	for _, d := range disks {
		err = errors.Join(err, d.Close())
	}
	return err
}

// checkLimits fails if plain writes are faster than the limits allow.
func checkLimits(d *hosts.Disk) error {
	const tolerance = 1.3 // the kernel allows a short burst
	for _, c := range []struct {
		what        string
		flag        int
		size, count int
		least       float64 // seconds
	}{
		{"direct writes of 1 MB", unix.O_DIRECT, 1_024_000, 125, 125 * 1_024_000.0 / diskRate},
		{"direct writes of 4 KiB", unix.O_DIRECT, 4096, diskOperations, 1},
		{"buffered writes of 1 MB", 0, 1_024_000, 250, (250*1_024_000.0 - diskDirty) / diskRate},
	} {
		took, err := timeWrites(filepath.Join(d.Dir(), "check"), c.flag, c.size, c.count)
		if err != nil {
			return fmt.Errorf("%s: %w", c.what, err)
		}
		fmt.Fprintf(os.Stderr, "limited disk: %d %s take %.2f s; the limits demand %.2f s\n", c.count, c.what, took,
			c.least)
		if took*tolerance < c.least {
			return fmt.Errorf("the limits of the disk do not hold for %s", c.what)
		}
	}
	return nil
}

// timeWrites returns the seconds that the writes to a new file take, without a sync.
func timeWrites(path string, flag, size, count int) (seconds float64, err error) {
	block, err := unix.Mmap(-1, 0, size, unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE) // aligned for O_DIRECT
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, unix.Munmap(block)) }()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|flag, 0o644)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	for i := 0; i < count && err == nil; i++ {
		_, err = f.Write(block)
	}
	return time.Since(began).Seconds(), errors.Join(err, f.Close(), os.Remove(path))
}

// work is what all disks have written so far.
type work struct{ bytes, writes int64 }

// workOf has all dirty pages written, and then reads the counters.
func workOf(disks []*hosts.Disk) (w work, err error) {
	for _, d := range disks {
		if err := syncDisk(d.Dir()); err != nil {
			return w, err
		}
		file := filepath.Join("/sys/dev/block", d.Device(), "stat")
		bytes, err := readCounter(file, deviceBytes)
		if err != nil {
			return w, err
		}
		writes, err := readCounter(file, deviceWrites)
		if err != nil {
			return w, err
		}
		w.bytes, w.writes = w.bytes+bytes, w.writes+writes
	}
	return w, nil
}
