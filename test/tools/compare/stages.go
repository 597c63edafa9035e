//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chronik/test/lib/loadgen"
)

const stagesPart = "stages"

// plannedCores is the size of the node whose ceilings are computed.
const plannedCores = 32

// nodeStage is work of a node that only so many goroutines can do at a time.
type nodeStage struct {
	name string
	// functions are parts of the names of the functions in which it runs.
	functions []string
	// number says how many a node has, and parallel how many of them can run at a time on the planned node.
	number   string
	parallel float64
	// share is the part of a node's stored bytes that passes this stage, in a cluster of three.
	share float64
}

const (
	leaderShare   = 1.0 / replicas
	followerShare = 1 - leaderShare
)

var (
	syncLoop = &nodeStage{
		name: "sync loop of the Raft log", functions: []string{"raftlog.(*Log).syncLoop"},
		number: "1", parallel: 1, share: 1,
	}
	gapCopiers = &nodeStage{
		name: "copier of the sync loop", functions: []string{"raftlog.copyGaps"},
		number: "1 for four cores, at most 8", parallel: 8, share: 1,
	}
	fileWriters = &nodeStage{
		name:      "file writer of the data loop",
		functions: []string{"raftlog.(*fileWrite).write", "raftlog.(*fileWrite).sync"},
		number:    "16; one for a partition", parallel: 16, share: 1,
	}
	dataLoop = &nodeStage{
		name: "data loop of the Raft log", functions: []string{"raftlog.(*dataLoop).run"},
		number: "1", parallel: 1, share: 1,
	}
	// otherWork has the samples of no other stage, and allWork has all.
	otherWork = &nodeStage{name: "all other goroutines", parallel: plannedCores}
	allWork   = &nodeStage{name: "the whole node", parallel: plannedCores}
)

// goroutineStages are in the order of a batch's way. A sample belongs to the first one that it matches. So the file
// that the data loop writes itself counts for the file writers, and the sync loop's own copies for the copiers.
var goroutineStages = []*nodeStage{
	{
		name: "reader of a client connection", functions: []string{"wire.(*Conn).readLoop"},
		number: "1 for each connection", parallel: plannedCores, share: leaderShare,
	},
	{
		name: "Raft worker", functions: []string{"raftgroup.(*raftSide).pass", "raftwire.(*Outbox).Flush"},
		number: "1 for each core; one for a partition", parallel: plannedCores, share: 1,
	},
	{
		name: "sender of a peer stream", functions: []string{"transport.(*link).drain"},
		number: "1 for each peer", parallel: replicas - 1, share: followerShare,
	},
	{
		name: "receiver of a peer stream", functions: []string{"transport.(*Transport).receiveFrames"},
		number: "1 for each peer", parallel: replicas - 1, share: followerShare,
	},
	fileWriters,
	dataLoop,
	gapCopiers,
	syncLoop,
	{
		name: "apply worker", functions: []string{"raftgroup.(*applySide).pass"},
		number: "1 for each core; one for a partition", parallel: plannedCores, share: 1,
	},
	{
		name: "writer of a client connection", functions: []string{"wire.(*Conn).writeLoop"},
		number: "1 for each connection", parallel: plannedCores, share: leaderShare,
	},
	{
		name: "writer of a large checkpoint", functions: []string{"raftgroup.(*checkpointJob).run"},
		number: "2", parallel: 2, share: 1,
	},
	{
		name: "garbage collector", functions: []string{"runtime.gcBgMarkWorker"},
		number: "1 for four cores", parallel: plannedCores / 4, share: 1,
	},
}

// lockStages are the mutexes that all partitions of a node share. Their time is that of the whole functions that take
// them, so it is an upper bound. It also counts for the goroutines that run these.
var lockStages = []*nodeStage{
	{
		name: "lock of the scheduler", number: "1", parallel: 1, share: 1,
		functions: []string{
			"fairshare.(*Scheduler).", "fairshare.(*Write).", "fairshare.(*queue).",
		},
	},
	{
		name: "lock of the Raft log's queue", number: "1", parallel: 1, share: 1,
		functions: []string{
			"raftlog.(*Log).enqueue", "raftlog.(*Log).collect", "raftlog.(*Log).Nudge", "raftlog.(*dataLoop).collect",
			"raftlog.(*dataLoop).handOn",
		},
	},
	{
		name: "locks of flow control, as one", number: "1", parallel: 1, share: 1,
		functions: []string{"flow.(*quota).", "flow.(*window).", "flow.(*windows)."},
	},
}

var allStages = slices.Concat(goroutineStages, []*nodeStage{otherWork, allWork}, lockStages)

