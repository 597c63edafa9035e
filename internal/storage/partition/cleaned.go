package partition

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// cleaned is the payload of a KindCleaned: the result of a pass over neighbouring segments.
type cleaned struct {
	// clean is the clean offset of the segments after the pass.
	clean int64
	// retention is delete.retention.ms at the time of the pass. It decides which time marks are still needed.
	retention int64
	// inputs have BaseOffset, Term and Count, which make their names.
	inputs []segment.Info
	// out replaces the inputs. nil: there was nothing to remove, and the inputs stay.
	out *segment.Output
}

// cleanedInput is the size of an input in an entry.
const cleanedInput = 3 * 8

func (c *cleaned) encode() []byte {
	var b []byte
	be := binary.BigEndian
	put := func(vs ...int64) {
		for _, v := range vs {
			b = be.AppendUint64(b, uint64(v))
		}
	}
	put(c.clean, c.retention)
	b = be.AppendUint32(b, uint32(len(c.inputs)))
	for _, i := range c.inputs {
		put(i.BaseOffset, i.Term, i.Count)
	}
	if c.out == nil {
		return append(b, 0)
	}
	b = append(b, 1)
	i := c.out.Info
	put(i.Term, i.Count, i.NextOffset, i.Size, i.FirstTimestamp, i.MaxTimestamp, i.LastStable)
	b = be.AppendUint32(b, uint32(len(c.out.Chunks)))
	for _, h := range c.out.Chunks {
		b = append(b, h[:]...)
	}
	return b
}

func decodeCleaned(payload []byte) (cleaned, error) {
	r := codec.NewReader(payload, ErrCorrupt)
	number := func(field string) int64 {
		at := r.Offset()
		v := int64(r.U64(field))
		if v < 0 {
			r.Fail(at, "%s %d", field, v)
		}
		return v
	}
	c := cleaned{clean: number("clean offset"), retention: number("retention")}
	for range r.Count32(cleanedInput, "inputs") {
		c.inputs = append(c.inputs,
			segment.Info{BaseOffset: number("base offset"), Term: number("term"), Count: number("count")})
	}
	if len(c.inputs) == 0 {
		r.Fail(r.Offset(), "no inputs")
	}
	at := r.Offset()
	switch r.U8("output") {
	case 0:
		return c, r.End()
	case 1:
	default:
		r.Fail(at, "output: %w", codec.ErrNewer)
	}
	out := &segment.Output{Info: segment.Info{
		Term:           number("term"),
		Count:          number("count"),
		NextOffset:     number("next offset"),
		Size:           number("size"),
		FirstTimestamp: int64(r.U64("first timestamp")),
		MaxTimestamp:   int64(r.U64("max timestamp")),
		LastStable:     number("last stable offset"),
	}}
	for range r.Count32(32, "chunks") {
		out.Chunks = append(out.Chunks, [32]byte(r.Bytes(32, "chunk")))
	}
	if err := r.End(); err != nil {
		return c, err
	}
	out.Info.BaseOffset, out.Info.Clean = c.inputs[0].BaseOffset, c.clean
	c.out = out
	return c, nil
}

// ErrSegmentsChanged means that the segments of a pass or of an upload have changed before its entry was applied. The
// entry has no effect.
var ErrSegmentsChanged = errors.New("the segments have changed in the meantime")

var _ raftgroup.Separator = (*StateMachine)(nil)

// Alone implements raftgroup.Separator. A change of the list of segments needs all earlier batches in their files.
func (s *StateMachine) Alone(data []byte) bool {
	alone := []Kind{KindCleaned, KindOffloaded, KindBegun, KindLoaded, KindRewritten}
	return len(data) > 0 && slices.Contains(alone, Kind(data[0]))
}

// FileOf implements raftgroup.Separator.
func (*StateMachine) FileOf(data []byte) string {
	e, err := decodeEntry(data)
	if err == nil && e.kind == KindRewritten {
		if r, err := decodeRewritten(e.payload); err == nil && !r.out.Info.IsRemote() {
			return r.out.Info.Name()
		}
	}
	if err != nil || (e.kind != KindCleaned && e.kind != KindLoaded) {
		return ""
	}
	if c, err := decodeCleaned(e.payload); err == nil && c.out != nil {
		return c.out.Info.Name()
	}
	return ""
}

// applyCleaned replaces the inputs of a pass by its output. Nothing is staged.
func (s *StateMachine) applyCleaned(c cleaned, o *outcome) error {
	var fits bool
	if c.out == nil {
		fits = s.log.SetClean(c.inputs, c.clean)
	} else if c.out.Info.NextOffset <= s.back.needed() { // else the pass has begun before the rollback (rule M31)
		var err error
		if fits, err = s.log.Replace(c.inputs, *c.out, s.preparedDir()); errors.Is(err, fs.ErrNotExist) {
			return s.missingOutput(c)
		} else if err != nil {
			return err
		}
	}
	if !fits {
		o.err = fmt.Errorf("%w: %s", ErrSegmentsChanged, c.inputs[0].Name())
		return nil
	}
	s.marks = s.marks.add(cleanMark{cleanTo(s.log.Segments()), s.maxTime}, c.retention)
	return nil
}

// preparedDir is the directory of files that a majority must have before an entry names them.
func (s *StateMachine) preparedDir() string { return preparedDirOf(s.fs, s.dir) }

func preparedDirOf(fs vfs.FS, generation string) string {
	return checkpoint.PreparedDir(fs.PathDir(generation))
}

func preparedFile(out segment.Output) raftgroup.PreparedFile {
	return raftgroup.PreparedFile{Name: out.Info.Name(), Size: out.Info.Size, Chunks: out.Chunks}
}

// removePrepared removes the prepared files that no later entry can name. base is the directory of the replica, and
// segments and the log start are those of a durable checkpoint.
func removePrepared(fs vfs.FS, base string, segments []segment.Info, start int64) {
	names, err := checkpoint.Prepared(fs, base)
	if err != nil {
		return // the next checkpoint tries again
	}
	for _, name := range names {
		if file, ok := segment.ParseName(name); ok && useless(file, segments, start) {
			_ = checkpoint.RemovePrepared(fs, base, name)
		}
	}
}

// useless reports whether no entry after a checkpoint can replace segments by this file. Such an entry needs a segment
// that begins with the file. Outputs are named in the order of their numbers, so no segment may have a later one.
func useless(file segment.Info, segments []segment.Info, start int64) bool {
	isLater := func(i segment.Info) bool { return i.Term > file.Term || (i.Term == file.Term && i.Count >= file.Count) }
	k := sort.Search(len(segments), func(k int) bool { return segments[k].NextOffset > file.BaseOffset })
	if k == len(segments) {
		return file.BaseOffset < start // otherwise its inputs are younger than the checkpoint
	}
	return segments[k].BaseOffset != file.BaseOffset || slices.ContainsFunc(segments, isLater)
}
