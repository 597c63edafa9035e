package node

import (
	"os"
	"path"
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
	defer debug.SetGCPercent(heapGrowth)
	debug.SetGCPercent(-1) // else the growing ballast would cause ten collections, which delay the start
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

// memoryLimit returns the memory of the machine, or of the container or service if that is less; 0 if it is unknown.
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
	for _, name := range limitFiles(read) {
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

// limitFiles returns the files that may have a memory limit, in both versions of cgroups. A container sees its own
// group as the root. A service of systemd has its limit in a group below it.
func limitFiles(read func(string) ([]byte, error)) (names []string) {
	own, _ := read("/proc/self/cgroup") // without it, only the root counts
	for line := range strings.Lines("0::/\n" + string(own)) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) == 3 && (f[1] == "" || f[1] == "memory") {
			names = append(names, path.Join("/sys/fs/cgroup", f[2], "memory.max"),
				path.Join("/sys/fs/cgroup/memory", f[2], "memory.limit_in_bytes"))
		}
	}
	return names
}
