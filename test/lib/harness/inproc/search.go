package inproc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"path"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/kafkamodel"
)

// FilesWith returns the files of all nodes that have a text, also inside a compressed batch.
func (c *Cluster) FilesWith(text string) (found []string) {
	for k, n := range c.nodes {
		for _, name := range FilesWith(n.Disk, "/", text) {
			found = append(found, fmt.Sprint(k+1, ":", name))
		}
	}
	return found
}

// FilesWith returns the files below a directory that have a text. It skips those that go meanwhile.
func FilesWith(fs vfs.FS, dir, text string) (found []string) {
	names, _ := vfs.List(fs, dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if info, err := fs.Stat(name); err == nil && info.IsDir() {
			found = append(found, FilesWith(fs, name, text)...)
		} else if data, _ := vfs.ReadFile(fs, name, math.MaxInt32); Has(data, text) {
			found = append(found, name)
		}
	}
	return found
}

// Has reports whether some bytes have a text, or a batch at any position whose records have it.
func Has(data []byte, text string) bool {
	const lengthAt, magicAt, headerBytes = 8, 16, 61
	has := func(b []byte) bool { return bytes.Contains(b, []byte(text)) }
	if has(data) {
		return true
	}
	for ; len(data) >= headerBytes; data = data[1:] {
		if data[magicAt] != 2 {
			continue
		}
		size := lengthAt + 4 + int(binary.BigEndian.Uint32(data[lengthAt:]))
		if size < headerBytes || size > len(data) {
			continue
		}
		records, _, _ := kafkamodel.Decode(data[:size]) // most positions have no batch
		if slices.ContainsFunc(records, func(r kafkamodel.Record) bool { return has(r.Key) || has(r.Value) }) {
			return true
		}
	}
	return false
}
