//go:build integration

package integration

import (
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// outsideNodes has the code whose memory stands for disks, the network, the object store and the log.
var outsideNodes = []string{
	"chronik/test/", "server/integration.", "base/vfs.(*mem", "base/vfs.(*Mem", "base/vfs.newDir",
	"objstore/bucket/buckettest.",
}

// caches has the code whose memory outlasts its topic, group or producer, but has a bound of its own.
var caches = []string{
	"base/recent.",                            // recent.Kept
	"coordinator/group.(*connections).",       // maxConnections
	"coordinator/share/shareview.(*jobTimes)", // maxTimes
	"server/traffic.(*topics).",               // pruneEvery
	"coordinator/group/consumerlag.(*losses)", // maxLosses
	// The lag of the last hour, for maxHistories groups. Their names are parts of the keys of offsets.
	"coordinator/group/consumerlag.push", "coordinator/group/consumerlag.(*lags).", "coordinator/group.offsetKey.encode",
}

// cacheBytes is what all caches of a node may gain.
const cacheBytes = 64 << 20

// buffers has the code that keeps the newest entries of live replicas, or the size of its largest batch.
var buffers = []string{
	"raft/raftlog.", "raft/raftgroup.(*applySide).", "raft/raftgroup.(*raftSide).", "raft/transport.", "base/vfs.Blocks",
	"raft/raftgroup/pending.", waitsOf,
}

// waitsOf marks the timers and wait queues of a function. The runtime keeps them for a while after their use.
const waitsOf = "the waiting in "

var waiting = []string{"runtime.acquireSudog", "runtime.malg", "time.", "context."}

// allocated is the live memory of one function.
type allocated struct{ bytes, objects float64 }

// leakFrom returns the growth, on all nodes together, from which a function leaks.
func leakFrom(function string, topics int) (bytes, objects int) {
	bytes, objects = 4<<10+16*topics, 2*topics
	if hasAnyPrefix(function, buffers) {
		return bytes + 2<<20, objects + 2000 // so only the full size finds small leaks here
	}
	return bytes, objects
}

// compareHeaps fails for each function whose memory has grown with the topics that came and went between two heaps.
func compareHeaps(t *testing.T, young, old map[string]allocated, topics int) {
	var cached, other int
	for function, now := range old {
		bytes, objects := int(now.bytes-young[function].bytes), int(now.objects-young[function].objects)
		if hasAnyPrefix(function, caches) {
			cached += bytes
			continue
		}

		other += bytes
		if leakBytes, leakObjects := leakFrom(function, topics); bytes >= leakBytes || objects >= leakObjects {
			t.Errorf("after %d topics, %s keeps %d more bytes and %d more objects", topics, function, bytes, objects)
		}
	}

	t.Logf("after %d topics, the caches have %d more bytes, and the rest of the heap %d", topics, cached, other)
	if cached > 3*cacheBytes {
		t.Errorf("the caches have grown by %d bytes", cached)
	}
}

// liveHeap returns the live memory of all nodes by the function that has allocated it. It is exact if
// runtime.MemProfileRate is 1.
func liveHeap() map[string]allocated {
	for range 3 { // pools are empty after two collections, and the profile lags behind
		runtime.GC()
	}
	var records []runtime.MemProfileRecord
	n, complete := runtime.MemProfile(nil, false)
	for !complete {
		records = make([]runtime.MemProfileRecord, 2*n)
		n, complete = runtime.MemProfile(records, false)
	}

	heap := map[string]allocated{}
	for _, r := range records[:n] {
		function := allocator(r.Stack())
		if function == "" {
			continue
		}
		size := float64(r.AllocBytes / r.AllocObjects)
		sampled := 1 - math.Exp(-size/float64(runtime.MemProfileRate))
		objects := float64(r.InUseObjects()) / sampled
		heap[function] = allocated{heap[function].bytes + objects*size, heap[function].objects + objects}
	}
	return heap
}

// allocator returns the innermost function of a node in a stack, or "".
func allocator(stack []uintptr) string {
	frames, mark := runtime.CallersFrames(stack), ""
	for {
		frame, more := frames.Next()
		function := strings.TrimPrefix(frame.Function, "chronik/internal/")
		switch {
		case hasAnyPrefix(function, outsideNodes):
			return ""
		case strings.HasPrefix(function, "base/ordered."): // a map counts for its owner
		case function != frame.Function:
			return mark + function
		case !more:
			return ""
		case hasAnyPrefix(function, waiting):
			mark = waitsOf
		}
	}
}

func hasAnyPrefix(s string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s, prefix) })
}
