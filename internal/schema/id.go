package schema

import (
	"encoding/binary"
	"fmt"
)

// ID names a schema by its number or by its guid.
type ID struct {
	Number int32
	GUID   [16]byte
	IsGUID bool
}

// String returns the number, or the guid as a registry writes it.
func (id ID) String() string {
	if g := id.GUID; id.IsGUID {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return fmt.Sprint(id.Number)
}

// Cut reads an id as Confluent's serializers write it: 0 and a number, or 1 and a guid. In a header, the rest has the
// indexes of a Protobuf message.
func (id *ID) Cut(b []byte) (rest []byte, ok bool) {
	switch {
	case len(b) >= 5 && b[0] == 0:
		id.Number = int32(binary.BigEndian.Uint32(b[1:]))
		return b[5:], true
	case len(b) >= 17 && b[0] == 1:
		id.GUID, id.IsGUID = [16]byte(b[1:]), true
		return b[17:], true
	}
	return nil, false
}

// AppendMessage appends the bytes that would follow the id of a Protobuf message if that were not in a header.
func AppendMessage(b, indexes, message []byte) []byte {
	if len(indexes) == 0 {
		b = append(b, 0) // the first message
	}
	return append(append(b, indexes...), message...)
}

// InheritEncryption is a parameter of a registration. With true, the client says that it writes no records with the id
// that it gets, so the new version may inherit a rule for encryption that the client does not know.
const InheritEncryption = "inheritEncryption"
