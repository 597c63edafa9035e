package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// syncsAtOnce is the number of syncs of a batch that run together. They share the flushes of the device and the
// commits of the file system's journal.
const syncsAtOnce = 16

// diskBlock is the room that a file or a directory takes at least.
const diskBlock = 4 << 10

// errThrottled reports that a snapshot must come by a Fetch, which obeys the Throttle.
var errThrottled = errors.New("the rate of the group is limited")

// Arrival is a small snapshot on its way into the generation after Live.
type Arrival struct {
	*Small
	Base string
	Live uint64
	// Inline: it has no data files, and stays in memory and in generation Live. The caller makes it durable.
	Inline bool
	// LocalDirs are those of the BatchTaker.
	LocalDirs []string
	// StageBatch sets one of these.
	Staged *Staged
	Err    error

	header checkpoint.Checkpoint
	open   []vfs.File // written and not synced
	reused int64
}

func (a *Arrival) staging() string { return checkpoint.StagingDir(a.Base, a.Live+1) }

// StageBatch makes a durable generation of each snapshot, and leaves reserve bytes of the disk free. All snapshots take
// each step together. One that fails does not disturb the others, and a Fetch can continue from what it leaves. No
// Fetch may run for these replicas.
func (r *Receiver) StageBatch(from ident.NodeID, all []*Arrival, reserve int64) {
	started := time.Now()
	var inFiles []*Arrival
	for _, a := range all {
		if a.Err = r.checkSmall(a); a.Err == nil && !a.Inline {
			inFiles = append(inFiles, a)
		}
	}
	if len(inFiles) > 0 {
		r.writeBatch(inFiles, reserve)
	}
	for _, a := range all {
		r.endSmall(a, "node "+from.String(), time.Since(started))
	}
}

func (r *Receiver) writeBatch(all []*Arrival, reserve int64) {
	job := r.Fetcher.Begin(fetch.Spec{Dir: all[0].Base, Reserve: reserve})
	defer job.End()
	noRoom := job.Reserve(roomFor(all), false)
	step := func(atOnce int, do func(*Arrival) error) {
		_ = task.Each(len(all), atOnce, func(i int) error { // each has its own error
			if all[i].Err == nil {
				all[i].Err = do(all[i])
			}
			return nil
		})
	}
	for _, a := range all {
		a.Err = noRoom
	}
	invariant.Point("snapshot.batch.write")
	step(1, r.writeSmall)
	invariant.Point("snapshot.batch.written")
	step(syncsAtOnce, r.syncSmall)
	invariant.Point("snapshot.batch.synced")
	step(1, func(a *Arrival) error { return r.opt.FS.Rename(a.staging(), checkpoint.GenDir(a.Base, a.Live+1)) })
	invariant.Point("snapshot.batch.renamed")
	step(syncsAtOnce, func(a *Arrival) error { return r.markIfFailed(a, vfs.SyncDir(r.opt.FS, a.Base)) })
	invariant.Point("snapshot.batch.durable")
}

// roomFor returns the disk space that the snapshots will take.
func roomFor(all []*Arrival) (bytes int64) {
	for _, a := range all {
		bytes += int64(len(a.Checkpoint)) + 2*diskBlock
		for _, f := range a.Files {
			bytes += f.Size + diskBlock
		}
	}
	return bytes
}

// checkSmall compares a snapshot with its checkpoint.
func (r *Receiver) checkSmall(a *Arrival) (err error) {
	if len(a.Files) > 0 && r.opt.Throttle != nil && r.opt.Throttle(a.Group) > 0 {
		return errThrottled
	}
	if a.header, err = checkpoint.HeaderOf(a.Checkpoint); err != nil {
		return err
	}
	same := func(listed checkpoint.DataFile, f SmallFile) bool { return listed == f.DataFile }
	if a.header.Group != a.Group || !slices.EqualFunc(a.header.Files, a.Files, same) {
		return fmt.Errorf("%w: the checkpoint has another group or other files", ErrMismatch)
	}
	return nil
}

