package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// Limits of small snapshots and of their batches.
const (
	// SmallBytes and SmallFiles limit the data files of a small snapshot.
	SmallBytes = fetch.ShareBytes
	SmallFiles = 64
	// A sender ends a batch when it has reached one of these. The receiver has all files of a batch open.
	BatchBytes = 4 << 20
	BatchFiles = 256
	// maxBatchFiles is the number of files, with the checkpoints, above which a batch is refused.
	maxBatchFiles = BatchFiles + SmallFiles
	// batchTimeout limits each call. The snapshots then travel one by one, in requests that adapt to a slow link.
	batchTimeout = time.Minute
	// fileCost is what a file costs in the scheduler beside its bytes, because a small one needs a sync, too.
	fileCost = 64 << 10
)

// Batch is a number of small snapshots from one node to another.
type Batch struct {
	From      ident.NodeID
	Snapshots []Small
}

// Small is a whole snapshot in memory.
type Small struct {
	Group ident.RaftGroupID
	// Leader sends it to replica To. Term is that of the leadership, and First the first index of the leader's log.
	Leader, To ident.ReplicaID
	Term       ident.Term
	First      ident.Index
	// Checkpoint has the bytes of the checkpoint file, and Files the files that it lists.
	Checkpoint []byte
	Files      []SmallFile
}

// SmallFile is a data file of a small snapshot.
type SmallFile struct {
	checkpoint.DataFile
	// Data is the end of the file. The receiver has the bytes before it.
	Data []byte
	hash [sha256.Size]byte // of the whole file
}

// DataBytes returns the number of bytes of data files that the snapshot carries.
func (s *Small) DataBytes() (n int64) {
	for i := range s.Files {
		n += int64(len(s.Files[i].Data))
	}
	return n
}

// Bytes returns the number of all bytes that the snapshot carries.
func (s *Small) Bytes() int { return len(s.Checkpoint) + int(s.DataBytes()) }

// A batch is: 1 version, 4 node, 4 number of snapshots. Each has 8 group, 8 leader, 8 receiver, 8 term, 8 first index,
// 4 length, the checkpoint, 4 number of files. Each file has 1 name length, name, 8 size, 32 SHA-256, 4 length, data.
// In MethodHave, checkpoints and data are empty.
const (
	leastSmallBytes = 5*8 + 4 + 4
	leastFileBytes  = checkpoint.MinFileBytes + sha256.Size + 4
)

func (b *Batch) encode(withBytes bool) []byte {
	be := binary.BigEndian
	size := 9
	for i := range b.Snapshots {
		size += leastSmallBytes + len(b.Snapshots[i].Files)*(leastFileBytes+checkpoint.MaxNameBytes)
		if withBytes {
			size += b.Snapshots[i].Bytes()
		}
	}
	out := append(make([]byte, 0, size), reqVersion)
	add := func(data []byte) {
		if !withBytes {
			data = nil
		}
		out = append(be.AppendUint32(out, uint32(len(data))), data...)
	}
	out = be.AppendUint32(out, uint32(b.From))
	out = be.AppendUint32(out, uint32(len(b.Snapshots)))
	for _, s := range b.Snapshots {
		for _, n := range []uint64{uint64(s.Group), uint64(s.Leader), uint64(s.To), uint64(s.Term), uint64(s.First)} {
			out = be.AppendUint64(out, n)
		}
		add(s.Checkpoint)
		out = be.AppendUint32(out, uint32(len(s.Files)))
		for _, f := range s.Files {
			out = append(checkpoint.AppendFile(out, f.Name, f.Size), f.hash[:]...)
			add(f.Data)
		}
	}
	return out
}

