package bench

import (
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
	// SM holds the state. Next returns the data of the n-th entry applied to it.
	SM   raftgroup.StateMachine
	Next func(n int) []byte
	// Captures is how many captures are taken. After each, Applies entries are applied one
	// at a time, Pause apart, because a node's clients pause between requests too.
	Captures, Applies int
	Pause             time.Duration
	// First is the index of the first entry.
	First ident.Index
	// Checkpoints are written to Dir on FS continuously, one after the other.
	FS          vfs.FS
	Dir         string
	Compression checkpoint.Compression
}

// captureTimes is the result of a captureRun. All durations are sorted.
type captureTimes struct {
	// Stalls has one value per capture: the time of the capture plus the longest of the
	// Applies after it, while the checkpoint writer runs.
	Stalls []time.Duration
	// Captured has the times of the captures alone. Quiet has the longest of as many
	// Applies without any capture or writer.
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
		for range o.Applies {
			es := []raftgroup.Entry{{Index: o.First + ident.Index(n), Term: 1, Data: o.Next(n)}}
			n++
			start := time.Now()
			_, err := o.SM.Apply(es)
			most = max(most, time.Since(start))
			if err != nil {
				return 0, fmt.Errorf("apply entry %d: %w", n, err)
			}
			time.Sleep(o.Pause)
		}
		return most, ctx.Err()
	}
	for range o.Captures {
		d, err := longest()
		if err != nil {
			return res, err
		}
		res.Quiet = append(res.Quiet, d)
	}

	type written struct {
		n     int
		bytes int64
		err   error
	}
	captures, done := make(chan raftgroup.Capture), make(chan written, 1)
	go func() {
		var w written
		for c := range captures {
			if w.err == nil {
				w.bytes, w.err = o.write(c)
				w.n++
			}
			c.Release()
		}
		done <- w
	}()
	err := o.captures(&res, longest, captures)
	close(captures)
	w := <-done
	if err == nil {
		err = w.err
	}
	res.Written, res.FileBytes = w.n, w.bytes
	for _, ds := range [][]time.Duration{res.Stalls, res.Captured, res.Quiet} {
		slices.Sort(ds)
	}
	return res, err
}

func (o *captureRun) captures(
	res *captureTimes, longest func() (time.Duration, error), to chan<- raftgroup.Capture,
) error {
	for range o.Captures {
		start := time.Now()
		c, err := o.SM.Capture()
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
	ck := checkpoint.Checkpoint{Group: 1, Point: checkpoint.Point{Index: o.First, Term: 1}, CreatedAt: time.Now()}
	for _, f := range c.Files() {
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: f.Name, Size: f.Size})
	}
	info, err := checkpoint.Write(o.FS, o.Dir, ck, o.Compression, c.WriteTo)
	if err == nil {
		c.Published()
	}
	return info.FileBytes, err
}