// writeSmall writes a snapshot into a new staging directory.
func (r *Receiver) writeSmall(a *Arrival) error {
	fs := r.opt.FS
	if err := fs.RemoveAll(a.staging()); err != nil {
		return err
	}
	if err := fs.MkdirAll(a.staging(), vfs.DirMode); err != nil {
		return err
	}
	for _, f := range a.Files {
		data := f.Data
		if n := f.Size - int64(len(data)); n > 0 {
			_, prefix := readLocal(fs, a.LocalDirs, f.Name, n)
			data = append(prefix, data...)
			a.reused += n
		}
		if int64(len(data)) != f.Size || sha256.Sum256(data) != f.hash {
			return fmt.Errorf("file %s: %w: its hash is not the sender's", f.Name, checkpoint.ErrCorrupt)
		}
		if err := a.write(fs, f.Name, data); err != nil {
			return err
		}
	}
	return a.write(fs, checkpoint.FileName, a.Checkpoint)
}

// write leaves the file open, so that its sync reports all errors since the write.
func (a *Arrival) write(fs vfs.FS, name string, data []byte) error {
	f, err := fs.Create(path.Join(a.staging(), name))
	if err != nil {
		return err
	}
	a.open = append(a.open, f)
	if _, err := f.Write(data); err != nil {
		return err
	}
	vfs.StartWriteBack(f, 0, int64(len(data)))
	return nil
}

// syncSmall makes the files in a staging directory durable, and their names.
func (r *Receiver) syncSmall(a *Arrival) error {
	for _, f := range a.open {
		if err := f.Sync(); err != nil {
			return r.markIfFailed(a, err)
		}
	}
	return r.markIfFailed(a, vfs.SyncDir(r.opt.FS, a.staging()))
}

// markIfFailed takes the result of a sync. After a failure, no Fetch uses the staging directory.
func (r *Receiver) markIfFailed(a *Arrival, err error) error {
	if err == nil {
		return nil
	}
	r.MarkUnsynced(a.staging())
	return fmt.Errorf("sync in %s: %w", a.Base, err)
}

// endSmall closes the files of a snapshot, and counts it.
func (r *Receiver) endSmall(a *Arrival, source string, took time.Duration) {
	for _, f := range a.open {
		a.Err = errors.Join(a.Err, f.Close())
	}
	received := int64(a.Bytes())
	r.Fetcher.Count(source, received)
	if a.Err != nil {
		return // the Fetch that follows counts as completed or failed
	}
	r.completed.Add(1)
	r.bytesReused.Add(a.reused)
	a.Staged = &Staged{
		Dir: checkpoint.GenDir(a.Base, a.Live+1), Generation: a.Live + 1, Checkpoint: a.header, Files: 1 + len(a.Files),
		BytesReceived: received, BytesReused: a.reused, From: []fetch.SourceBytes{{Source: source, Bytes: received}},
		Took: took,
	}
	if a.Inline { // the copy lets go of the batch
		a.Staged.Dir, a.Staged.Generation = checkpoint.GenDir(a.Base, a.Live), a.Live
		a.Staged.Inline = slices.Clone(a.Checkpoint)
	}
}

// readLocal returns the first bytes, at most n, of the longest file with this name in dirs. A file that cannot be read
// has none.
func readLocal(fs vfs.FS, dirs []string, name string, n int64) (dir string, data []byte) {
	size := int64(0)
	for _, d := range dirs {
		if st, err := fs.Stat(path.Join(d, name)); err == nil && st.Size() > size {
			dir = d
			size = st.Size()
		}
	}
	if size == 0 {
		return "", nil
	}
	f, err := fs.Open(path.Join(dir, name))
	if err != nil {
		return "", nil
	}
	data = make([]byte, min(size, n))
	if errors.Join(vfs.ReadFullAt(f, data, 0), f.Close()) != nil {
		return "", nil
	}
	return dir, data
}

// appendPrefixes appends the answer to MethodHave for the files of one snapshot. The common part may end with the
// local file, or at the length in its checkpoint, because the bytes after that may be remains of a crash.
func appendPrefixes(reply []byte, fs vfs.FS, dirs []string, files []SmallFile) []byte {
	for _, f := range files {
		dir, data := readLocal(fs, dirs, f.Name, f.Size)
		var lengths []int64
		if len(data) > 0 {
			lengths = append(lengths, int64(len(data)))
			ck, _ := checkpoint.ReadHeader(fs, dir) // without one, only the whole file is tried
			for _, kept := range ck.Files {
				if kept.Name == f.Name && kept.Size < lengths[0] {
					lengths = append(lengths, kept.Size)
				}
			}
		}
		reply = append(reply, byte(len(lengths)))
		for _, n := range lengths {
			hash := sha256.Sum256(data[:n])
			reply = append(binary.BigEndian.AppendUint32(reply, uint32(n)), hash[:]...)
		}
	}
	return reply
}
