//go:build integration

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"

	"chronik/internal/base/vfs"
)

// extent is a range of a file.
type extent struct {
	file     string
	at, size int
}

// badExtent is an extent with the bytes that a fault puts there.
type badExtent struct {
	extent
	kind string
	data []byte
}

// badBlock is an unreadable block. It stays with its file, whatever names that gets.
type badBlock struct {
	inode any
	at    int
}

// folioBytes is the largest unit in which the page cache of Linux reads, and fails.
const folioBytes = 2 << 20

// readable returns how many of n bytes at off come before the first unit with an unreadable block.
func (d *disk) readable(inode any, off, n, unit int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, bad := range d.unreadable {
		if at := bad.at / unit * unit; bad.inode == inode && off < at+unit {
			n = min(n, max(0, at-off))
		}
	}
	return n
}

// remap cures the blocks that a write covers, as a drive does. It returns false if the write has only a part of an
// unreadable one, because the kernel must then read the rest.
func (d *disk) remap(inode any, off, n int) bool {
	d.mu.Lock()
	d.unreadable = slices.DeleteFunc(d.unreadable, func(bad badBlock) bool {
		return bad.inode == inode && off <= bad.at && bad.at+vfs.BlockBytes <= off+n
	})
	d.mu.Unlock()
	return d.readable(inode, off, n, vfs.BlockBytes) == n
}

func (e extent) overlaps(o extent) bool {
	return e.file == o.file && e.at < o.at+o.size && o.at < e.at+e.size
}

func wholeFile(name string) extent { return extent{name, 0, 1 << 30} }

// contents returns nothing for a file that does not exist.
func contents(mem *vfs.MemFS, name string) []byte {
	b, _ := vfs.ReadFile(mem, name, 1<<30)
	return b
}

// badSector chooses a sector or a block of data, which is the beginning of a file.
func badSector(rng *rand.Rand, name string, data []byte) badExtent {
	size := []int{512, vfs.BlockBytes}[rng.IntN(2)]
	at, kind := rng.IntN(len(data)), []string{"zeroed", "garbled", "misdirected", "unreadable"}[rng.IntN(4)]
	if kind == "unreadable" {
		size = vfs.BlockBytes // the kernel reads whole blocks
	}
	at = at / size * size
	bad := badExtent{extent: extent{name, at, min(size, len(data)-at)}, kind: kind}
	bad.data = make([]byte, bad.size)

	switch bad.kind {
	case "garbled":
		for i := range bad.data {
			bad.data[i] = byte(rng.Uint32())
		}
	case "misdirected":
		copy(bad.data, data[rng.IntN(len(data))/size*size:])
	}
	return bad
}

// lostWrite chooses more blocks than a parity restores.
func lostWrite(rng *rand.Rand, name string, data []byte) badExtent {
	at := rng.IntN(len(data)) &^ (vfs.BlockBytes - 1)
	size := min((2+rng.IntN(3))*vfs.BlockBytes, len(data)-at)
	return badExtent{extent{name, at, size}, "lost", make([]byte, size)}
}

func (w *world) overwrite(mem *vfs.MemFS, bad badExtent) {
	f, err := mem.OpenReadWrite(bad.file)
	if err == nil {
		_, err = f.WriteAt(slices.Clone(bad.data), int64(bad.at))
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		w.fail("a fault has its effect", "%v", err)
	}
}

func (d *disk) spoil(bad badExtent) {
	d.w.overwrite(d.files(), bad)
	d.w.say("spoiled sectors", "node", d.node, "kind", bad.kind, "file", bad.file, "at", bad.at, "bytes", bad.size)
	d.w.count("sectors "+bad.kind, 1)
	d.spoiled.Store(bad.file, true)

	d.mu.Lock()
	defer d.mu.Unlock()
	if st, err := d.mem.Stat(bad.file); err == nil && bad.kind == "unreadable" {
		d.unreadable = append(d.unreadable, badBlock{st.Sys(), bad.at})
	}
}

func (d *disk) isSpoiled(name string) bool {
	_, ok := d.spoiled.Load(name)
	return ok
}

// logFiles returns the files of a Raft log, oldest first.
func logFiles(mem *vfs.MemFS) (names []string) {
	walk(mem, logDir, func(name string) {
		if strings.HasSuffix(name, ".log") {
			names = append(names, name)
		}
	})
	return names
}

// stripesOf returns the stripes of a file of the Raft log whose headers look intact.
func stripesOf(name string, data []byte) (all []extent) {
	be := binary.BigEndian
	for at := 0; at+vfs.BlockBytes <= len(data); at += vfs.BlockBytes {
		h := data[at:]
		if string(h[:4]) == "STR1" && bytes.Equal(h[8:16], data[40:48]) && int(be.Uint32(h[24:])) == at {
			all = append(all, extent{name, at, int(be.Uint32(h[28:])) - at})
		}
	}
	return all
}

// stripedFile returns a file of the Raft log that has parity and no bad block yet, with its written bytes. Every second
// time that is the newest one.
func (d *disk) stripedFile(rng *rand.Rand) (name string, data []byte) {
	newest := rng.IntN(2) == 0
	for _, file := range logFiles(d.files()) {
		b := contents(d.files(), file)
		if len(stripesOf(file, b)) > 0 && !d.isSpoiled(file) && (name == "" || newest || rng.IntN(2) == 0) {
			name, data = file, bytes.TrimRight(b, "\x00")
		}
	}
	return name, data
}

// badSectors cuts the power of all nodes, and spoils one block of each Raft log. That excuses nothing: no replica may be
// quarantined, and no entry may be unreadable (rule X1).
func (f *fault) badSectors() {
	for !losing.TryLock() {
		if !f.rest() {
			return
		}
	}
	defer losing.Unlock()

	f.w.cutPower(f.percent)
	defer f.w.restorePower()
	rng := f.w.rand("sectors")
	for _, n := range f.w.nodes {
		if name, data := n.disk.stripedFile(rng); name != "" && !n.disk.isFlipped() {
			n.disk.spoil(badSector(rng, name, data))
		}
	}
	f.last()
}

func (w *world) cutPower(percent int) {
	for _, n := range w.nodes {
		n.hold()
		n.kill(percent)
	}
}

func (w *world) restorePower() {
	for _, n := range w.nodes {
		n.release()
	}
}

func (d *disk) loseWrite(rng *rand.Rand) {
	if name, data := d.stripedFile(rng); name != "" {
		d.flip()
		d.spoil(lostWrite(rng, name, data))
	}
}