// decodeBatch reads a batch. The result refers to the bytes of req.
func decodeBatch(req []byte) (*Batch, error) {
	d := codec.NewReader(req, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	b := &Batch{From: readNode(&d)}
	files := 0
	for n := d.Count32(leastSmallBytes, "snapshots"); n > 0 && !d.Failed(); n-- {
		s := readSmall(&d)
		b.Snapshots = append(b.Snapshots, s)
		files += 1 + len(s.Files)
		if files > maxBatchFiles {
			d.Fail(d.Offset(), "more than %d files", maxBatchFiles)
		}
	}
	if err := d.End(); err != nil {
		return nil, fmt.Errorf("batch of snapshots: %w", err)
	}
	return b, nil
}

func readSmall(d *codec.Reader) Small {
	s := Small{
		Group: ident.RaftGroupID(d.U64("group")), Leader: ident.ReplicaID(d.U64("leader")),
		To: ident.ReplicaID(d.U64("receiver")), Term: ident.Term(d.U64("term")),
		First:      ident.Index(d.U64("first index")),
		Checkpoint: d.Bytes32(SmallBytes, "checkpoint"),
	}
	size := int64(0)
	for n := d.Count32(leastFileBytes, "files"); n > 0 && !d.Failed(); n-- {
		var f SmallFile
		f.Name = checkpoint.ReadName(d)
		f.Size = checkpoint.ReadSize(d, "file size")
		size += f.Size
		if size > SmallBytes || len(s.Files) == SmallFiles {
			d.Fail(d.Offset(), "the snapshot of group %d is not small", s.Group)
			break
		}
		copy(f.hash[:], d.Bytes(sha256.Size, "hash"))
		f.Data = d.Bytes32(int(f.Size), "data")
		s.Files = append(s.Files, f)
	}
	return s
}

// BatchTaker is the owner of the replicas for which batches arrive.
type BatchTaker interface {
	// LocalDirs returns the directories that may have bytes of the snapshot.
	LocalDirs(s *Small) []string
	// TakeBatch reports for each snapshot whether its replica has staged it, or needs none.
	TakeBatch(ctx context.Context, b *Batch) []bool
}

// SetBatchTaker makes the Server answer MethodHave and MethodBatch. nil ends that.
func (s *Server) SetBatchTaker(t BatchTaker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taker = t
}

// batchReply answers both calls of a batch. The body for MethodHave has, for each file, 1 number of prefixes; each
// 4 length, 32 SHA-256. That for MethodBatch has a flag for each snapshot.
func (s *Server) batchReply(ctx context.Context, method string, b *Batch) []byte {
	s.mu.Lock()
	taker := s.taker
	s.mu.Unlock()
	if taker == nil {
		return textReply(statusError, "this node takes no batches")
	}
	reply := []byte{byte(statusOK)}
	if method == MethodBatch {
		for _, taken := range taker.TakeBatch(ctx, b) {
			reply = codec.AppendFlag(reply, taken)
		}
		return reply
	}
	for i := range b.Snapshots {
		if small := &b.Snapshots[i]; len(small.Files) > 0 {
			reply = appendPrefixes(reply, s.opt.FS, taker.LocalDirs(small), small.Files)
		}
	}
	return reply
}

// IsSmall reports whether a snapshot with data files of this size may travel in a batch. Under a rate limit, it must
// fit into one reply. Otherwise it would delay its batch and show no progress.
func (s *Server) IsSmall(group ident.RaftGroupID, size int64) bool {
	if size > 0 && s.opt.Throttle != nil && s.opt.Throttle(group) > 0 {
		return false
	}
	return size <= SmallBytes && (s.limiter == nil || size <= s.opt.MaxBytesPerSecond/burstPart)
}

// SendBatch sends snapshots whose files have all their Data, without the bytes that the node has already. It returns
// the answer of the node's TakeBatch.
func (s *Server) SendBatch(ctx context.Context, src Source, to ident.NodeID, b *Batch) ([]bool, error) {
	call := func(method string) (codec.Reader, error) {
		ctx, cancel := context.WithTimeout(ctx, batchTimeout)
		defer cancel()
		reply, err := src.Call(ctx, to, method, b.encode(method == MethodBatch))
		if err == nil {
			reply, err = replyBody(reply, method, to)
		}
		return codec.NewReader(reply, checkpoint.ErrCorrupt), err
	}
	have, err := call(MethodHave)
	if err != nil {
		return nil, err
	}
	bytes := 0
	for i := range b.Snapshots {
		small := &b.Snapshots[i]
		for k := range small.Files {
			small.Files[k].cutPrefix(&have)
		}
		bytes += small.Bytes()
	}
	if err := have.End(); err != nil {
		return nil, fmt.Errorf("%s: %w", MethodHave, err)
	}
	if err := s.paceAs(ctx, nil, bytes); err != nil { // see workFor
		return nil, err
	}
	answer, err := call(MethodBatch)
	if err != nil {
		return nil, err
	}
	taken := make([]bool, len(b.Snapshots))
	for i := range taken {
		taken[i] = answer.Flag("taken")
	}
	if err := answer.End(); err != nil {
		return nil, fmt.Errorf("%s: %w", MethodBatch, err)
	}
	return taken, nil
}

// cutPrefix hashes the whole file. Then it reads the receiver's prefixes, and removes the longest right one from Data.
func (f *SmallFile) cutPrefix(have *codec.Reader) {
	f.hash = sha256.Sum256(f.Data)
	longest := int64(0)
	for range have.U8("prefixes") {
		n := int64(have.U32("length"))
		hash := have.Bytes(sha256.Size, "hash")
		if !have.Failed() && n > longest && n <= f.Size && sha256.Sum256(f.Data[:n]) == [sha256.Size]byte(hash) {
			longest = n
		}
	}
	f.Data = f.Data[longest:]
}
