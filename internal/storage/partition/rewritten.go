package partition

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"chronik/internal/base/codec"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// rewritten is the payload of a KindRewritten. It has one input, and an output, which is remote if the input is.
type rewritten struct {
	// The output lacks the records below start, and those of the erasures up to token. Only a rebuild uses the two.
	start int64
	token Token
	cleaned
}

func (r *rewritten) encode() (b []byte) {
	folder := r.out.Info.Folder
	for _, v := range []uint64{uint64(r.start), uint64(r.token), uint64(folder.Term), uint64(folder.Count)} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return append(b, r.cleaned.encode()...)
}

func decodeRewritten(payload []byte) (e rewritten, err error) {
	r := codec.NewReader(payload, ErrCorrupt)
	e.start, e.token = int64(r.U64("log start")), Token(r.U64("token"))
	folder := segment.Folder{Term: int64(r.U64("term of the folder")), Count: int64(r.U64("count of the folder"))}
	rest := r.Bytes(uint64(r.Len()), "segments")
	if err := r.End(); err != nil {
		return e, err
	}
	if e.cleaned, err = decodeCleaned(rest); err != nil {
		return e, err
	}
	if len(e.inputs) != 1 || e.out == nil || min(folder.Term, folder.Count) < 0 || (folder.Term == 0 && folder.Count > 0) {
		return e, fmt.Errorf("%w: an entry rewrites %d segments, or has no valid output", ErrCorrupt, len(e.inputs))
	}
	e.out.Info.Folder = folder
	return e, nil
}

// applyRewritten puts the output in the place of its input, and changes nothing else (rule S33). Nothing is staged.
func (s *StateMachine) applyRewritten(payload []byte, o *outcome) error {
	e, err := decodeRewritten(payload)
	if err != nil {
		return err
	}
	input, _ := segmentAt(s.log.Segments(), e.inputs[0].BaseOffset)
	e.out.Info.Clean = input.Clean

	var fits bool
	switch {
	case e.out.Info.NextOffset > s.back.needed(): // rule M31
	case e.out.Info.IsRemote():
		fits = s.log.Tiers().Replace(e.inputs[0], e.out.Info)
	default:
		fits, err = s.log.Replace(e.inputs, *e.out, s.preparedDir())
	}
	if errors.Is(err, fs.ErrNotExist) {
		return s.missingRewrite(e, input)
	}
	if err == nil && !fits {
		o.err = fmt.Errorf("%w: %s", ErrSegmentsChanged, e.inputs[0].Name())
	}
	return err
}

// missingRewrite is missingOutput for a KindRewritten.
func (s *StateMachine) missingRewrite(e rewritten, input segment.Info) error {
	return &raftgroup.MissingFile{
		File: preparedFile(*e.out),
		Rebuild: func(ctx context.Context, _ int64, wait func(context.Context, int) error) error {
			v := s.view.Load()
			var f *Filter
			if e.token != 0 {
				if f = s.erasures.Between(v.erased, e.token); f == nil {
					return fmt.Errorf("%w: its erasure is unknown here", ErrNotRebuilt)
				}
			}
			_, err := s.writeWithout(ctx, v, f, e.start, segment.Rewrite{
				Inputs: []segment.Info{input}, Term: e.out.Info.Term, Count: e.out.Info.Count, Limit: wait,
				Chunks: e.out.Chunks,
			})
			if errors.Is(err, segment.ErrOtherBytes) {
				return fmt.Errorf("%s: %w", e.out.Info.Name(), ErrNotRebuilt)
			}
			return err
		},
	}
}

func (s *StateMachine) applyErased(payload []byte) error {
	token, err := decodeOffset(payload)
	if err == nil {
		s.erased = Token(token)
	}
	return err
}
