// Package codec reads the binary formats of Chronik: files, and messages between nodes. [UnmarshalJSON] bounds the
// memory that those in JSON take.
//
// A [Reader] takes one field after the other from a byte slice. A decoder reads all its fields without a
// check in between and calls [Reader.End] at the end:
//
//	r := codec.NewReader(b, ErrCorrupt)
//	r.Version(1)
//	p := Point{Index: r.U64("index"), Term: r.U64("term")}
//	p.Members = make([]Member, 0, r.Count32(memberBytes, "members"))
//	...
//	return p, r.End()
//
// The first field that does not fit stops the reader. Every later read returns zero, so a loop that follows ends soon,
// and the error names the first bad field and its byte. The error wraps the decoder's own error value, here ErrCorrupt.
//
// A length or a count in corrupt bytes can be any number. The reader compares both with the bytes that are
// left before it returns them. So a decoder may allocate as much as they require.
//
// Numbers are big endian, or varints as in encoding/binary. That package also has the functions that write
// them. Reads allocate nothing, and all but the varints are inlined: the reader decodes every Raft message
// and every entry of the log.
//
// A format that changes gets a new version. [CheckVersion] refuses a version that this release does not know.
// [ErrNewer] separates bytes of a newer release from corruption, because corruption may be repaired by deleting, and
// the data of a newer release must not be deleted.
package codec
