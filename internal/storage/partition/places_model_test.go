//go:build integration

package partition

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// life is the history of one replica with a real raftlog, planner and segments. The test takes the part of Raft, and
// decides when the raftlog's writes and syncs happen. After each step, a power loss must leave every acknowledged
// entry, and the files must have the bytes of a replica that writes everything twice.
type life struct {
	t   *testing.T
	mem *vfs.MemFS
	log *raftlog.Log
	sm  *StateMachine
	// steps are those so far; left counts how often each kind of step may still come.
	steps []string
	left  map[string]int
	// These are options of the raftlog.
	leastRun int64
	stepTime time.Duration

	// entries is the log with everything in flight, from index 2 on. sent has each entry that ever was in it.
	entries         []raftlog.Entry
	sent            map[[2]uint64]raftlog.Entry
	term            ident.Term
	date            int64
	applied, commit ident.Index
	ckpt            savedState

	mu sync.Mutex // guards the following fields, which the raftlog's goroutines change
	// acked is the last of entries that is durable, and paused is true while apply waits for MakeWhole.
	acked  ident.Index
	paused bool
	gates  map[string]chan struct{} // the calls that wait; nil: none has to
}

type savedState struct {
	index ident.Index
	blob  []byte
	files []raftgroup.CaptureFile
}

const historyDir = "/replicas/aa-0.1/g1"

// leastRun is a key among the numbers of steps. With twoBatches, one large batch alone is stored whole.
const leastRun, twoBatches = "least run", 16 << 10

// sharedFirst is another such key. The history then begins with a raftlog that refers to shared blocks.
const sharedFirst = "shared first"

// blockByBlock is a third one. The raftlog then syncs each block before it writes the next.
const blockByBlock = "block by block"

func (h *life) fatalf(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("%s\nafter: %s", fmt.Sprintf(format, args...), strings.Join(h.steps, ", "))
}

func (h *life) must(err error) {
	h.t.Helper()
	if err != nil {
		h.fatalf("%v", err)
	}
}

// newLife begins with an open transaction, so the first segment exists and a marker has bytes.
func newLife(t *testing.T, left map[string]int) *life {
	h := &life{
		t: t, mem: vfs.NewCrashableMem(), left: left, sent: map[[2]uint64]raftlog.Entry{}, term: 2, date: 1000,
		applied: 1, commit: 1, ckpt: savedState{index: 1}, leastRun: int64(left[leastRun]),
		stepTime: time.Duration(left[blockByBlock]),
	}
	h.log, h.sm = h.open(testkit.Watched{FS: h.mem, Before: h.gate}, h.mem)
	h.appendData(encodeBatch(1, entryBatch{bytes: largeBatch(0, h.date, 9, 0, true), of: txnOf(1)}))
	synctest.Wait()
	h.apply()
	for left[sharedFirst] > 0 && !h.refersToShared() {
		if h.last() > 20 {
			h.fatalf("the raftlog does not refer to shared blocks")
		}
		batch := encodeEntry(KindBatch, 1, largeBatch(uint64(h.last()), h.date, -1, 0, false))
		h.appendData(batch, batch)
		synctest.Wait()
		h.apply()
		h.apply()
	}
	h.gates = map[string]chan struct{}{}
	return h
}

func (h *life) refersToShared() bool {
	return slices.ContainsFunc(h.log.Replica(1).Places(0, math.MaxUint64),
		func(p raftlog.Place) bool { return p.At%vfs.BlockBytes != 0 })
}

// open opens the replica on a disk, as of the last checkpoint.
func (h *life) open(logFS, fs vfs.FS) (*raftlog.Log, *StateMachine) {
	log, err := raftlog.Open(raftlog.Options{
		FS: logFS, Dir: "/raftlog", DirectoryID: dirIDOf(1), Create: true, FileBytes: 64 << 10, MaxBytes: 1 << 20,
		CacheBytes: 1, WriteOnce: true, LeastRun: h.leastRun,
		StepTime: h.stepTime, LeastStep: vfs.BlockBytes,
	})
	h.must(err)
	if log.Replica(1) == nil {
		h.must(log.Create([]raftlog.Creation{{Replica: 1, Group: 1, First: 1, FirstTerm: 1}}))
	}
	sm, err := Opener{Log: log.Replica(1), PlaceFrom: placeFrom}.Open(fs, historyDir, h.ckpt.blob, h.ckpt.files)
	if err != nil {
		h.must(errors.Join(err, log.Close()))
	}
	return log, sm.(*StateMachine)
}

