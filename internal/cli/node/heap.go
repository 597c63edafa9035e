package node

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"
)

const (
	// heapGrowth is the growth of the heap between garbage collections in percent. Go's default is 100. Nearly all
	// allocations under load are payloads without pointers, so a collection is cheap, and more of them save memory.
	heapGrowth = 50
	// ballastBytes is the size of the ballast. Without it, a node with little state would collect garbage many times a
	// second, and each time look at all of its state.
	ballastBytes = 256 << 20
	// ballastShare is the part of the machine's memory that the ballast may have.
	ballastShare = 16
	// ballastPiece is small, because Go writes zeros into a whole allocation if one of its pages was used before.
	ballastPiece = 1 << 20
)

// ballast counts as a part of the heap, but its pages are never written, so they take no memory. It makes the heap grow
// by at least heapGrowth percent of its size before the next garbage collection.
var ballast [][]byte

// tuneCollector sets how often garbage is collected, unless the user has done it.
func tuneCollector() {
	if os.Getenv("GOGC") != "" {
		return
	}
	debug.SetGCPercent(heapGrowth)
	if os.Getenv("GOMEMLIMIT") != "" {
		return // it would count the ballast
	}
	size := uint64(ballastBytes)
	if m := memoryLimit(os.ReadFile); m > 0 {
		size = min(size, m/ballastShare)
	}
	for range size / ballastPiece {
		ballast = append(ballast, make([]byte, ballastPiece))
	}
}

// memoryLimit returns the memory of the machine, or of the container if that is less; 0 if it is unknown.
func memoryLimit(read func(string) ([]byte, error)) uint64 {
	least := uint64(0)
	if b, err := read("/proc/meminfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == "MemTotal:" {
				kib, _ := strconv.ParseUint(f[1], 10, 54)
				least = kib << 10
			}
		}
	}
	for _, name := range []string{"/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"} {
		b, err := read(name)
		if err != nil {
			continue
		}
		if n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64); err == nil && n > 0 &&
			(least == 0 || n < least) {
			least = n
		}
	}
	return least
}
