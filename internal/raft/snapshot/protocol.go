package snapshot

import (
	"encoding/binary"
	"fmt"
	"math"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
)

// Methods of Server.Handle, carried by the transport's Call.
const (
	MethodFiles      = "snapshot.files"   // names and sizes of the pin's files
	MethodHashes     = "snapshot.hashes"  // hashes of some chunks of a file
	MethodChunk      = "snapshot.chunk"   // a range of a file
	MethodPrefixHash = "snapshot.prefix"  // hashes of a chunk's beginning
	MethodRenew      = "snapshot.renew"   // the receiver is alive: it waits, or works on its own disk
	MethodDone       = "snapshot.done"    // the receiver does not need the pin any more
	MethodPrepare    = "snapshot.prepare" // have a file on disk that no checkpoint names yet
	MethodRelease    = "snapshot.release" // remove such a file
	MethodNamedChunk = "snapshot.named"   // a range of a file of a group, without a pin
	MethodLacks      = "snapshot.lacks"   // how many bytes of the pin's files the receiver fetches
	MethodApplied    = "snapshot.applied" // a range of a file that a replica has applied, without a pin
	MethodHave       = "snapshot.have"    // to the receiver of a batch: hashes of the bytes that it has
	MethodBatch      = "snapshot.batch"   // to the receiver: many small snapshots
	// MethodPrefix starts every method.
	MethodPrefix = "snapshot."
)

// A request is: 1 version, 8 pin, 8 offset, 4 length, 1 name length, name. For MethodHashes offset and length
// count chunks. MethodRelease, MethodNamedChunk and MethodApplied have the group in the place of the pin. Fields that
// a method does not need are zero. MethodPrefixHash and MethodPrepare have formats of their own: prefixRequest
// and PrepareRequest. Those of MethodHave and MethodBatch are in batch.go.
//
// A reply is one status byte and a body:
//
//	ok     chunk: the bytes, at least 1 and at most the length asked;
//	       prefix: 32 bytes for each length;
//	       files: a listing; hashes: 32 bytes each, at least one; else empty
//	wait   8 progress counter: repeat the request; it grows while the source works for this pin
//	gone   text: the pin does not exist; without a pin, the bytes do not
//	error  text
const reqVersion = 1

type status uint8

const (
	statusOK status = iota
	statusWait
	statusGone
	statusError
)

// errorTextBytes limits the text of a refusal.
const errorTextBytes = 1 << 10

type request struct {
	pin    uint64
	offset int64
	length int
	name   string
}

func (r request) encode() []byte {
	be := binary.BigEndian
	b := make([]byte, 0, 22+len(r.name))
	b = append(b, reqVersion)
	b = be.AppendUint64(b, r.pin)
	b = be.AppendUint64(b, uint64(r.offset))
	b = be.AppendUint32(b, uint32(r.length))
	return checkpoint.AppendName(b, r.name)
}

func decodeRequest(b []byte) (request, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	r := request{pin: d.U64("pin"), offset: checkpoint.ReadSize(&d, "offset"), length: int(d.U32("length"))}
	if r.length > ChunkBytes {
		d.Fail(d.Offset()-4, "length %d above %d", r.length, ChunkBytes)
	}
	if d.Len() > 0 && b[d.Offset()] != 0 {
		r.name = checkpoint.ReadName(&d)
	} else {
		d.U8("file name")
	}
	if err := d.End(); err != nil {
		return request{}, fmt.Errorf("snapshot request: %w", err)
	}
	return r, nil
}

func waitReply(progress uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{byte(statusWait)}, progress)
}

func textReply(s status, text string) []byte {
	return append([]byte{byte(s)}, text[:min(len(text), errorTextBytes)]...)
}

// listing is the body of an ok reply to MethodFiles: 8 pin, 8 index, 4 number of files; each 1 name length, name, 8
// size. The checkpoint is the first.
type listing struct {
	pin   uint64
	index ident.Index
	files []checkpoint.DataFile
}

func (l listing) encode() []byte {
	be := binary.BigEndian
	b := []byte{byte(statusOK)}
	b = be.AppendUint64(b, l.pin)
	b = be.AppendUint64(b, uint64(l.index))
	b = be.AppendUint32(b, uint32(len(l.files)))
	for _, f := range l.files {
		b = checkpoint.AppendFile(b, f.Name, f.Size)
	}
	return b
}

func decodeListing(b []byte) (listing, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	l := listing{
		pin: d.U64("pin"), index: ident.Index(d.U64("index")), files: checkpoint.ReadFiles(&d, checkpoint.MaxFiles+1),
	}
	return l, d.End()
}

// Offer is the message of a leader that has a snapshot for a follower. It has no bytes of the snapshot.
type Offer struct {
	Group ident.RaftGroupID
	Index ident.Index
	Term  ident.Term
	// Bytes and Files are the size of the whole snapshot.
	Bytes int64
	Files int
	// Node has the Pin, and defines the snapshot.
	Node ident.NodeID
	Pin  uint64
	// Peers are nodes that have caught up with it. They send the bytes that they have applied.
	Peers []ident.NodeID
}

// maxSources limits the nodes of an offer.
const maxSources = 16

// Append encodes o: 1 version, 8 group, 8 index, 8 term, 8 bytes, 4 files, 1 number of sources; each 4 node,
// 8 pin. The peers follow the first source, and their pin is 0.
func (o Offer) Append(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(dst, reqVersion)
	dst = be.AppendUint64(dst, uint64(o.Group))
	dst = be.AppendUint64(dst, uint64(o.Index))
	dst = be.AppendUint64(dst, uint64(o.Term))
	dst = be.AppendUint64(dst, uint64(o.Bytes))
	dst = be.AppendUint32(dst, uint32(o.Files))
	peers := o.Peers[:min(len(o.Peers), maxSources-1)]
	dst = append(dst, byte(1+len(peers)))
	dst = be.AppendUint32(dst, uint32(o.Node))
	dst = be.AppendUint64(dst, o.Pin)
	for _, n := range peers {
		dst = be.AppendUint32(dst, uint32(n))
		dst = be.AppendUint64(dst, 0)
	}
	return dst
}

// DecodeOffer reads an encoded offer, all of b.
func DecodeOffer(b []byte) (Offer, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	o := Offer{
		Group: ident.RaftGroupID(d.U64("group")),
		Index: ident.Index(d.U64("index")),
		Term:  ident.Term(d.U64("term")),
		Bytes: checkpoint.ReadSize(&d, "bytes"),
		Files: int(d.U32("files")),
	}
	n := int(d.U8("source count"))
	if n == 0 || n > maxSources || o.Files > checkpoint.MaxFiles+1 {
		d.Fail(d.Offset()-1, "%d sources, %d files: out of range", n, o.Files)
	}
	if o.Node, o.Pin = readNode(&d), d.U64("pin"); o.Pin == 0 {
		d.Fail(d.Offset(), "no pin")
	}
	for i := 1; i < n && !d.Failed(); i++ {
		o.Peers = append(o.Peers, readNode(&d))
		if d.U64("pin") != 0 {
			d.Fail(d.Offset()-8, "a second pin")
		}
	}
	if err := d.End(); err != nil {
		return Offer{}, fmt.Errorf("snapshot offer: %w", err)
	}
	return o, nil
}

// readNode reads the id of another node. 0 is none: a pin for node 0 is this node's own.
func readNode(r *codec.Reader) ident.NodeID {
	n := r.U32("node")
	if n == 0 || n > math.MaxInt32 {
		r.Fail(r.Offset()-4, "node %d out of range", n)
	}
	return ident.NodeID(n)
}
