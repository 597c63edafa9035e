package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
)

// captureRun measures how long taking a capture of a state machine delays the goroutine that applies entries to it.
type captureRun struct {
	// sm holds the state. next returns the data of the n-th entry applied to it.
	sm   raftgroup.StateMachine
	next func(n int) []byte
	// Checkpoints are written to dir continuously, one after the other.
	dir string
}

const (
	// After each capture, stallApplies entries are applied one at a time, stallPause apart, because a node's clients
	// pause between requests too.
	stallApplies             = 4
	stallPause               = 200 * time.Microsecond
	stallFirst   ident.Index = 1 << 32 // the index of the first entry
)

// captureTimes is the result of a captureRun. All durations are sorted.
type captureTimes struct {
	// Stalls has one value per capture: the time of the capture plus the longest of the
	// applies after it, while the checkpoint writer runs.
	Stalls []time.Duration
	// Captured has the times of the captures alone. Quiet has the longest of as many
	// applies without any capture or writer.
	Captured, Quiet []time.Duration
	// Written is how many checkpoints were completed meanwhile, FileBytes the size of the last one.
	Written   int
	FileBytes int64
}

// measure uses one goroutine that applies and captures, and another that writes checkpoints, as a raftgroup.Host does.
func (o *captureRun) measure(ctx context.Context) (captureTimes, error) {
	var res captureTimes
	n := 0
	longest := func() (time.Duration, error) {
		var most time.Duration
		for range stallApplies {
			es := []raftgroup.Entry{{Index: stallFirst + ident.Index(n), Term: 1, Data: o.next(n)}}
			n++
			start := time.Now()
			_, err := o.sm.Apply(es)
			most = max(most, time.Since(start))
			if err != nil {
				return 0, fmt.Errorf("apply entry %d: %w", n, err)
			}
			time.Sleep(stallPause)
		}
		return most, ctx.Err()
	}
	for range stallCaptures {
		d, err := longest()
		if err != nil {
			return res, err
		}
		res.Quiet = append(res.Quiet, d)
	}

	captures, done := make(chan raftgroup.Capture), make(chan error, 1)
	go func() {
		var err error
		for c := range captures {
			if err == nil {
				res.FileBytes, err = o.write(c)
				res.Written++
			}
			c.Release()
		}
		done <- err
	}()
	err := o.captures(&res, longest, captures)
	close(captures)
	err = cmp.Or(err, <-done)
	for _, ds := range [][]time.Duration{res.Stalls, res.Captured, res.Quiet} {
		slices.Sort(ds)
	}
	return res, err
}

func (o *captureRun) captures(
	res *captureTimes, longest func() (time.Duration, error), to chan<- raftgroup.Capture,
) error {
	for range stallCaptures {
		start := time.Now()
		c, err := o.sm.Capture()
		took := time.Since(start)
		if err != nil {
			return fmt.Errorf("capture: %w", err)
		}
		select {
		case to <- c:
		default:
			c.Release() // the writer is busy with another one
		}
		d, err := longest()
		if err != nil {
			return err
		}
		res.Captured = append(res.Captured, took)
		res.Stalls = append(res.Stalls, took+d)
	}
	return nil
}

func (o *captureRun) write(c raftgroup.Capture) (int64, error) {
	if err := c.Sync(); err != nil {
		return 0, err
	}
	ck := checkpoint.Checkpoint{Group: 1, Point: checkpoint.Point{Index: stallFirst, Term: 1}, CreatedAt: time.Now()}
	for _, f := range c.Files() {
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: f.Name, Size: f.Size})
	}
	info, err := checkpoint.Write(vfs.Default, o.dir, ck, checkpoint.Zstd, c.WriteTo)
	if err == nil {
		c.Published()
	}
	return info.FileBytes, err
}
