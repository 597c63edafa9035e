package snapshot

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"chronik/internal/base/crc"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// stagedFile is a file under construction: staging/<name>.part. Workers write disjoint chunks of it. The
// goroutine that releases the last hold finishes it.
type stagedFile struct {
	mf       *ManifestFile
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

// stageByHashes brings every file of the manifest into the staging directory. The checkpoint is the first,
// because it shows whether this is the offered snapshot.
func (t *fetch) stageByHashes(l *listing) (*Staged, error) {
	man := &l.man
	if n := man.sizeWithHashes(); n > MaxManifestBytes {
		return nil, fmt.Errorf("%w: manifest of %d bytes", checkpoint.ErrTooLarge, n)
	}
	t.startHashes(l)
	t.setState(StateTransferring)
	t.mu.Lock()
	t.total = man.Bytes()
	t.mu.Unlock()
	if err := t.prepare(man); err != nil {
		return nil, err
	}
	var ck *checkpoint.Checkpoint
	err := t.withWorkers(man, func() (err error) {
		ck, err = t.plan(l)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Staged{Checkpoint: *ck, Matched: t.matched}, t.removeOthers(false)
}

// withWorkers runs plan while workers fetch the chunks that it sends as jobs. It returns when all are done.
func (t *fetch) withWorkers(man *Manifest, plan func() error) error {
	var wg sync.WaitGroup
	chunks := 0
	for i := range man.Files {
		chunks += man.Files[i].Chunks()
	}
	buf := largestChunk(man)
	for range min(t.r.opt.Parallel, chunks) {
		wg.Go(func() { t.work(make([]byte, buf)) })
	}
	err := plan()
	if err != nil {
		t.cancel(err)
	}
	close(t.jobs)
	wg.Wait()
	for _, f := range t.open { // close unfinished files
		select {
		case <-f.complete:
		default:
			err = errors.Join(err, f.f.Close())
		}
	}
	if err == nil {
		err = context.Cause(t.ctx)
	}
	return err
}

// largestChunk returns the size of the largest chunk of a snapshot.
func largestChunk(man *Manifest) int {
	n := 0
	for i := range man.Files {
		n = max(n, int(min(man.Files[i].Size, ChunkBytes)))
	}
	return n
}

// prepare reserves disk space for the bytes that are certainly missing.
func (t *fetch) prepare(man *Manifest) error {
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
	return t.r.reserve(t, missing)
}

// spaceFor estimates the disk space that a file will need: none if a local file of its size can be linked,
// else its size without the part that an earlier Fetch wrote.
func (t *fetch) spaceFor(f *ManifestFile) int64 {
	for _, dir := range append([]string{t.staging}, t.localDirs(f)...) {
		if st, err := t.r.opt.FS.Stat(path.Join(dir, f.Name)); err == nil && st.Size() == f.Size {
			return 0
		}
	}
	if st, err := t.r.opt.FS.Stat(path.Join(t.staging, f.Name+checkpoint.PartSuffix)); err == nil {
		return max(0, f.Size-st.Size())
	}
	return f.Size
}

// localDirs returns the directories that may have bytes of f. There are none for the checkpoint, because each
// replica has its own.
func (t *fetch) localDirs(f *ManifestFile) []string {
	if f.Name == checkpoint.FileName {
		return nil
	}
	dirs := []string{checkpoint.GenDir(t.opt.Base, t.opt.Live)}
	if t.named == "" {
		// it may have the file of a compaction that this replica missed
		dirs = append(dirs, checkpoint.PreparedDir(t.opt.Base))
	}
	return append(dirs, t.opt.Donors...)
}

// plan stages one file after the other. Local files and chunks are linked or copied, and each missing chunk
// becomes a job.
func (t *fetch) plan(l *listing) (*checkpoint.Checkpoint, error) {
	man := &l.man
	buf := make([]byte, largestChunk(man))
	var ck *checkpoint.Checkpoint
	for i := range man.Files {
		sf, err := t.stageFile(&man.Files[i], buf)
		if err != nil {
			return nil, err
		}
		if i > 0 {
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
	return ck, nil
}

// stageFile puts the bytes of a file that are on this node into the staging directory, and sends the missing
// chunks to the workers. It returns nil if the file is complete already.
func (t *fetch) stageFile(mf *ManifestFile, buf []byte) (*stagedFile, error) {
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
	for _, dir := range t.localDirs(mf) {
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
	mf      *ManifestFile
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

func (t *fetch) bytesOf(mf *ManifestFile, chunks []bool) int64 {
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
func (t *fetch) hashPart(name string, mf *ManifestFile, have []bool, buf []byte) (size int64, err error) {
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
func (t *fetch) hashCandidate(name string, mf *ManifestFile, have []bool, buf []byte) (c candidate, err error) {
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

func (t *fetch) unreadable(name string, err error) {
	t.r.opt.Logger.Warn("Failed to use local bytes for a snapshot", "group", t.offer.Group, "file", name, "err", err)
}

// hashChunks sets match for every chunk in the first size bytes of f that has the manifest's hash. It leaves
// out the chunks in skip, which may be the same slice as match. A chunk that cannot be read does not match.
func (t *fetch) hashChunks(f vfs.File, size int64, mf *ManifestFile, skip, match []bool, buf []byte) error {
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
func (t *fetch) readMatching(f vfs.File, mf *ManifestFile, chunk int, buf []byte) (bool, error) {
	if err := t.awaitHash(mf, chunk); err != nil {
		return false, err
	}
	if err := t.localProgress(); err != nil {
		return false, err
	}

	off, n := mf.Range(chunk)
	if err := vfs.ReadFullAt(f, buf[:n], off); err != nil {
		t.unreadable(mf.Name, err)
		return false, nil
	}
	sum := sha256.Sum256(buf[:n])
	return slices.Equal(sum[:], mf.Hash(chunk)), nil
}

// link makes the staged file a hard link to name, which is identical and synced. It returns false if the file
// system refuses links. Then the file is copied.
func (t *fetch) link(name, final string) bool {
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
func (t *fetch) keepComplete(final string, mf *ManifestFile) error {
	t.addPlaced(mf.Size, true)
	t.r.unreserve(t, t.space[mf.Name])
	return vfs.RemoveIfExists(t.r.opt.FS, final+checkpoint.PartSuffix)
}

// buildPart copies the chunks of donors into the part file and sends the missing ones to the workers.
func (t *fetch) buildPart(p *filePlan, buf []byte) (*stagedFile, error) {
	fs := t.r.opt.FS
	if more := p.missing - t.space[p.mf.Name]; more > 0 {
		if err := t.r.reserve(t, more); err != nil {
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
	t.open = append(t.open, sf)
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
		case t.jobs <- job{sf, i}:
		case <-t.ctx.Done():
			return nil, context.Cause(t.ctx)
		}
	}
	return sf, t.releaseFile(sf, buf)
}

// copyChunks copies the chunks of a local file that are not in have, and adds them. It hashes each before it writes it.
func (t *fetch) copyChunks(d donor, sf *stagedFile, have []bool, buf []byte) error {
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
func (t *fetch) write(sf *stagedFile, chunk int, b []byte) error {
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
	t.r.unreserve(t, n)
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
func (t *fetch) syncFailed(name string, err error) error {
	rmErr := vfs.RemoveIfExists(t.r.opt.FS, name)
	if rmErr != nil {
		t.r.MarkUnsynced(name)
	}
	return errors.Join(fmt.Errorf("sync %s: %w", name, err), rmErr)
}

// keepNames makes the names in the staging directory durable, so that a power loss does not cost all of a
// long transfer. A small snapshot does not need it: publish makes its names durable.
func (t *fetch) keepNames() error {
	invariant.Point("snapshot.stage.keep-names")
	t.unnamed.Store(0)
	return t.syncStagingDirs(t.staging, t.opt.Base)
}

// work fetches chunks until there are no more jobs or the transfer has failed.
func (t *fetch) work(buf []byte) {
	reply := replyBufs.Get().(*replyBuf)
	defer replyBufs.Put(reply)
	for j := range t.jobs {
		if t.ctx.Err() != nil {
			continue // the planner stops too
		}
		if err := t.doJob(j, buf, reply); err != nil {
			t.cancel(err)
		}
	}
}

func (t *fetch) doJob(j job, buf []byte, reply *replyBuf) error {
	_, n := j.f.mf.Range(j.chunk)
	prefix := t.localPrefix(j, buf)
	if err := t.throttle(n - prefix); err != nil {
		return err
	}
	b, reused, err := t.fetchChunk(j.f.mf, j.chunk, buf, reply, prefix)
	if err != nil {
		return err
	}
	if err := t.write(j.f, j.chunk, b); err != nil {
		return err
	}
	t.addPlaced(int64(reused), true)
	t.addPlaced(int64(n-reused), false)
	return t.releaseFile(j.f, buf)
}

// releaseFile releases one hold on sf. The last release syncs the file, reads it back and gives it its final name.
func (t *fetch) releaseFile(sf *stagedFile, buf []byte) error {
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

func (t *fetch) readBack(sf *stagedFile, buf []byte) error {
	st, err := sf.f.Stat()
	if err != nil {
		return err
	}
	if st.Size() != sf.mf.Size {
		return fmt.Errorf("%w: %d bytes, the manifest says %d", checkpoint.ErrCorrupt, st.Size(), sf.mf.Size)
	}
	for i := range sf.mf.Chunks() {
		if err := t.localProgress(); err != nil {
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
	sum := sha256.Sum256(b)
	return slices.Equal(sum[:], sf.mf.Hash(i))
}