// gate makes the raftlog wait for the step that permits a call.
func (h *life) gate(op testkit.Op) error {
	name := ""
	switch segment := strings.HasSuffix(op.Path, ".seg"); {
	case segment && (op.Kind == "write" || op.Kind == "sync"):
		name = op.Kind + " blocks"
	case op.Kind == "sync":
		name = "sync frames"
	}
	h.mu.Lock()
	if name == "" || h.gates == nil {
		h.mu.Unlock()
		return nil
	}
	gate := make(chan struct{})
	h.gates[name] = gate
	h.mu.Unlock()
	<-gate
	return nil
}

func (h *life) close() {
	h.mu.Lock()
	for _, gate := range h.gates {
		close(gate)
	}
	h.gates = nil
	h.mu.Unlock()
	h.must(errors.Join(h.log.Close(), h.sm.Close()))
}

// historySteps are the kinds of steps, in a fixed order.
var historySteps = []string{
	"write blocks", "sync blocks", "sync frames", "apply", "large", "run", "small", "refused", "marker", "new leader",
	"checkpoint", "kill", "power loss", "clock jumps", "small segments", "retention", "trim",
}

func (h *life) last() ident.Index { return ident.Index(len(h.entries)) + 1 }

// possible returns the steps that may come next.
func (h *life) possible() (steps []string) {
	for _, s := range historySteps {
		ok := h.left[s] > 0
		switch s {
		case "write blocks", "sync blocks", "sync frames":
			ok = h.gates[s] != nil
		case "apply":
			ok = h.applied < h.acked && !h.paused
		case "new leader":
			ok = ok && h.last() > h.commit
		case "checkpoint":
			ok = ok && h.applied > h.ckpt.index
		}
		if ok {
			steps = append(steps, s)
		}
	}
	return steps
}

func (h *life) do(step string) {
	h.steps = append(h.steps, step)
	h.left[step]--
	seed := uint64(len(h.sent))
	switch step {
	case "apply":
		h.apply()
	case "new leader":
		h.entries, h.term = h.entries[:h.commit-1], h.term+1
		h.acked = min(h.acked, h.commit)
		fallthrough
	case "large":
		h.appendData(encodeEntry(KindBatch, 1, largeBatch(seed, h.date, -1, 0, false)))
	case "run":
		h.appendData(encodeEntry(KindBatch, 1, largeBatch(seed, h.date, -1, 0, false)),
			encodeEntry(KindBatch, 1, largeBatch(seed+1, h.date, -1, 0, false)))
	case "small":
		h.appendData(encodeEntry(KindBatch, 1, plain(h.t, 2, h.date)))
	case "refused":
		h.appendData(encodeEntry(KindBatch, 1, largeBatch(seed, h.date, 5, 7, false)))
	case "marker": // only the first one finds an open transaction
		h.appendData(markerEntry(1, txnmarker.Marker{ProducerID: 9, TxnRef: txnOf(1)}))
	case "clock jumps":
		h.date += 8 * 24 * 3600 * 1000
	case "small segments":
		h.appendData(configEntry(1, Config{SegmentBytes: 50 << 10}))
	case "retention":
		h.appendData(startEntry(1, h.sm.log.NextOffset()))
	case "checkpoint":
		h.ckpt.index = h.applied
		h.ckpt.blob, h.ckpt.files = takeCheckpoint(h.t, h.sm)
	case "trim":
		h.sm.RemoveKeptFiles()
		h.log.Trim(1, h.ckpt.index)
	case "kill":
		h.restart(100)
	case "power loss":
		h.restart(50)
	default:
		gate := h.gates[step]
		delete(h.gates, step)
		close(gate)
	}
	synctest.Wait()
}

func (h *life) appendData(payloads ...[]byte) {
	var es []raftlog.Entry
	for _, data := range payloads {
		e := raftlog.Entry{Index: h.last() + 1, Term: h.term, Data: data}
		e.Summed, e.Sum = Checksum(data)
		h.entries = append(h.entries, e)
		h.sent[[2]uint64{uint64(e.Index), uint64(e.Term)}] = e
		es = append(es, e)
	}
	e := es[len(es)-1]
	h.log.Append(&raftlog.Append{
		Replica: 1, HardState: raftlog.HardState{Term: h.term}, Entries: es, Places: h.sm.Plan(es, h.applied),
		Done: func(err error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			if err == nil && e.Index <= h.last() && h.entries[e.Index-2].Term == e.Term {
				h.acked = e.Index
			}
		},
	})
}

