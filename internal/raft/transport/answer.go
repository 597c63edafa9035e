package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"time"
)

// answerCalls answers a peer's calls until their stream ends.
func (t *Transport) answerCalls(a *admission) {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	var running sync.Map // from the id of a call to the function that cancels it
	err := a.in.talk.listen(func(kind byte, id uint64, r *frameReader, n int) error {
		b, err := r.take(n)
		if err != nil {
			return err
		}
		if kind == kindCancel {
			if cancel, ok := running.Load(id); ok {
				cancel.(context.CancelFunc)()
			}
			return nil
		}
		c, ok := splitRequest(b)
		if !ok || kind != kindCall {
			return fmt.Errorf("%w: a call of kind %d with %d bytes", errMessage, kind, n)
		}
		ctx, cancel := within(ctx, c.left)
		running.Store(id, cancel)
		t.links.Go(func() {
			defer cancel()
			defer running.Delete(id)
			kind, answer, done := t.answer(ctx, a.in.info, c.method, c.req)
			defer done()
			_ = a.p.outlet(a.in, len(answer)).send(ctx, kind, id, answer) // if it fails, the caller knows
		})
		return nil
	})
	t.logMalformed(a, err)
}

// answer has the Handler answer a call. done is called when the answer was sent or given up.
func (t *Transport) answer(
	ctx context.Context, from PeerInfo, method string, req []byte,
) (kind byte, answer []byte, done func()) {
	done = func() {}
	answer, err := t.opt.Handler.Call(ctx, from, method, req)
	if r, ok := t.opt.Handler.(Recycler); ok && err == nil {
		memory := answer
		done = func() { r.Sent(method, memory) }
	}
	if err == nil && len(answer) > MaxFrame {
		err = fmt.Errorf("response of %d bytes: %w", len(answer), ErrTooLarge)
	}
	if err != nil {
		return kindError, []byte(err.Error()), done
	}
	return kindAnswer, answer, done
}

// outlet returns the stream for an answer of n bytes to a call that came on in.
func (p *peer) outlet(in *inStream, n int) *talk {
	class := calls
	if n > shortBytes {
		class = bulk
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if better := p.in[class]; better != nil && better.live && in.live {
		return better.talk
	}
	return in.talk
}

// within returns a context that ends after d at the latest. 0 means that it has no limit.
func within(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if d == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d)
}

// request is a call as it is received.
type request struct {
	left   time.Duration // the time that the caller waits; 0: no limit
	method string
	req    []byte
}

func splitRequest(b []byte) (r request, ok bool) {
	if len(b) < callHeader {
		return r, false
	}
	r.left = time.Duration(binary.BigEndian.Uint32(b)) * time.Millisecond
	r.method, r.req, ok = splitCall(b[callHeader-1:])
	return r, ok
}

// splitCall decodes a byte of length, the method and the request.
func splitCall(b []byte) (method string, req []byte, ok bool) {
	if len(b) == 0 {
		return "", nil, false
	}
	n := 1 + int(b[0])
	if len(b) < n {
		return "", nil, false
	}
	return string(b[1:n]), b[n:], true
}
