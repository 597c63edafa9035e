package codec

import (
	"encoding/json"
	"errors"
	"fmt"
)

// ErrCrowded is wrapped by the errors of CheckJSON.
var ErrCrowded = errors.New("more objects than a document of its size can hold")

const (
	// freeObjects is the number of objects that any document may have.
	freeObjects = 1024
	// bytesEach is the number of bytes that the document must have for each further object. Documents of
	// Chronik have more: the three fields of a member alone take forty.
	bytesEach = 12
)

// UnmarshalJSON decodes JSON from a disk or a peer whose size in memory is bounded by CheckJSON.
func UnmarshalJSON(b []byte, v any) error {
	if err := CheckJSON(b); err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// CheckJSON returns an error for a document with many objects, nulls or empty arrays for its length. In memory, an
// array element of three bytes, "{},", becomes a whole struct, and the growing slice copies it several times. So a
// megabyte could take a hundred megabytes. CheckJSON does not check whether b is JSON.
func CheckJSON(b []byte) error {
	limit := freeObjects + len(b)/bytesEach
	objects, arrays, quoted := 0, 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case quoted:
			switch c {
			case '\\':
				i++
			case '"':
				quoted = false
			}
		case c == '"':
			quoted = true
		case c == '{' || c == 'n': // n is for null; no other value begins with it outside of quotes
			objects++
		case c == '[':
			arrays++
		}
		if objects > limit || arrays > 3*limit {
			return fmt.Errorf("%w: %d bytes, at byte %d", ErrCrowded, len(b), i)
		}
	}
	return nil
}