func toApply(es ...raftlog.Entry) (out []raftgroup.Entry) {
	for _, e := range es {
		out = append(out, raftgroup.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
	}
	return out
}

// apply applies the next entry as raftgroup does, but without its pause of places.
func (h *life) apply() {
	h.commit = max(h.commit, h.applied+1)
	_, err := h.sm.Apply(toApply(h.entries[h.applied-1]))
	if !errors.Is(err, raftgroup.ErrMisplaced) {
		h.must(err)
		h.applied++
		return
	}
	h.paused = true
	h.sm.Forget()
	h.log.Replica(1).MakeWhole(h.applied+1, func(error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.paused = false
	})
}

func (h *life) crash(percent int) *vfs.MemFS {
	rng := rand.New(rand.NewPCG(uint64(len(h.steps)), uint64(len(h.sent))))
	return h.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
}

func (h *life) restart(percent int) {
	disk, acked := h.crash(percent), h.acked
	h.close()
	h.mem, h.acked = disk, acked
	h.log, h.sm = h.open(testkit.Watched{FS: disk, Before: h.gate}, disk)
	h.entries = h.readLog(h.log)
	h.acked, h.applied = h.last(), h.ckpt.index
	h.gates = map[string]chan struct{}{}
}

// readLog returns all entries of a log, with those that are trimmed. Each must be one that was appended, and none
// that was acknowledged may be missing.
func (h *life) readLog(log *raftlog.Log) []raftlog.Entry {
	v := log.Replica(1)
	h.must(log.Corruption(1))
	es, err := v.Entries(v.FirstIndex(), v.LastIndex()+1, math.MaxInt64)
	h.must(err)
	all := slices.Clone(h.entries[:v.FirstIndex()-2])
	for _, e := range es {
		sent := h.sent[[2]uint64{uint64(e.Index), uint64(e.Term)}]
		if !bytes.Equal(e.Data, sent.Data) || (e.Index <= h.acked && e.Term != h.entries[e.Index-2].Term) {
			h.fatalf("entry %d of term %d has changed", e.Index, e.Term)
		}
		all = append(all, sent)
	}
	if v.LastIndex() < h.acked {
		h.fatalf("the log ends at %d, entry %d was acknowledged", v.LastIndex(), h.acked)
	}
	return all
}

// wantBytes compares a state machine with one that has applied entries without any places.
func (h *life) wantBytes(sm *StateMachine, entries []raftlog.Entry) {
	twice := open(h.t, vfs.NewCrashableMem(), "p", nil, nil)
	_, err := twice.Apply(toApply(entries...))
	h.must(err)
	want := testkit.Must(New(&fakeReplica{}, twice).Digest(background(), -1, -1))
	got, err := New(&fakeReplica{}, sm).Digest(background(), -1, -1)
	h.must(errors.Join(err, twice.Close()))
	if got != want || !slices.Equal(sm.log.Segments(), twice.log.Segments()) {
		h.fatalf("the segments have %+v, want %+v", got, want)
	}
}

// check checks the replica, and its disk after a power loss.
func (h *life) check(percents ...int) {
	h.readLog(h.log)
	h.wantBytes(h.sm, h.entries[:h.applied-1])
	for _, percent := range percents {
		h.checkDisk(h.crash(percent))
	}
}

func (h *life) checkDisk(disk vfs.FS) {
	log, sm := h.open(disk, disk)
	defer func() { h.must(errors.Join(log.Close(), sm.Close())) }()
	entries := h.readLog(log)
	for _, e := range entries[h.ckpt.index-1:] {
		_, err := sm.Apply(toApply(e))
		if errors.Is(err, raftgroup.ErrMisplaced) {
			done := make(chan error, 1)
			log.Replica(1).MakeWhole(e.Index, func(err error) { done <- err })
			h.must(<-done)
			_, err = sm.Apply(toApply(e))
		}
		h.must(err)
	}
	h.wantBytes(sm, entries)
	h.readLog(log)
}

// state is equal for two histories if the same can follow them.
func (h *life) state() string {
	var b strings.Builder
	v := h.log.Replica(1)
	fmt.Fprintln(&b, h.possible(), h.applied, h.commit, h.acked, h.ckpt.index, h.paused, h.sm.planner,
		v.LastIndex(), v.Places(0, math.MaxUint64))
	for _, s := range h.steps { // their order decides the queues and the rounds of the raftlog
		if s != "apply" && s != "checkpoint" {
			b.WriteString(s)
		}
	}
	return b.String()
}

// search tries all histories that begin with steps, and notes their states in seen.
func search(t *testing.T, budget map[string]int, steps []string, seen map[string]bool) {
	var next []string
	synctest.Test(t, func(t *testing.T) {
		h := newLife(t, maps.Clone(budget))
		defer h.close()
		for _, s := range steps {
			// If the data loop hands on two appends, the sync loop may take them together. The scheduler decides that.
			if !slices.Contains(h.possible(), s) {
				t.Logf("%q cannot follow %q this time", s, h.steps)
				h.check(0, 50, 100)
				return
			}
			h.do(s)
		}
		if state := h.state(); !seen[state] {
			seen[state] = true
			h.check(0, 50, 100)
			next = h.possible()
		}
	})
	for _, s := range next {
		search(t, budget, append(slices.Clip(steps), s), seen)
	}
}

func searchAll(t *testing.T, budgets ...map[string]int) {
	for _, budget := range budgets {
		seen := map[string]bool{}
		search(t, budget, nil, seen)
		t.Logf("%v: %d states", budget, len(seen))
	}
}

// TestAllShortHistories tries every order of a few steps (rules O1 to O3, O6 to O8).
func TestAllShortHistories(t *testing.T) {
	testkit.SkipRacing(t)
	searchAll(t,
		map[string]int{"large": 1, "refused": 1},
		map[string]int{"large": 1, "marker": 1},
		map[string]int{"large": 1, "new leader": 1},
		map[string]int{"large": 1, "checkpoint": 1, "power loss": 1},
		map[string]int{"large": 3, leastRun: twoBatches},
		map[string]int{"run": 1, "new leader": 1, sharedFirst: 1},
	)
}

// TestFull_AllHistories is TestAllShortHistories with more steps.
func TestFull_AllHistories(t *testing.T) {
	testkit.Full(t)
	searchAll(t,
		map[string]int{"large": 2, "marker": 1},
		map[string]int{"large": 1, "marker": 2},
		map[string]int{"large": 2, "refused": 1},
		map[string]int{"large": 1, "refused": 1, "new leader": 1},
		map[string]int{"large": 2, "refused": 1, leastRun: twoBatches},
		map[string]int{"large": 3, "new leader": 1, leastRun: twoBatches},
		map[string]int{"large": 3, "checkpoint": 1, leastRun: twoBatches},
		map[string]int{"run": 1, "refused": 1, sharedFirst: 1},
		map[string]int{"run": 1, "marker": 1, sharedFirst: 1},
		map[string]int{"run": 1, "checkpoint": 1, "power loss": 1, sharedFirst: 1},
	)
}

// TestRandomHistories has longer ones, with all kinds of steps.
func TestRandomHistories(t *testing.T) {
	var placed, misplaced uint64
	runs := testkit.Racing // its few seeds may have none
	seeds := uint64(150)
	if testkit.Racing {
		seeds = 7
	}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			h := newLife(t, map[string]int{
				"large": 20, "small": 3, "refused": 2, "marker": 2, "new leader": 2, "checkpoint": 4, "kill": 1,
				"power loss": 1, "clock jumps": 2, "small segments": int(seed % 2), "retention": 2, "trim": 6,
				leastRun: int(seed / 2 % 2 * twoBatches), "run": 3, sharedFirst: int(seed / 4 % 2),
				blockByBlock: int(seed % 3 / 2),
			})
			defer h.close()
			for steps := h.possible(); len(steps) > 0; steps = h.possible() {
				// Earlier kinds are likelier, so that the rare ones meet a busy replica.
				h.do(steps[min(rng.IntN(len(steps)), rng.IntN(len(steps)), rng.IntN(len(steps)))])
				if rng.IntN(4) == 0 {
					h.check(50 * rng.IntN(3))
				}
				s := h.log.Stats()
				placed, misplaced = max(placed, s.PlacedBytes), max(misplaced, s.MisplacedBytes)
				runs = runs || slices.ContainsFunc(h.log.Replica(1).Places(0, math.MaxUint64),
					func(p raftlog.Place) bool { return p.Ends.Head })
			}
			h.check(0)
		})
	}
	if placed == 0 || misplaced == 0 || !runs {
		t.Errorf("at most %d bytes were placed, and %d misplaced; runs: %v", placed, misplaced, runs)
	}
}

