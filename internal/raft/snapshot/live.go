package snapshot

import (
	"errors"
	"os"
	"path"

	"chronik/internal/raft/checkpoint"
)

// liveFiles returns the sizes of the files of the live generation, by name. They are deleted when the snapshot has
// taken its place.
func (t *transfer) liveFiles() (map[string]int64, error) {
	fs, dir := t.r.opt.FS, checkpoint.GenDir(t.opt.Base, t.opt.Live)
	names, err := fs.List(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	sizes := make(map[string]int64, len(names))
	for _, name := range names {
		st, err := fs.Stat(path.Join(dir, name))
		if errors.Is(err, os.ErrNotExist) {
			continue // deleted since
		}
		if err != nil {
			return nil, err
		}
		sizes[name] = st.Size()
	}
	return sizes, nil
}

func sum(sizes map[string]int64) int64 {
	total := int64(0)
	for _, n := range sizes {
		total += n
	}
	return total
}
