package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// A prepared file is an output of compaction that travels before any checkpoint names it. There is no pin: each request
// names the group and the file. A node looks for the file in its prepared directory, and then in its live generation.
// The receiver knows the hashes in advance, so any node can be the source.

// namedReads limits the replies with bytes of named files in memory. Snapshots have slots of their own, so neither
// waits for the other.
const namedReads = 8

// PrepareRequest asks a node to have a file on disk.
type PrepareRequest struct {
	Group ident.RaftGroupID
	Node  ident.NodeID // the leader, which has the file
	File  ManifestFile
}

// Preparer answers a PrepareRequest. It may wait until ctx ends. ready means that the file is complete and durable. An
// error means that the node refuses.
type Preparer func(ctx context.Context, r PrepareRequest) (ready bool, err error)

// Releaser removes a prepared file of a group that no entry will name.
type Releaser func(group ident.RaftGroupID, name string)

// Finder returns the live generation of a group on this node. The error is an fs.ErrNotExist if the node has no replica
// of the group.
type Finder func(ident.RaftGroupID) (dir string, _ error)

// SetFinder makes the Server answer MethodNamedChunk. nil ends that.
func (s *Server) SetFinder(f Finder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finder = f
}

// SetPreparer sets the functions that answer requests to prepare and to release files. nil refuses them.
func (s *Server) SetPreparer(prepare Preparer, release Releaser) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.preparer, s.releaser = prepare, release
}

// encode writes 1 version, 8 group, 4 node, the name, 8 size, and the hashes.
func (r PrepareRequest) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{reqVersion}, uint64(r.Group))
	b = binary.BigEndian.AppendUint32(b, uint32(r.Node))
	b = checkpoint.AppendFile(b, r.File.Name, r.File.Size)
	return append(b, r.File.Hashes...)
}

func decodePrepareRequest(b []byte) (PrepareRequest, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	r := PrepareRequest{Group: ident.RaftGroupID(d.U64("group")), Node: readNode(&d)}
	r.File.Name = checkpoint.ReadName(&d)
	r.File.Size = checkpoint.ReadSize(&d, "size")
	r.File.Hashes = d.Bytes(uint64(r.File.Chunks())*sha256.Size, "hashes")
	if err := d.End(); err != nil {
		return PrepareRequest{}, fmt.Errorf("prepare request: %w", err)
	}
	return r, nil
}

// AskPrepare asks a node to have a file on disk. ready is false while the node still fetches it.
func AskPrepare(ctx context.Context, src Source, node ident.NodeID, r PrepareRequest) (ready bool, err error) {
	b, err := src.Call(ctx, node, MethodPrepare, r.encode())
	if err == nil {
		_, err = replyBody(b, MethodPrepare, node)
	}
	if _, waits := errors.AsType[*waitError](err); waits {
		return false, nil
	}
	return err == nil, err
}

// AskRelease asks a node to remove a prepared file.
func AskRelease(ctx context.Context, src Source, node ident.NodeID, group ident.RaftGroupID, name string) error {
	b, err := src.Call(ctx, node, MethodRelease, request{pin: uint64(group), name: name}.encode())
	if err == nil {
		_, err = replyBody(b, MethodRelease, node)
	}
	return err
}

func (s *Server) prepareReply(ctx context.Context, r PrepareRequest) []byte {
	s.mu.Lock()
	prepare := s.preparer
	s.mu.Unlock()
	if prepare == nil {
		return textReply(statusError, "this node prepares no files")
	}
	ctx, cancel := context.WithTimeout(ctx, longPoll)
	defer cancel()
	switch ready, err := prepare(ctx, r); {
	case err != nil:
		return textReply(statusError, err.Error())
	case !ready:
		return waitReply(s.worked.Load())
	}
	return []byte{byte(statusOK)}
}

func (s *Server) releaseReply(group ident.RaftGroupID, name string) []byte {
	s.mu.Lock()
	release := s.releaser
	s.mu.Unlock()
	if release != nil {
		release(group, name)
	}
	return []byte{byte(statusOK)}
}

