package wire

import (
	"time"

	"chronik/internal/base/bytepool"
)

// ResponseBudget limits the memory of the records in responses, from their read until they are written. Room is a part
// of that memory. A nil ResponseBudget does not limit. These invariants keep slow clients from delaying the others:
//
//  1. Only memory counts. Records in a file or on loan take no room, and never wait for it.
//  2. A response takes its room from one of two halves. Any response may use the common half, but only a part of
//     its free bytes.
//  3. The reserve is for the next response of a connection, so a client that reads nothing has one response there.
//     That response gets minRoom, or as much as its client takes in promptWrite. Half of the reserve is only for
//     minRoom.
//  4. A client that has kept room of the reserve for slowWrite gets none of it, until it takes a response faster.
//  5. The room of each buffer is released when its records are written.
//  6. A response waits for room only while it has none, and its handler then holds nothing that other reads need.
//  7. A half is overdrawn only by the first batches of the reads that are running.
//
// So prompt clients wait only if slow ones fill the reserve, too. With a budget of 128 MiB, that takes at least 512
// connections whose sockets accept nothing more, or 32 new ones whose first batches have 1 MiB each.
type ResponseBudget struct{ common, reserve Budget }

// NewResponseBudget returns a budget of limit bytes.
func NewResponseBudget(limit int64) *ResponseBudget {
	return &ResponseBudget{common: Budget{limit: limit - limit/2}, reserve: Budget{limit: limit / 2}}
}

// Used returns the bytes that are taken.
func (m *ResponseBudget) Used() int64 {
	if m == nil {
		return 0
	}
	return m.common.Used() + m.reserve.Used()
}

func (m *ResponseBudget) limit() int64 {
	if m == nil {
		return 0
	}
	return m.common.limit + m.reserve.limit
}

// allowance returns how much room a response may have in a half. free includes the room that it has there.
func (m *ResponseBudget) allowance(half *Budget, free, window int64) int64 {
	if half == &m.common {
		return max(free/shareOfRoom, minRoom)
	}
	return max(min((free-half.limit/2)/shareOfRoom, window), minRoom)
}

// halfFor returns the half in which a response without room gets more.
func (m *ResponseBudget) halfFor(p *pending) *Budget {
	window := max(p.c.pace.window.Load(), minRoom)
	offer := func(half *Budget) int64 {
		free := half.available()
		if free < minRoom {
			return 0
		}
		return m.allowance(half, free, window)
	}
	common := offer(&m.common)
	if common >= window || common >= offer(&m.reserve) || p.c.pace.slow.Load() || p.whenNext() != nil {
		return &m.common
	}
	return &m.reserve
}

// Room reserves up to want bytes of memory for a read that begins now. It does not wait, and may return 0. Settle must
// follow with the bytes that were used. short reports that little room is left: a response that has some must be sent
// now, and not wait for more records.
//
// Only one goroutine may call Room, AwaitRoom, Settle and Hold, before the reply.
func (r *Request) Room(want int) (n int, short bool) {
	p := r.p
	if p == nil || want <= 0 || p.c.srv.opt.Responses == nil {
		return want, false
	}
	m := p.c.srv.opt.Responses
	if p.room == 0 {
		p.half = m.halfFor(p)
	}

	has, window := p.room-p.granted, p.c.pace.window.Load()
	got := p.half.share(int64(want), p.granted, func(free int64) int64 {
		return m.allowance(p.half, free+has, window) - has
	})
	p.count(got - p.granted)
	p.granted = 0

	if m.common.available() < m.common.limit/4 {
		short = true
		p.c.srv.closeStalledReceivers(time.Now())
	}
	return int(got), short || got == 0 || p.half == &m.reserve
}

