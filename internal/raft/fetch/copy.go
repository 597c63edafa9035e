package fetch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// ChunkBytes is the largest range that is read at once.
const ChunkBytes = 1 << 20

// slack is the room of a buffer for the head of a reply. With it, the bytes stay where the network has put them.
const slack = 3

// Buffer has room for the reply to any read.
type Buffer [ChunkBytes + slack]byte

var buffers = sync.Pool{New: func() any { return new(Buffer) }}

// NewBuffer returns a buffer whose content is undefined.
func NewBuffer() *Buffer { return buffers.Get().(*Buffer) }

// Free gives the buffer to the next caller.
func (b *Buffer) Free() { buffers.Put(b) }

// Range is Len bytes of a file, from Off on.
type Range struct {
	File string
	Off  int64
	Len  int
}

// ReadFunc returns the first bytes of a range, as many as are at hand, or none if the copy lacks them. They may lie
// anywhere in buf, which is a little longer than the range. An error means that it is unknown whether the copy has the
// next ones. Several goroutines call it.
type ReadFunc func(ctx context.Context, r Range, buf []byte) ([]byte, error)

// Filling makes a ReadFunc of a function that fills the beginning of p.
func Filling(read func(ctx context.Context, file string, p []byte, off int64) (int, error)) ReadFunc {
	return func(ctx context.Context, r Range, buf []byte) ([]byte, error) {
		n, err := read(ctx, r.File, buf[:r.Len], r.Off)
		return buf[:n], err
	}
}

const storeName = "object store"

// Copy is a place that may have the bytes of one job. Its bytes may be corrupt.
type Copy struct {
	// Name is that in SourceBytes. Node is 0 unless the copy is another node.
	Name string
	Node ident.NodeID

	job  *Job
	read ReadFunc
	busy func() bool
	// The job's lock guards the Standing of facts.
	facts  candidate
	window Window
}

// String names the copy in a sentence.
func (c *Copy) String() string {
	if c.Name == storeName {
		return "the " + storeName
	}
	return c.Name
}

// Standing returns what the copy has shown so far.
func (c *Copy) Standing() Standing {
	c.job.mu.Lock()
	defer c.job.mu.Unlock()
	return c.facts.Standing
}

func (c *Copy) candidate() candidate {
	c.job.mu.Lock()
	now := c.facts
	c.job.mu.Unlock()
	now.busy = c.busy != nil && c.busy()
	now.silentElsewhere = now.place != thisDisk && c.job.f.isSilent(c.Node)
	return now
}

// Read returns the bytes of a range of at most ChunkBytes, which lie in buf. With an error, it returns those before
// it. The error is ErrAbsent if the copy lacks the rest.
func (c *Copy) Read(ctx context.Context, r Range, buf *Buffer) ([]byte, error) {
	got, err := c.readSome(ctx, r, buf[:r.Len+slack])
	for err == nil && len(got) < r.Len {
		n := copy(buf[:], got)
		var more []byte
		more, err = c.readSome(ctx, Range{r.File, r.Off + int64(n), r.Len - n}, buf[n:r.Len+slack])
		got = buf[:n+copy(buf[n:], more)]
	}
	return got, err
}

// readSome is one request. It returns at least one byte, or an error.
func (c *Copy) readSome(ctx context.Context, r Range, buf []byte) ([]byte, error) {
	got, err := c.read(ctx, r, buf)
	if len(got) > 0 && c.job.spec.Cause != Repair {
		c.Count(len(got))
		// The wait follows the read, so that a copy without the bytes uses up none of the rate.
		err = errors.Join(err, c.job.f.pace.Wait(ctx, len(got), c.job.f.opt.Throttle, c.job.spec.Group))
	}

	switch {
	case err == nil && len(got) > 0:
		return got, nil
	case err == nil:
		err = ErrAbsent
	case ctx.Err() != nil:
		return got, context.Cause(ctx)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		// A reader would take the end of a connection for that of the file, and blame the copy.
		err = fmt.Errorf("read %s: %s", r.File, err.Error())
	}
	c.failed(ctx, err)
	return got, err
}

// Count adds bytes that the copy has sent. Read calls it.
func (c *Copy) Count(n int) {
	j := c.job
	j.f.Count(c.Name, int64(n))
	j.mu.Lock()
	defer j.mu.Unlock()
	j.progress.Received += int64(n)
	(*ledger)(&j.progress.From).add(c.Name, int64(n))
	j.meter.Add(time.Now(), int64(n))
}

// Distrust notes that bytes of the copy have failed the caller's check. That need not be its fault: the hash with which
// they were compared may come from a corrupt node.
func (c *Copy) Distrust(reason error) {
	if before := c.note(wrongBytes{reason}); !before.Wrong {
		c.job.f.opt.Logger.Warn("received corrupt bytes", "group", uint64(c.job.spec.Group), "from", c.String(),
			"err", reason)
	}
}

// Blame is Distrust for bytes that are corrupt in themselves. A node then reports that, and checks its own files.
func (c *Copy) Blame(ctx context.Context, reason error) {
	c.Distrust(reason)
	if suspect := c.job.f.opt.Suspect; c.Node != 0 && suspect != nil {
		suspect(ctx, c.Node, c.job.spec.Group)
	}
}

// wrongBytes is an ErrWrongBytes with the text of its reason.
type wrongBytes struct{ error }

func (w wrongBytes) Unwrap() []error { return []error{w.error, ErrWrongBytes} }

// failed notes the failure of a request. The copy is not at fault if the job has ended.
func (c *Copy) failed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	c.note(err)
	if f := c.job.f; isSilence(err) && c.facts.place != thisDisk && f.noteSilence(c.Node) {
		f.opt.Logger.Warn("a source of records does not answer, so others come first for a while",
			"source", c.String(), "group", uint64(c.job.spec.Group), "err", err)
	}
}

func (c *Copy) note(err error) (before Standing) {
	c.job.mu.Lock()
	defer c.job.mu.Unlock()
	before = c.facts.Standing
	c.facts.note(err, time.Now())
	return before
}

// Fill is that of a Window on the copy. Only one goroutine may call it.
func (c *Copy) Fill(ctx context.Context, file string, p []byte, off int64) error {
	c.window.Read = c.readSome
	return c.window.Fill(ctx, file, p, off)
}