// play does the steps, and after each all writes and syncs. With a ! at its end, a step is applied, too.
func play(t *testing.T, script string, end func(h *life)) {
	synctest.Test(t, func(t *testing.T) {
		h := newLife(t, map[string]int{})
		defer h.close()
		for step := range strings.SplitSeq(script, ", ") {
			step, applies := strings.CutSuffix(step, "!")
			h.do(step)
			for next := h.possible(); len(next) > 0 && (applies || next[0] != "apply"); next = h.possible() {
				h.do(next[0])
			}
			h.check(0)
		}
		end(h)
	})
}

func (h *life) wantPlaced(want ...ident.Index) {
	h.t.Helper()
	var got []ident.Index
	for _, p := range h.log.Replica(1).Places(0, math.MaxUint64) {
		got = append(got, p.Index)
	}
	if !slices.Equal(got, want) || h.log.Stats().MisplacedBytes > 0 {
		h.fatalf("the entries %v have places, want %v; %+v", got, want, h.log.Stats())
	}
}

// TestRuleO3ForecastIsExact: without a refusal, no entry is misplaced. There are no places behind an entry that may
// begin a segment, until it is applied.
func TestRuleO3ForecastIsExact(t *testing.T) {
	for script, want := range map[string][]ident.Index{
		"large, small, marker, large, large!":              {3, 6, 7},
		"large, clock jumps, large, large!, large, large!": {3, 6, 7},
		"small segments, large!, large, large, large!":     {5, 6},
		"small segments!, large, large, large, large!":     {4, 5, 6},
		"large!, small, large!":                            {3, 5},
		"retention, large!, large!":                        {5},
		"large, large, new leader, large!, large!":         {4, 5},
		"large, large, kill, large!, large!":               {3, 4, 6},
	} {
		play(t, script, func(h *life) { h.wantPlaced(want...) })
	}
}

