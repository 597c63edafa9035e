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
	MethodHashes     = "snapshot.hashes"  // hashes of a file's chunks, as far as they are known
	MethodChunk      = "snapshot.chunk"   // a range of a file
	MethodPrefixHash = "snapshot.prefix"  // hashes of a chunk's beginning
	MethodOpen       = "snapshot.open"    // a pin for the receiver on a peer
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
// a method does not need are zero. MethodPrefixHash, MethodOpen and MethodPrepare have formats of their
// own: prefixRequest, openRequest and PrepareRequest. Those of MethodHave and MethodBatch are in batch.go.
//
// A reply is one status byte and a body:
//
//	ok     chunk: the bytes, at least 1 and at most the length asked;
//	       prefix: 32 bytes for each length;
//	       open, files: an openedPin; hashes: 32 bytes each, at least one; else empty
//	wait   8 progress counter: repeat the request; it grows while the source works for this pin
//	gone   text: the pin does not exist, or not any more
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

// OfferSource is a node that serves the offered snapshot, and its pin there.
type OfferSource struct {
	Node ident.NodeID
	Pin  uint64
}

// Offer is the message of a leader that has a snapshot for a follower. It has no bytes of the snapshot.
type Offer struct {
	Group ident.RaftGroupID
	Index ident.Index
	Term  ident.Term
	// Bytes and Files are the size of the whole snapshot.
	Bytes int64
	Files int
	// Sources get the requests in this order. The first one sends the manifest.
	Sources []OfferSource
	// Peers are nodes that have caught up with the first source. They have no pin of the offered snapshot. A
	// receiver opens a pin there (MethodOpen).
	Peers []ident.NodeID
}

// maxSources limits Sources and Peers together.
const maxSources = 16

// Append encodes o: 1 version, 8 group, 8 index, 8 term, 8 bytes, 4 files, 1 number of sources; each 4 node,
// 8 pin. Peers are written as sources with pin 0.
func (o Offer) Append(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(dst, reqVersion)
	dst = be.AppendUint64(dst, uint64(o.Group))
	dst = be.AppendUint64(dst, uint64(o.Index))
	dst = be.AppendUint64(dst, uint64(o.Term))
	dst = be.AppendUint64(dst, uint64(o.Bytes))
	dst = be.AppendUint32(dst, uint32(o.Files))
	sources := o.Sources[:min(len(o.Sources), maxSources)]
	peers := o.Peers[:min(len(o.Peers), maxSources-len(sources))]
	dst = append(dst, byte(len(sources)+len(peers)))
	for _, s := range sources {
		dst = be.AppendUint32(dst, uint32(s.Node))
		dst = be.AppendUint64(dst, s.Pin)
	}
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
	for range n {
		node := readNode(&d)
		pin := d.U64("pin")
		if pin != 0 && len(o.Peers) > 0 {
			d.Fail(d.Offset()-8, "a source behind the peers")
		}
		if d.Failed() {
			break
		}
		if pin == 0 {
			o.Peers = append(o.Peers, node)
		} else {
			o.Sources = append(o.Sources, OfferSource{Node: node, Pin: pin})
		}
	}
	if len(o.Sources) == 0 {
		d.Fail(d.Offset(), "no source")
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