// namedReply sends a range of a file that the request names. The request has the group in the place of the pin.
func (s *Server) namedReply(ctx context.Context, r request) []byte {
	if !takeToken(ctx, s.named) {
		return waitReply(s.worked.Add(1))
	}
	defer func() { <-s.named }()

	group := ident.RaftGroupID(r.pin)
	f, size, err := s.openNamed(group, r.name)
	if errors.Is(err, os.ErrNotExist) {
		return textReply(statusGone, err.Error())
	}
	if err != nil { // it may have the file
		return textReply(statusError, err.Error())
	}
	defer func() { _ = f.Close() }() // it was only read
	if r.length == 0 || r.offset >= size {
		return textReply(statusError,
			fmt.Sprintf("file %s has %d bytes, asked for %d from %d", r.name, size, r.length, r.offset))
	}
	n := s.throttleFile(ctx, s.opt.Work, group, r.offset, int(min(int64(r.length), size-r.offset)))
	if n < 0 {
		return waitReply(s.worked.Load())
	}
	b := chunkReplies.Get().(*chunkReplyBuf)[:1+n]
	b[0] = byte(statusOK)
	if err := vfs.ReadFullAt(f, b[1:], r.offset); err != nil {
		return textReply(statusError, fmt.Sprintf("file %s: %s", r.name, err))
	}
	s.bytesSent.Add(int64(n))
	s.worked.Add(1)
	return b
}

// takeToken waits a while for room in tokens.
func takeToken(ctx context.Context, tokens chan<- struct{}) bool {
	wait := time.NewTimer(longPoll)
	defer wait.Stop()
	select {
	case tokens <- struct{}{}:
		return true
	case <-wait.C:
	case <-ctx.Done():
	}
	return false
}

// openNamed opens a file of a group on this node.
func (s *Server) openNamed(group ident.RaftGroupID, name string) (vfs.File, int64, error) {
	s.mu.Lock()
	find := s.finder
	s.mu.Unlock()
	if find == nil {
		return nil, 0, ErrClosed
	}
	live, err := find(group)
	if err != nil {
		return nil, 0, err
	}
	f, err := s.opt.FS.Open(path.Join(checkpoint.PreparedDir(path.Dir(live)), name))
	if errors.Is(err, os.ErrNotExist) {
		f, err = s.opt.FS.Open(path.Join(live, name))
	}
	if err != nil {
		return nil, 0, err
	}
	st, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, st.Size(), nil
}

// FileFetch is a file that other nodes have, and the replica that needs it.
type FileFetch struct {
	Group ident.RaftGroupID
	File  ManifestFile
	// Base is the replica's directory, and Live its live generation. The file goes to PreparedDir(Base).
	Base string
	Live uint64
	// Nodes probably have the file.
	Nodes    []ident.NodeID
	Reserve  int64
	Priority fetch.Priority
}

// FetchFile brings a file into the prepared directory. When it returns nil, the file is complete under its name, each
// chunk was checked, and file and name are durable. Bytes that are there already are hashed and used. After an error
// the next FetchFile continues. Only one FetchFile for the same file may run.
func (r *Receiver) FetchFile(ctx context.Context, ff FileFetch, src Source) error {
	t := r.newTransfer(ctx, fetch.Spec{Cause: fetch.Output, Group: ff.Group},
		FetchOptions{Base: ff.Base, Live: ff.Live, Reserve: ff.Reserve, Priority: ff.Priority})
	defer t.end()
	t.offer.Group, t.staging = ff.Group, checkpoint.PreparedDir(ff.Base)
	for _, n := range ff.Nodes {
		t.job.AddPeer(fetch.Peer{Node: n, Read: r.remote(src, n, uint64(ff.Group)).reader(MethodNamedChunk)})
	}
	if err := t.runFile(ff.File); err != nil {
		return fmt.Errorf("fetch file %s of Raft group %d: %w", ff.File.Name, ff.Group, t.explain(err))
	}
	return nil
}

func (t *transfer) runFile(file ManifestFile) error {
	fs, f := t.r.opt.FS, &hashedFile{ManifestFile: file}
	f.known.Store(int64(f.Chunks()))
	if err := vfs.MkdirAllSync(fs, t.staging); err != nil {
		return err
	}
	if err := t.awaitSlot(f.Size); err != nil {
		return err
	}
	t.space = map[string]int64{f.Name: t.spaceFor(&file)}
	if err := t.job.Reserve(t.space[f.Name], false); err != nil {
		return err
	}
	err := t.withWorkers(&Manifest{Files: []ManifestFile{file}}, func() error {
		buf := fetch.NewBuffer()
		defer buf.Free()
		_, err := t.stageFile(f, buf[:])
		return err
	})
	if err != nil {
		return err
	}
	if err := vfs.SyncDir(fs, t.staging); err != nil {
		return t.syncFailed(path.Join(t.staging, f.Name), err)
	}
	return nil
}
