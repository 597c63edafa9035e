package transport

import "sync"

// outbox is the queue of frames for one peer and class. Senders push frames, and one goroutine pops whole messages.
// So many small frames are sent as one message.
type outbox struct {
	limit int

	mu   sync.Mutex
	wake sync.Cond
	// open is set while frames are accepted: the peer has accepted our Control stream.
	open bool
	// serial identifies the stream that may pop. A new value ends the popping of the old stream.
	serial uint64
	// queue is FIFO. Only its last message still grows.
	queue []*message
	// bytes counts the queue and the popped message that is still being written to the stream. bytes <= limit, or the
	// box has only one frame.
	bytes  int
	popped int
}

func newOutbox(limit int) *outbox {
	o := &outbox{limit: limit}
	o.wake.L = &o.mu
	return o
}

// push queues one frame. It returns false when the box is closed or full.
func (o *outbox) push(bufs [][]byte) bool {
	n := 0
	for _, b := range bufs {
		n += len(b)
	}
	if n > MaxFrame {
		return false
	}
	need := frameHeader + n
	o.mu.Lock()
	if !o.open || (o.bytes > 0 && o.bytes+need > o.limit) {
		o.mu.Unlock()
		return false
	}
	var m *message
	if len(o.queue) > 0 {
		m = o.queue[len(o.queue)-1]
	}
	if m == nil || m.size+need > packBytes {
		m = new(message)
		o.queue = append(o.queue, m)
	}
	m.frame(n, bufs)
	o.bytes += need
	o.mu.Unlock()
	o.wake.Signal()
	return true
}

// attach makes the caller the only one that may pop, and returns its token.
func (o *outbox) attach() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.serial++
	o.wake.Broadcast()
	return o.serial
}

// detach ends the right to pop of the token. Frames that are not popped yet stay.
func (o *outbox) detach(token uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.serial == token {
		o.serial++
		o.wake.Broadcast()
	}
}

// pop waits for frames and returns them as one message, which the caller frees, or nil when the token has ended. The
// next call of pop confirms that the previous message was written to the stream.
func (o *outbox) pop(token uint64) *message {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.serial != token {
		return nil
	}
	o.bytes -= o.popped
	o.popped = 0
	for len(o.queue) == 0 {
		o.wake.Wait()
		if o.serial != token {
			return nil
		}
	}
	m := o.queue[0]
	o.queue[0] = nil
	o.queue = o.queue[1:]
	if len(o.queue) == 0 {
		o.queue = nil
	}
	o.popped = m.size
	m.flush()
	return m
}

// sign queues a sign of life, unless frames are queued, which serve as one.
func (o *outbox) sign() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.open || len(o.queue) > 0 {
		return
	}
	m := new(message)
	m.sign()
	o.queue = append(o.queue, m)
	o.bytes += m.size
	o.wake.Signal()
}

// setOpen opens the box, or closes it and drops all its frames.
func (o *outbox) setOpen(open bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open == open {
		return
	}
	o.open = open
	if !open {
		for _, m := range o.queue {
			m.free()
		}
		o.queue, o.bytes, o.popped = nil, 0, 0
	}
}