// TestRuleO15StampsAreExact: apply finds the batches inside a run complete, also in a later segment and a later term.
func TestRuleO15StampsAreExact(t *testing.T) {
	play(t, "clock jumps, large!, large, new leader!, large!", func(h *life) {
		for range 4 { // the first has a round of its own
			h.do("large")
		}
		for next := h.possible(); h.acked < h.last(); next = h.possible() {
			h.do(next[0])
		}
		for h.applied < h.last()-2 {
			h.do("apply")
		}
		inner := h.log.Replica(1).Places(h.applied+1, h.applied+2)[0]
		batch := h.entries[inner.Index-2].Data[entryHeader:]
		want := raftlog.Ends{
			Begin: entryHeader, Stamp: segment.StampOf(batch, h.sm.log.NextOffset(), 3), Head: true, Tail: true,
		}
		if got := placedOf(&inner, h.entries[inner.Index-2].Data, batch); inner.Ends != want || !got.Tail ||
			got.Head != want.Stamp {
			h.fatalf("the ends are %+v, want %+v; apply gets %+v", inner.Ends, want, got)
		}
		h.do("apply")
		h.check(0, 50)
	})
}

// TestRuleO7OpenKeepsReferredFiles: one file began after the checkpoint, and one was dropped before it. The second goes
// after the trim.
func TestRuleO7OpenKeepsReferredFiles(t *testing.T) {
	play(t, "large!, retention!, checkpoint, large!, large!, power loss, large!", func(h *life) {
		h.wantPlaced(3, 6)
		kept := h.sm.KeptFiles()
		if len(kept) != 1 || !h.sm.HasRemoved() {
			h.fatalf("the kept files are %v", kept)
		}
		for _, step := range []string{"trim", "small", "sync frames", "trim"} {
			h.do(step)
		}
		if _, err := h.mem.Stat(kept[0]); err == nil || h.sm.HasRemoved() {
			h.fatalf("%s is still there", kept[0])
		}
	})
}