// attribute returns the CPU time of each stage.
func attribute(samples []cpuSample) map[*nodeStage]time.Duration {
	used := map[*nodeStage]time.Duration{}
	for _, s := range samples {
		runsIn := func(st *nodeStage) bool { return s.within(st.functions...) }

		owner := otherWork
		if at := slices.IndexFunc(goroutineStages, runsIn); at >= 0 {
			owner = goroutineStages[at]
		}
		used[owner] += s.cpu
		used[allWork] += s.cpu

		for _, lock := range lockStages {
			if runsIn(lock) && !s.within("(*Mutex).lockSlow") { // who waits for a lock does not hold it
				used[lock] += s.cpu
			}
		}
	}
	return used
}

// The sizes of the batches, in records of 1 KB.
const (
	largeKB = 250
	smallKB = 16
	tinyKB  = 1
)

// spreadPartitions are so many that the small batches of one do not queue up to a large one, which is written once.
const spreadPartitions = 96

// stageLoads are the workloads of the part stages. The last two differ only in the size of their batches.
var stageLoads = []*workload{
	profiledLoad(usualPartitions, large),
	profiledLoad(spreadPartitions, spread(smallKB)),
	profiledLoad(spreadPartitions, spread(tinyKB)),
}

func spread(kb int) loadgen.Producers {
	return loadgen.Producers{Connections: 4 * replicas, InFlight: inFlight, Batches: 4, Records: kb, Size: 1000}
}

func stageLoadName(kb int) string { return fmt.Sprintf("profile of %d KB batches", kb) }

// profiledLoad measures the CPU time of each stage for a batch that a node stores, beside a consumer that keeps up.
func profiledLoad(partitions int, kind loadgen.Producers) *workload {
	run := func(ctx context.Context, t *turn) error {
		to, err := t.topic(ctx, t.name, partitions)
		if err != nil {
			return err
		}

		var got span
		var profiles []string
		err = t.with(ctx, false, func(l *loadgen.Load) (err error) {
			if err := first(l.Follow(to.name, nil), l.Produce(to.name, kind, nil)); err != nil {
				return err
			}
			got, profiles, err = t.measureWithProfiles(ctx, l, to)
			return err
		})
		if err != nil {
			return err
		}
		t.add(writeRate, "MB/s", got.rate(got.Written)/1e6)
		if !isChronik(t.peer) {
			return nil
		}
		if got.Read < got.Written*8/10 {
			return fmt.Errorf("the consumer has read only %d of %d bytes", got.Read, got.Written)
		}

		samples, err := readProfiles(ctx, profiles)
		if err != nil {
			return err
		}
		used := attribute(samples)
		storedBatches := replicas * got.rate(got.Records) / float64(kind.Records) * t.profileSeconds()
		for _, st := range allStages {
			t.add(st.name, "µs a batch", used[st].Seconds()*1e6/storedBatches)
		}
		return nil
	}
	return &workload{name: stageLoadName(kind.Records), shown: []string{writeRate}, run: run}
}

// profileSeconds is the length of a profile. A node takes only whole seconds.
func (t *turn) profileSeconds() float64 { return math.Ceil(t.length.Seconds()) }

// measureWithProfiles is like measure, and also returns the file of a CPU profile for each node of Chronik.
func (t *turn) measureWithProfiles(ctx context.Context, l counter, to *topic) (got span, files []string, err error) {
	if err := os.MkdirAll(t.profileDir, 0o755); err != nil {
		return got, nil, err
	}

	// These profiles replace the usual ones of -profile, because a node takes only one at a time.
	fetched := make(chan error, len(t.nodes))
	t.measuring = func() {
		if !isChronik(t.peer) {
			return
		}
		for _, n := range t.nodes {
			url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", n.admin, t.profileSeconds())
			file := filepath.Join(t.profileDir,
				fmt.Sprintf("%s-%s-round-%d-node-%d.profile", t.peer.name(), fileName(t.name), t.round+1, n.id))
			files = append(files, file)
			go func() { fetched <- fetch(ctx, url, file) }()
		}
	}

	got, err = t.measure(ctx, l, to)
	for range files {
		err = first(err, <-fetched)
	}
	return got, files, err
}

// checkStages fails if a stage has no sample in any load. Otherwise a renamed function would hide it.
func checkStages(r *results) (err error) {
	for _, st := range allStages {
		if costOf(r, st) == (stageCost{}) {
			err = errors.Join(err, fmt.Errorf("the %s has no samples in %q; are these names still right?", st.name,
				st.functions))
		}
	}
	return err
}
