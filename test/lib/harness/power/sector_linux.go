package power

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
)

// BadSector is a sector of a file that Spoil has made unreadable.
type BadSector struct {
	File  string
	At    int64
	place place
}

// Spoil makes the sector with a byte of a file unreadable, and takes the file out of the page cache. It returns
// os.ErrNotExist if the file is gone, or has no block there.
func (r *Rack) Spoil(name string, at int64) (BadSector, error) {
	r.tb.Helper()
	f, err := os.Open(name)
	if err != nil {
		return BadSector{}, err
	}
	defer func() { _ = f.Close() }() // read only

	bad := BadSector{File: name, At: at &^ (smallestSector - 1)}
	for i := range r.kinds {
		if strings.HasPrefix(name, r.Dir(i)+"/") {
			bad.place.Drive = i
		}
	}
	bad.place.At, err = locate(f, bad.At)
	if err != nil {
		return bad, err
	}
	r.ask(request{Spoil: &bad.place})
	return bad, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}

// Inspect returns the state of a sector, without reading it. It also counts as cured if its file no longer has it.
func (r *Rack) Inspect(bad BadSector) Sector {
	r.tb.Helper()
	s := r.ask(request{}).Sectors[bad.place.Drive][bad.place.At]
	at := 0
	f, err := os.Open(bad.File)
	if err == nil {
		at, err = locate(f, bad.At)
		testkit.NoErr(r.tb, f.Close())
	}
	if !errors.Is(err, os.ErrNotExist) {
		testkit.NoErr(r.tb, err)
	}
	s.Cured = s.Cured || at != bad.place.At
	return s
}

// Mend makes all sectors readable again. One that a file has left stays bad otherwise, and XFS cannot be mounted
// after a power cut if it has put its own metadata there.
func (r *Rack) Mend() {
	r.tb.Helper()
	r.ask(request{Mend: true})
}

// Sync makes all files durable.
func (r *Rack) Sync() {
	r.tb.Helper()
	testkit.NoErr(r.tb, r.each(func(i int) error {
		dir, err := os.Open(r.Dir(i))
		if err != nil {
			return err
		}
		return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
	}))
}

// locate returns the position of a file's byte on its drive. It writes the file's dirty pages first.
func locate(f *os.File, at int64) (int, error) {
	const fiemap, syncFirst, unwritten = 0xc020660b, 0x1, 0x800
	m := struct { // struct fiemap, with one struct fiemap_extent
		start, length           uint64
		flags, mapped, count, _ uint32
		logical, physical, _    uint64
		_                       [2]uint64
		extentFlags             uint32
		_                       [3]uint32
	}{start: uint64(at), length: 1, flags: syncFirst, count: 1}

	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fiemap, uintptr(unsafe.Pointer(&m))); errno != 0 {
		return 0, os.NewSyscallError("FS_IOC_FIEMAP", errno)
	}
	if m.mapped == 0 || m.extentFlags&unwritten != 0 {
		return 0, fmt.Errorf("the block of byte %d of %s: %w", at, f.Name(), os.ErrNotExist)
	}
	return int(m.physical + uint64(at) - m.logical), nil
}