// AwaitRoom waits until there is room for a response that Room has refused, and calls read, which asks Room again. That
// fails only if other reads have overdrawn the budget meanwhile. AwaitRoom returns false without the call if the
// response has room already, or if stop is closed first. A handler that goes on after Serve has returned must close
// stop in time, because the responses to later requests of its connection may hold the room.
func (r *Request) AwaitRoom(stop <-chan struct{}, read func()) bool {
	p := r.p
	if p == nil || p.room != 0 || p.c.srv.opt.Responses == nil {
		return false
	}
	if next := p.whenNext(); next != nil {
		select {
		case <-next:
		case <-stop:
			return false
		}
	}

	s := p.c.srv
	p.half = &s.opt.Responses.reserve
	if p.c.pace.slow.Load() {
		p.half = &s.opt.Responses.common
	}
	if !p.half.acquireNudging(minRoom, stop, func() { s.closeStalledReceivers(time.Now()) }) {
		return false
	}

	p.granted = minRoom
	p.count(minRoom)
	read()
	p.releaseRoom(p.granted) // unless read has asked for it
	p.granted = 0
	return true
}

// whenNext returns a channel that is closed when all earlier responses of the connection are written, or nil if they
// are.
func (p *pending) whenNext() <-chan struct{} {
	c := p.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 || c.queue[0] == p {
		return nil
	}
	if p.next == nil {
		p.next = make(chan struct{})
	}
	return p.next
}

// Settle replaces the given bytes that Room has reserved by the used ones. used may be more than given:
// the first batch of a response is sent whole, however large it is.
func (r *Request) Settle(given, used int) {
	switch {
	case r.p == nil || r.p.half == nil:
	case used > given:
		r.p.half.add(int64(used - given))
		r.p.count(int64(used - given))
	default:
		r.p.releaseRoom(int64(given - used))
	}
}

// count notes that the response has n more bytes of room.
func (p *pending) count(n int64) {
	p.room += n
	p.c.room.Add(n)
}

func (p *pending) releaseRoom(n int64) {
	p.count(-n)
	p.half.release(n)
}

// heldRecords are the records of one partition of a response, in memory.
type heldRecords struct {
	first  *byte // nil if there are none
	buffer []byte
	room   int64
}

// RoomOf returns the room that records take. buffer is the one of package bytepool in which they lie, or nil.
func RoomOf(records, buffer []byte) int { return max(cap(records), cap(buffer)) }

// Hold passes on the records of a partition of the response, with the arguments of RoomOf. When they are written, their
// room is released and the buffer goes back to the pool. The garbage collector gets the buffers of a response that is
// never written.
func (r *Request) Hold(records, buffer []byte) {
	h := heldRecords{buffer: buffer, room: int64(RoomOf(records, buffer))}
	if r.p == nil || h.room == 0 {
		return
	}
	if len(records) > 0 {
		h.first = &records[0]
	}
	r.p.records = append(r.p.records, h)
}

// written releases the memory of records that the writer has sent.
func (p *pending) written(records []byte) {
	for range p.records { // the order of the response is mostly that of Hold
		h := &p.records[p.nextHeld]
		p.nextHeld = (p.nextHeld + 1) % len(p.records)
		if h.first != &records[0] {
			continue
		}

		bytepool.Put(h.buffer)
		p.c.mu.Lock()
		p.releaseRoom(min(h.room, p.room)) // Close may have released all
		p.c.mu.Unlock()
		*h = heldRecords{}
		return
	}
}

// copyBytes returns the size of the pieces in which the writer copies bytes to the socket, at most want. Large pieces
// save system calls, but stay in memory while a slow client takes them. So they count as room, twice because TLS makes
// a copy. Without much free room, a piece has recordSize bytes. The writer must pass room to endCopy.
func (c *Conn) copyBytes(want int) (n int, room int64) {
	m := c.srv.opt.Responses
	if m == nil || want <= 2*recordSize {
		return want, 0
	}
	room = 2 * int64(want)
	if !m.common.takeAbove(room, m.common.limit/2) {
		return recordSize, 0
	}
	c.room.Add(room)
	return want, room
}

func (c *Conn) endCopy(room int64) {
	if room > 0 {
		c.room.Add(-room)
		c.srv.opt.Responses.common.release(room)
	}
}
