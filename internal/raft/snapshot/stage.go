package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// stagedFile is a file under construction: staging/<name>.part. Workers write disjoint chunks of it. The
// goroutine that releases the last hold finishes it.
type stagedFile struct {
	mf       *hashedFile
	final    string
	f        vfs.File
	holds    atomic.Int32 // one for each chunk under way, and one for the planner while it plans
	unsynced atomic.Int64 // bytes since the last sync
	named    atomic.Bool  // the name of the part file is durable, or a goroutine makes it durable now
	sums     []chunkSum   // of the chunks that this Fetch wrote
	// writing lets one worker write at a time. In the kernel, several writers of one inode would spin while
	// they wait for each other.
	writing  sync.Mutex
	complete chan struct{} // closed once the file is verified under its own name
	// locals are local files that may have the beginning of a missing chunk. It is not read after the last
	// hold is released.
	locals []localFile
}

func (sf *stagedFile) isComplete() bool {
	select {
	case <-sf.complete:
		return true
	default:
		return false
	}
}

// stageByHashes brings every file of the manifest into the staging directory. The checkpoint is the first,
// because it shows whether this is the offered snapshot.
func (t *transfer) stageByHashes(man *Manifest) (*Staged, error) {
	if err := checkHashable(man); err != nil {
		return nil, err
	}
	files := t.startHashes(man)
	t.job.PreferBackup(t.ctx, man.Bytes()-man.Files[0].Size)
	t.setState(StateTransferring)
	t.mu.Lock()
	t.total = man.Bytes()
	t.mu.Unlock()
	if err := t.prepare(man); err != nil {
		return nil, err
	}
	var ck *checkpoint.Checkpoint
	err := t.withWorkers(man, func() (err error) {
		ck, err = t.plan(man, files)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Staged{Checkpoint: *ck, Matched: t.matched}, t.removeOthers(false)
}

// withWorkers runs plan while workers fetch the chunks that it sends. It returns when all are done.
func (t *transfer) withWorkers(man *Manifest, plan func() error) error {
	var wg sync.WaitGroup
	chunks := 0
	for i := range man.Files {
		chunks += man.Files[i].Chunks()
	}
	for range min(t.r.opt.Parallel, chunks) {
		wg.Go(t.work)
	}
	err := plan()
	if err != nil {
		t.cancel(err)
	}
	close(t.chunks)
	wg.Wait()
	for _, f := range t.open { // close unfinished files
		if !f.isComplete() {
			err = errors.Join(err, f.f.Close())
		}
	}
	if err == nil {
		err = context.Cause(t.ctx)
	}
	return err
}

// prepare reserves disk space for the bytes that are certainly missing.
func (t *transfer) prepare(man *Manifest) error {
	live, err := t.liveFiles()
	if err != nil {
		return err
	}
	t.space = make(map[string]int64, len(man.Files))
	var missing int64
	for i := range man.Files {
		f := &man.Files[i]
		t.space[f.Name] = t.spaceFor(f)
		missing += t.space[f.Name]
		if live[f.Name] == f.Size {
			delete(live, f.Name) // it stays
		}
	}
	if err := t.removeOthers(true); err != nil {
		return err
	}
	t.frees = missing < sum(live)
	return t.job.Reserve(missing, t.frees)
}

// spaceFor estimates the disk space that a file will need: none if a local file of its size can be linked,
// else its size without the part that an earlier Fetch wrote.
func (t *transfer) spaceFor(f *ManifestFile) int64 {
	for _, dir := range append([]string{t.staging}, t.localDirs(f.Name)...) {
		if st, err := t.r.opt.FS.Stat(path.Join(dir, f.Name)); err == nil && st.Size() == f.Size {
			return 0
		}
	}
	if st, err := t.r.opt.FS.Stat(path.Join(t.staging, f.Name+checkpoint.PartSuffix)); err == nil {
		return max(0, f.Size-st.Size())
	}
	return f.Size
}

// localDirs returns the directories that may have bytes of a file. There are none for the checkpoint, because each
// replica has its own.
func (t *transfer) localDirs(name string) []string {
	if name == checkpoint.FileName {
		return nil
	}
	dirs := []string{checkpoint.GenDir(t.opt.Base, t.opt.Live)}
	if t.staging != checkpoint.PreparedDir(t.opt.Base) {
		// it may have the file of a compaction that this replica missed
		dirs = append(dirs, checkpoint.PreparedDir(t.opt.Base))
	}
	return append(dirs, t.opt.Donors...)
}

// plan stages one file after the other. Local files and chunks are linked or copied, and each missing chunk
// goes to the workers.
func (t *transfer) plan(man *Manifest, files <-chan *hashedFile) (ck *checkpoint.Checkpoint, _ error) {
	buf := fetch.NewBuffer()
	defer buf.Free()
	for f := range files {
		sf, err := t.stageFile(f, buf[:])
		if err != nil {
			return nil, err
		}
		if ck != nil {
			continue
		}
		if sf != nil {
			select {
			case <-sf.complete:
			case <-t.ctx.Done():
				return nil, context.Cause(t.ctx)
			}
		}
		header, err := checkpoint.ReadHeader(t.r.opt.FS, t.staging)
		if err != nil {
			return nil, err
		}
		if err := t.checkOffered(&header, man); err != nil {
			return nil, err
		}
		ck = &header
	}
	return ck, context.Cause(t.ctx) // the files end early after a failure
}

// stageFile puts the bytes of a file that are on this node into the staging directory, and sends the missing
// chunks to the workers. It returns nil if the file is complete already.
func (t *transfer) stageFile(mf *hashedFile, buf []byte) (*stagedFile, error) {
	final := path.Join(t.staging, mf.Name)
	none := make([]bool, mf.Chunks())
	// A complete file of an earlier Fetch may be a hard link. So it is kept or copied, but never written.
	old, err := t.hashCandidate(final, mf, none, buf)
	if err != nil {
		return nil, err
	}
	if old.whole {
		return nil, t.keepComplete(final, mf)
	}
	have := make([]bool, mf.Chunks())
	part, err := t.hashPart(final+checkpoint.PartSuffix, mf, have, buf)
	if err != nil {
		return nil, err
	}
	plan := filePlan{mf: mf, final: final, have: have, found: slices.Clone(have)}
	plan.missing = mf.Size - t.bytesOf(mf, have)
	plan.add(final, old)
	for _, dir := range t.localDirs(mf.Name) {
		if len(have) > 0 && !slices.Contains(plan.found, false) {
			break
		}
		name := path.Join(dir, mf.Name)
		c, err := t.hashCandidate(name, mf, plan.found, buf)
		if err != nil {
			return nil, err
		}
		if c.whole && t.link(name, final) {
			t.matched[mf.Name] = true
			return nil, t.keepComplete(final, mf)
		}
		plan.add(name, c)
		if c.size > 0 && slices.Contains(plan.found, false) {
			plan.addLocal(localFile{name, c.size, t.keptBytes(dir, mf.Name)})
		}
	}
	if mf.Name != checkpoint.FileName { // two checkpoints have few bytes in common
		plan.addLocal(localFile{name: final, size: old.size})
		plan.addLocal(localFile{name: final + checkpoint.PartSuffix, size: part})
	}
	return t.buildPart(&plan, buf)
}

// filePlan has the sources of a file's chunks.
type filePlan struct {
	mf      *hashedFile
	final   string
	have    []bool // in the part file; the others are fetched
	found   []bool // there, or in a donor that is hashed already
	donors  []donor
	locals  []localFile // for the beginnings of chunks that are fetched
	missing int64       // bytes that are not in the part file
}

// donor is a local file and its chunks that may match.
type donor struct {
	name  string
	match []bool
}

// add adds a donor, unless it has no chunk.
func (p *filePlan) add(name string, c candidate) {
	if !slices.Contains(c.match, true) {
		return
	}
	p.donors = append(p.donors, donor{name, c.match})
	for i, ok := range c.match {
		p.found[i] = p.found[i] || (ok && c.hashed)
	}
}

func (t *transfer) bytesOf(mf *hashedFile, chunks []bool) int64 {
	var sum int64
	for i, ok := range chunks {
		_, n := mf.Range(i)
		if ok {
			sum += int64(n)
		}
	}
	return sum
}

// hashPart sets have for the chunks of a part file that are right, and returns its size. There may be no part
// file. One that is too long is removed, because vfs cannot cut files.
func (t *transfer) hashPart(name string, mf *hashedFile, have []bool, buf []byte) (size int64, err error) {
	st, err := t.r.opt.FS.Stat(name)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	if st.Size() > mf.Size || t.r.isUnsynced(name) {
		return 0, errors.Join(t.r.opt.FS.Remove(name), t.r.clearUnsynced(name))
	}
	f, err := t.r.opt.FS.Open(name)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := t.hashChunks(f, st.Size(), mf, have, have, buf); err != nil {
		return 0, err
	}
	t.addPlaced(t.bytesOf(mf, have), true)
	return st.Size(), nil
}

// candidate describes the usable bytes of a local file.
type candidate struct {
	// match has the chunks that match. Unless the file is hashed, it has all that may.
	match  []bool
	hashed bool
	whole  bool // identical and synced, so it can be linked (correctness rule 13: synced first, then hashed)
	size   int64
}

// hashCandidate finds the chunks of a local file that match and are not in have. A file that cannot be opened
// or read has none. If a sync of the file fails, or failed earlier, its chunks can be copied but the file
// cannot be linked. One of another size is hashed only when it is copied. An error means that the transfer has ended.
func (t *transfer) hashCandidate(name string, mf *hashedFile, have []bool, buf []byte) (c candidate, err error) {
	f, err := t.r.opt.FS.Open(name)
	if err != nil {
		if !errors.Is(err, os.ErrNotExist) {
			t.unreadable(name, err)
		}
		return c, nil
	}
	defer func() {
		if err := f.Close(); err != nil {
			t.unreadable(name, err)
		}
	}()
	st, err := f.Stat()
	if err != nil {
		t.unreadable(name, err)
		return c, nil
	}
	c.size, c.match, c.hashed = st.Size(), make([]bool, mf.Chunks()), st.Size() == mf.Size
	if !c.hashed {
		for i := range c.match {
			off, n := mf.Range(i)
			c.match[i] = off+int64(n) <= c.size
		}
		return c, nil
	}

	linkable := !slices.Contains(have, true)
	if linkable {
		if err := f.SyncData(); err != nil {
			t.unreadable(name, fmt.Errorf("sync: %w", err))
			t.r.MarkUnsynced(name)
			linkable = false
		}
	}
	if err := t.hashChunks(f, c.size, mf, have, c.match, buf); err != nil {
		return candidate{}, err
	}
	// The mark is read last: if the owner's own sync failed before the sync above, the mark exists by now.
	c.whole = linkable && !slices.Contains(c.match, false) && !t.r.isUnsynced(name) && !t.r.isUnsynced(path.Dir(name))
	return c, nil
}

func (t *transfer) unreadable(name string, err error) {
	t.r.opt.Logger.Warn("Failed to use local bytes for a snapshot", "group", t.offer.Group, "file", name, "err", err)
}

// hashChunks sets match for every chunk in the first size bytes of f that has the manifest's hash. It leaves
// out the chunks in skip, which may be the same slice as match. A chunk that cannot be read does not match.
func (t *transfer) hashChunks(f vfs.File, size int64, mf *hashedFile, skip, match []bool, buf []byte) error {
	for i := range match {
		off, n := mf.Range(i)
		if off+int64(n) > size {
			break
		}
		if skip[i] {
			continue
		}
		var err error
		if match[i], err = t.readMatching(f, mf, i, buf); err != nil {
			return err
		}
	}
	return nil
}

// readMatching reads a chunk of a local file into buf, and reports whether it has the manifest's hash. An error means
// that the transfer has ended.
func (t *transfer) readMatching(f vfs.File, mf *hashedFile, chunk int, buf []byte) (bool, error) {
	if err := t.awaitHash(mf, chunk); err != nil {
		return false, err
	}
	if err := context.Cause(t.ctx); err != nil {
		return false, err
	}

	off, n := mf.Range(chunk)
	if err := vfs.ReadFullAt(f, buf[:n], off); err != nil {
		t.unreadable(mf.Name, err)
		return false, nil
	}
	return mf.isChunk(chunk, buf[:n]), nil
}

// link makes the staged file a hard link to name, which is identical and synced. It returns false if the file
// system refuses links. Then the file is copied.
func (t *transfer) link(name, final string) bool {
	fs := t.r.opt.FS
	invariant.Point("snapshot.stage.link")
	err := vfs.RemoveIfExists(fs, final)
	if err == nil {
		err = fs.Link(name, final)
	}
	if err != nil {
		t.unreadable(name, err)
		return false
	}
	invariant.Point("snapshot.stage.linked")
	return true
}

// keepComplete counts a file that is complete in the staging directory.
func (t *transfer) keepComplete(final string, mf *hashedFile) error {
	t.addPlaced(mf.Size, true)
	t.job.Release(t.space[mf.Name])
	return vfs.RemoveIfExists(t.r.opt.FS, final+checkpoint.PartSuffix)
}

// buildPart copies the chunks of donors into the part file and sends the missing ones to the workers.
func (t *transfer) buildPart(p *filePlan, buf []byte) (*stagedFile, error) {
	fs := t.r.opt.FS
	if more := p.missing - t.space[p.mf.Name]; more > 0 {
		if err := t.job.Reserve(more, t.frees); err != nil {
			return nil, err
		}
	}
	invariant.Point("snapshot.stage.create")
	f, err := fs.OpenReadWrite(p.final + checkpoint.PartSuffix)
	if err != nil {
		return nil, err
	}
	sf := &stagedFile{
		mf:       p.mf,
		final:    p.final,
		f:        f,
		complete: make(chan struct{}),
		locals:   p.locals,
		sums:     make([]chunkSum, p.mf.Chunks()),
	}
	sf.holds.Store(1)
	t.open = append(slices.DeleteFunc(t.open, (*stagedFile).isComplete), sf)
	invariant.Point("snapshot.stage.created")
	for _, d := range p.donors {
		if err := t.copyChunks(d, sf, p.have, buf); err != nil {
			return nil, err
		}
	}
	for i, ok := range p.have {
		if ok {
			continue
		}
		if err := t.awaitHash(p.mf, i); err != nil {
			return nil, err
		}
		sf.holds.Add(1)
		select {
		case t.chunks <- chunk{sf, i}:
		case <-t.ctx.Done():
			return nil, context.Cause(t.ctx)
		}
	}
	return sf, t.releaseFile(sf, buf)
}

// copyChunks copies the chunks of a local file that are not in have, and adds them. It hashes each before it writes it.
func (t *transfer) copyChunks(d donor, sf *stagedFile, have []bool, buf []byte) error {
	f, err := t.r.opt.FS.Open(d.name)
	if err != nil {
		return err
	}
	for i, ok := range d.match {
		if !ok || have[i] {
			continue
		}
		if have[i], err = t.readMatching(f, sf.mf, i, buf); err == nil && have[i] {
			_, n := sf.mf.Range(i)
			err = t.write(sf, i, buf[:n])
			t.addPlaced(int64(n), true)
		}
		if err != nil {
			break
		}
	}
	return errors.Join(err, f.Close())
}
