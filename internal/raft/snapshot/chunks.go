package snapshot

import (
	"context"
	"errors"
	"fmt"

	"chronik/internal/base/crc"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// This file fetches and writes the chunks of a transfer by hashes, and finishes their files.

// chunk is number n of a file.
type chunk struct {
	f *stagedFile
	n int
}

// chunkSum is the checksum of a chunk that this Fetch verified and then wrote. Reading it back must give the same
// checksum. A CRC is enough for that, at a tenth of the cost of a hash.
type chunkSum struct {
	crc   uint32
	known bool
}

// namesSyncEvery is after how many bytes of complete files their names become durable. A power loss costs a
// transfer at most that much, besides its unfinished files.
const namesSyncEvery = 8 << 20

// partSyncEvery is after how many bytes a part file is synced. A power loss costs at most that much of each
// unfinished file.
const partSyncEvery = 32 << 20

// write writes a verified chunk into a part file and makes the kernel begin to write it to the disk. It syncs
// the file every partSyncEvery bytes.
func (t *transfer) write(sf *stagedFile, chunk int, b []byte) error {
	n := int64(len(b))
	off, _ := sf.mf.Range(chunk)
	sf.sums[chunk] = chunkSum{crc.Sum(b), true} // before WriteAt, which may change b
	sf.writing.Lock()
	_, err := sf.f.WriteAt(b, off)
	sf.writing.Unlock()
	if err != nil {
		if vfs.IsUnreadable(err) { // each Fetch would write a part of the same bad block
			err = errors.Join(err, vfs.RemoveIfExists(t.r.opt.FS, sf.final+checkpoint.PartSuffix))
		}
		return fmt.Errorf("write %s%s at byte %d: %w", sf.final, checkpoint.PartSuffix, off, err)
	}
	vfs.StartWriteBack(sf.f, off, n)
	t.job.Release(n)
	if sf.unsynced.Add(n) < t.r.opt.syncEvery {
		return nil
	}
	sf.unsynced.Store(0)
	invariant.Point("snapshot.stage.part-sync")
	if err := sf.f.SyncData(); err != nil {
		return t.syncFailed(sf.final+checkpoint.PartSuffix, err)
	}
	invariant.Point("snapshot.stage.part-synced")
	if sf.named.Swap(true) {
		return nil
	}
	return t.keepNames()
}

// syncFailed removes the part file and returns the error that ends the transfer. After a failed sync the
// kernel may count the lost pages as written. The next Fetch would find every byte in the page cache, and its
// sync would succeed.
func (t *transfer) syncFailed(name string, err error) error {
	rmErr := vfs.RemoveIfExists(t.r.opt.FS, name)
	if rmErr != nil {
		t.r.MarkUnsynced(name)
	}
	return errors.Join(fmt.Errorf("sync %s: %w", name, err), rmErr)
}

// keepNames makes the names in the staging directory durable, so that a power loss does not cost all of a
// long transfer. A small snapshot does not need it: publish makes its names durable.
func (t *transfer) keepNames() error {
	invariant.Point("snapshot.stage.keep-names")
	t.unnamed.Store(0)
	return t.syncStagingDirs(t.staging, t.opt.Base)
}

// work fetches chunks until there are no more, or the transfer has failed.
func (t *transfer) work() {
	local, reply := fetch.NewBuffer(), fetch.NewBuffer()
	defer local.Free()
	defer reply.Free()
	for c := range t.chunks {
		if t.ctx.Err() != nil {
			continue // the planner stops too
		}
		if err := t.placeChunk(c, local[:], reply); err != nil {
			t.cancel(err)
		}
	}
}

func (t *transfer) placeChunk(c chunk, buf []byte, reply *fetch.Buffer) error {
	b, reused, err := t.fetchChunk(c, buf[:t.localPrefix(c, buf)], reply)
	if err != nil {
		return err
	}
	if err := t.write(c.f, c.n, b); err != nil {
		return err
	}
	t.addPlaced(int64(reused), true)
	t.addPlaced(int64(len(b)-reused), false)
	return t.releaseFile(c.f, buf)
}

// fetchChunk returns a chunk that has its hash. prefix is probably its beginning, and has room for the rest. reused is
// the number of bytes that it has given.
//
// The copies get a second round, because wrong bytes may be the fault of the network.
func (t *transfer) fetchChunk(c chunk, prefix []byte, reply *fetch.Buffer) (_ []byte, reused int, _ error) {
	f := c.f.mf
	off, n := f.Range(c.n)
	for range 2 {
		for _, from := range t.copiesOf(f.Name) {
			rest := fetch.Range{File: f.Name, Off: off + int64(len(prefix)), Len: n - len(prefix)}
			b, err := from.Read(t.ctx, rest, reply)
			if err == nil && len(prefix) > 0 {
				b = append(prefix, b...)
				if f.isChunk(c.n, b) {
					return b, len(prefix), nil
				}
				prefix = nil // it may be wrong itself, so the copy gets another try
				b, err = from.Read(t.ctx, fetch.Range{File: f.Name, Off: off, Len: n}, reply)
			}

			switch {
			case t.ctx.Err() != nil:
				return nil, 0, context.Cause(t.ctx)
			case err != nil:
			case f.isChunk(c.n, b):
				return b, 0, nil
			default:
				from.Distrust(fmt.Errorf("file %s bytes %d to %d from %s: %w: their hash is not the manifest's",
					f.Name, off, off+int64(n), from, checkpoint.ErrCorrupt))
			}
		}
	}
	return nil, 0, t.whyNotDelivered()
}

// copiesOf returns the copies to ask for a file. Each replica writes its own checkpoint.
func (t *transfer) copiesOf(name string) []*fetch.Copy {
	if name == checkpoint.FileName {
		return []*fetch.Copy{t.leader}
	}
	return t.job.Known()
}

// releaseFile releases one hold on sf. The last release syncs the file, reads it back and gives it its final name.
func (t *transfer) releaseFile(sf *stagedFile, buf []byte) error {
	if sf.holds.Add(-1) > 0 {
		return nil
	}
	name := sf.final + checkpoint.PartSuffix
	sf.locals = nil
	invariant.Point("snapshot.stage.sync")
	if err := sf.f.Sync(); err != nil {
		return t.syncFailed(name, err)
	}
	invariant.Point("snapshot.stage.synced")
	if err := t.readBack(sf, buf); err != nil {
		return fmt.Errorf("verify %s: %w", name, err)
	}
	invariant.Point("snapshot.stage.rename")
	if err := t.r.opt.FS.Rename(name, sf.final); err != nil {
		return err
	}
	invariant.Point("snapshot.stage.renamed")
	defer close(sf.complete)
	if err := sf.f.Close(); err != nil {
		return err
	}
	if t.unnamed.Add(sf.mf.Size) < namesSyncEvery {
		return nil
	}
	return t.keepNames()
}

func (t *transfer) readBack(sf *stagedFile, buf []byte) error {
	st, err := sf.f.Stat()
	if err != nil {
		return err
	}
	if st.Size() != sf.mf.Size {
		return fmt.Errorf("%w: %d bytes, the manifest says %d", checkpoint.ErrCorrupt, st.Size(), sf.mf.Size)
	}
	for i := range sf.mf.Chunks() {
		if err := context.Cause(t.ctx); err != nil {
			return err
		}
		off, n := sf.mf.Range(i)
		if err := vfs.ReadFullAt(sf.f, buf[:n], off); err != nil {
			return err
		}
		if !sf.holdsChunk(i, buf[:n]) {
			return fmt.Errorf("%w: bytes %d to %d are not what was written", checkpoint.ErrCorrupt, off, off+int64(n))
		}
	}
	return nil
}

// holdsChunk reports whether b, read back after the sync, is chunk i. Chunks of an earlier Fetch have no
// checksum in sums and are hashed (correctness rule 13).
func (sf *stagedFile) holdsChunk(i int, b []byte) bool {
	if s := sf.sums[i]; s.known {
		return crc.Sum(b) == s.crc
	}
	return sf.mf.isChunk(i, b)
}
