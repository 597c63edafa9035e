package record

import "slices"

// Inspector looks at the records of a batch while Validate walks them. The batch may still turn out to be malformed.
type Inspector interface {
	// Inspect gets each record. Its bytes are valid only during the call.
	Inspect(r *View)
	// Reserve is called before a record of more than LargeRecord bytes is read. It may wait for memory.
	Reserve()
}

// LargeRecord is the size above which an Inspector is asked for memory.
const LargeRecord = 64 << 10

// View is a record whose headers are read only on demand, so that it needs no allocation.
type View struct {
	// Index is the position in the batch, from 0.
	Index      int32
	Timestamp  int64
	Key, Value []byte

	headers []byte // without their number
}

// Header returns the value of the last header with this key.
func (v *View) Header(key string) (value []byte, found bool) {
	for d := (decoder{b: v.headers}); d.at < len(d.b); {
		name, _ := d.bytes() // read has checked both
		its, _ := d.bytes()
		if string(name) == key {
			value, found = its, true
		}
	}
	return value, found
}

// read fills the view with a record without its size. The timestamp is still a delta.
func (v *View) read(record []byte) (ok bool) {
	d := decoder{b: record, at: 1} // after the attributes
	if v.Timestamp, ok = d.varlong(); !ok {
		return false
	}
	index, ok := d.varint()
	if !ok {
		return false
	}
	v.Index = int32(index)
	if v.Key, ok = d.bytes(); !ok {
		return false
	}
	if v.Value, ok = d.bytes(); !ok {
		return false
	}
	headers, ok := d.varint()
	if !ok || headers < 0 {
		return false
	}
	v.headers = record[d.at:]
	for range headers {
		if key, _ := d.bytes(); key == nil {
			return false
		}
		if _, ok = d.bytes(); !ok {
			return false
		}
	}
	return d.at == len(record)
}

func (v *View) scanned() scanned {
	return scanned{timestampDelta: v.Timestamp, offsetDelta: int64(v.Index), nullKey: v.Key == nil}
}

// inspection is the state of a walk with an Inspector.
type inspection struct {
	Inspector
	firstTimestamp int64
	view           View
	// joined has a record that does not lie within the window of a compressed batch.
	joined *[]byte
}

// record is scanner.record, and shows the record to the Inspector.
func (in *inspection) record(s *scanner) (r scanned, ok bool) {
	size, ok := s.varint()
	if !ok || size < 0 {
		return r, false
	}
	if s.r != nil && s.read+size > s.limit {
		s.err = errLimit(int(s.limit))
		return r, false
	}
	if size > LargeRecord {
		in.Reserve()
	}
	v := &in.view
	if whole := s.take(int(size), in.joined); len(whole) == 0 || !v.read(whole) {
		return r, false
	}
	r = v.scanned()
	v.Timestamp += in.firstTimestamp
	in.Inspect(v)
	return r, true
}

// take returns the next n bytes, or nil if there are fewer. If the window has only a part, it joins them in buffer.
func (s *scanner) take(n int, buffer *[]byte) []byte {
	if n <= s.end-s.pos {
		return s.next(n)
	}
	if s.r == nil {
		return nil
	}
	b := (*buffer)[:0]
	for len(b) < n {
		if !s.fill() {
			return nil
		}
		if len(b) == cap(b) { // n is only a claim, so the buffer grows with the bytes that arrive
			b = slices.Grow(b, min(n-len(b), max(len(b), windowSize)))
		}
		room := min(n, cap(b)) - len(b)
		b = append(b, s.next(min(room, s.end-s.pos))...)
	}
	*buffer = b
	return b
}

// next returns n bytes that the window has.
func (s *scanner) next(n int) []byte {
	s.pos += n
	s.read += int64(n)
	return s.window[s.pos-n : s.pos]
}
