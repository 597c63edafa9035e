package validation

import (
	"encoding/binary"
	"fmt"
)

// schemaID names a schema by its number or by its guid.
type schemaID struct {
	number int32
	guid   [16]byte
	isGUID bool
}

func (id schemaID) String() string {
	if g := id.guid; id.isGUID {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return fmt.Sprint(id.number)
}

// cut reads an id as Confluent's serializers write it: 0 and a number, or 1 and a guid.
func (id *schemaID) cut(b []byte) (rest []byte, ok bool) {
	switch {
	case len(b) >= 5 && b[0] == 0:
		id.number = int32(binary.BigEndian.Uint32(b[1:]))
		return b[5:], true
	case len(b) >= 17 && b[0] == 1:
		id.guid, id.isGUID = [16]byte(b[1:]), true
		return b[17:], true
	}
	return nil, false
}
