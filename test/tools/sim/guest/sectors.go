//go:build integration

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"strings"

	"chronik/internal/base/vfs"
)

// sector is a position in a file.
type sector struct {
	file string
	at   int64
}

func (s sector) isIn(file string, off int64, n int) bool {
	return s.file == file && off <= s.at && s.at < off+int64(n)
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

	for _, n := range f.w.nodes {
		n.hold()
		n.kill(f.percent)
	}
	for _, n := range f.w.nodes {
		n.disk.spoilBlock(f.w.rand("sectors"))
	}
	f.last()
	for _, n := range f.w.nodes {
		n.release()
	}
}

// stripedFile returns a file of the Raft log that has parity and no bad block yet, with its written bytes. Every second
// time that is the newest one.
func (d *disk) stripedFile(rng *rand.Rand) (name string, data []byte) {
	const parityVersion = 4
	newest := rng.IntN(2) == 0
	walk(d.files(), logDir, func(file string) {
		b, _ := vfs.ReadFile(d.files(), file, 1<<30)
		if !strings.HasSuffix(file, ".log") || len(b) < 12 || binary.BigEndian.Uint32(b[8:]) != parityVersion {
			return
		}
		if _, spoiled := d.spoiled.Load(file); !spoiled && (name == "" || newest || rng.IntN(2) == 0) {
			name, data = file, bytes.TrimRight(b, "\x00")
		}
	})
	d.spoiled.Store(name, true)
	return name, data
}

func (d *disk) spoilBlock(rng *rand.Rand) {
	name, data := d.stripedFile(rng)
	if name == "" || d.isFlipped() {
		return
	}
	size := []int{512, vfs.BlockBytes}[rng.IntN(2)]
	at, bad := sector{name, int64(rng.IntN(len(data)) / size * size)}, make([]byte, size)

	kind := []string{"zeroed", "garbled", "misdirected", "unreadable"}[rng.IntN(4)]
	switch kind {
	case "garbled":
		for i := range bad {
			bad[i] = byte(rng.Uint32())
		}
	case "misdirected":
		copy(bad, data[rng.IntN(len(data))/size*size:])
	case "unreadable":
		d.unreadable.Store(&at)
	}
	d.overwrite(at, bad, kind)
}

// loseWrite zeroes more blocks than the parity restores. It spares the newest file, whose end would look torn.
func (d *disk) loseWrite(rng *rand.Rand) {
	name, data := d.stripedFile(rng)
	isNewest := true
	walk(d.files(), logDir, func(file string) { isNewest = isNewest && (file <= name || !strings.HasSuffix(file, ".log")) })
	if name != "" && !isNewest {
		d.flip()
		at := int64(rng.IntN(len(data)) &^ (vfs.BlockBytes - 1))
		d.overwrite(sector{name, at}, make([]byte, (2+rng.IntN(3))*vfs.BlockBytes), "lost")
	}
}

func (d *disk) overwrite(at sector, b []byte, kind string) {
	f, err := d.files().OpenReadWrite(at.file)
	if err == nil {
		_, err = f.WriteAt(b, at.at)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		d.w.fail("a fault has its effect", "node %d: %v", d.node, err)
	}
	d.w.say("spoiled sectors", "node", d.node, "kind", kind, "file", at.file, "at", at.at, "bytes", len(b))
	d.w.count("sectors "+kind, 1)
}
