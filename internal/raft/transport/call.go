package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// This file has the calling end of a call, and answer.go the other one.

const (
	// firstContact is how long a call waits for a peer whose connection is being opened.
	firstContact = time.Second
	// shortBytes is the size up to which a call or an answer is short: it never waits for a longer one.
	shortBytes = 64 << 10
	// callHeader is the size of the time that is left, in milliseconds, and of the length of the method's name.
	callHeader = 4 + 1
)

// Call implements Sender.
func (t *Transport) Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	return t.CallInto(ctx, node, method, req, nil)
}

// CallInto is like Call, and returns the answer in buf if it fits. So a caller of many large calls can use the same
// memory again.
func (t *Transport) CallInto(ctx context.Context, node ident.NodeID, method string, req, buf []byte) ([]byte, error) {
	if len(method) > 255 {
		return nil, fmt.Errorf("call %.20q…: method name of %d bytes", method, len(method))
	}
	fail := func(err error) ([]byte, error) {
		return nil, fmt.Errorf("node %d: %s: %w", node, method, err)
	}
	if len(req) > MaxFrame {
		return fail(fmt.Errorf("request of %d bytes: %w", len(req), ErrTooLarge))
	}
	p := t.peer(node)
	if p == nil {
		return fail(ErrNotSent)
	}
	stream, err := p.callStream(ctx, len(req))
	if err != nil {
		return fail(err)
	}
	kind, answer, err := stream.call(ctx, method, req, buf)
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	if err != nil {
		return fail(err)
	}
	if kind == kindError {
		return nil, &RemoteError{Node: node, Method: method, Text: string(answer)}
	}
	return answer, nil
}

// callStream returns the stream for a request of n bytes. It waits for it only if the first connection is being opened,
// or just after Control was accepted.
func (p *peer) callStream(ctx context.Context, n int) (*talkTo, error) {
	p.mu.Lock()
	s, soon := p.out[calls], p.out[Control] != nil || !p.tried
	if long := p.out[bulk]; long != nil && n > shortBytes {
		s = long
	}
	p.mu.Unlock()
	if s != nil {
		return s.calls, nil
	}
	if !soon {
		return nil, ErrNotSent
	}
	wait, cancel := context.WithTimeout(ctx, firstContact)
	defer cancel()
	s, err := p.await(wait, calls)
	if err == nil {
		return s.calls, nil
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return nil, ErrNotSent
}

// talkTo is the calling end of a stream.
type talkTo struct {
	*talk
	open *openCalls
}

// call makes one call, and returns kindAnswer or kindError. The answer is in buf if it fits.
func (s *talkTo) call(ctx context.Context, method string, req, buf []byte) (byte, []byte, error) {
	id, c := s.open.add(buf)
	head := binary.BigEndian.AppendUint32(make([]byte, 0, callHeader+len(method)), millisecondsLeft(ctx))
	head = append(append(head, byte(len(method))), method...)
	go func() { // the write may take longer than ctx
		if s.send(ctx, kindCall, id, head, req) != nil && s.open.take(id) != nil {
			c.done <- result{err: ErrUnreachable}
		}
	}()
	select {
	case r := <-c.done:
		return r.kind, r.answer, r.err
	case <-ctx.Done():
	}
	c.giveUp()
	if s.open.take(id) != nil {
		go func() { _ = s.send(context.Background(), kindCancel, id) }() // if it fails, the stream has ended
	}
	return 0, nil, ctx.Err()
}

// millisecondsLeft returns the time until the deadline of ctx, or 0 if it has none.
func millisecondsLeft(ctx context.Context) uint32 {
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0
	}
	return uint32(min(max(time.Until(deadline).Milliseconds(), 1), math.MaxUint32))
}

// openCalls are the calls to a peer that have no answer yet.
type openCalls struct {
	mu   sync.Mutex
	last uint64
	byID map[uint64]*openCall
}

type openCall struct {
	done chan result // has room for one
	// mu protects buf, the caller's memory for the answer. It is nil when the caller has given up.
	mu  sync.Mutex
	buf []byte
}

type result struct {
	kind   byte
	answer []byte
	err    error
}

func (o *openCalls) add(buf []byte) (uint64, *openCall) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = map[uint64]*openCall{}
	}
	o.last++
	c := &openCall{done: make(chan result, 1), buf: buf}
	o.byID[o.last] = c
	return o.last, c
}

// take removes a call and returns it, or nil if it is not open any more. The function that takes a call ends it.
func (o *openCalls) take(id uint64) *openCall {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.byID[id]
	delete(o.byID, id)
	return c
}

// lost ends all calls, because a stream to the peer has ended.
func (o *openCalls) lost() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, c := range o.byID {
		c.done <- result{err: ErrUnreachable}
	}
	clear(o.byID)
}

// receive reads an answer of n bytes.
func (o *openCalls) receive(kind byte, id uint64, r *frameReader, n int) error {
	if kind > kindError {
		return fmt.Errorf("%w: a response of kind %d", errMessage, kind)
	}
	c := o.take(id)
	if c == nil { // it was given up
		return r.skip(n)
	}
	answer, err := c.read(r, n)
	if err != nil {
		c.done <- result{err: fmt.Errorf("%w: %w", ErrUnreachable, err)}
		return err
	}
	c.done <- result{kind: kind, answer: answer}
	return nil
}

// read reads the answer, into the caller's memory if it fits.
func (c *openCall) read(r *frameReader, n int) ([]byte, error) {
	c.mu.Lock()
	buf := c.buf
	c.mu.Unlock()
	if n > cap(buf) {
		return r.take(n)
	}
	buf = buf[:n]
	for at := 0; at < n; {
		b, err := r.some(n - at)
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		if c.buf != nil {
			copy(buf[at:], b)
		}
		c.mu.Unlock()
		at += len(b)
	}
	return buf, nil
}

// giveUp ends the use of the caller's memory.
func (c *openCall) giveUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buf = nil
}
