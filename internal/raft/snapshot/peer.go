package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
)

// peerSource is a ChunkSource: a follower that has caught up. It opens its pin when the first chunk is
// requested.
type peerSource struct {
	src  Source
	node ident.NodeID // the follower
	req  openRequest
	name string

	// gate has a token while a goroutine opens the pin, so that only one does.
	gate chan struct{}
	open atomic.Pointer[peerPin] // nil: not open yet, or lost
}

// peerPin is an open pin.
type peerPin struct {
	pin   uint64
	sizes map[string]int64
}

func newPeerSource(src Source, node ident.NodeID, req openRequest) *peerSource {
	return &peerSource{src: src, node: node, req: req, name: "node " + node.String(), gate: make(chan struct{}, 1)}
}

// Name implements ChunkSource.
func (p *peerSource) Name() string { return p.name }

// ReadChunk implements ChunkSource.
func (p *peerSource) ReadChunk(ctx context.Context, f *ManifestFile, i int, buf []byte) ([]byte, error) {
	return p.readChunk(ctx, f, i, buf, nil, 0)
}

// readChunk is ReadChunk for a chunk whose first got bytes are in buf already. The result may be part of reply.
func (p *peerSource) readChunk(
	ctx context.Context, f *ManifestFile, i int, buf, reply []byte, got int,
) ([]byte, error) {
	if f.Name == checkpoint.FileName {
		return nil, ErrNoChunk // each replica has its own
	}
	pin, err := p.pinned(ctx)
	if err != nil {
		return nil, err
	}
	off, n := f.Range(i)
	if pin.sizes[f.Name] < off+int64(n) {
		return nil, ErrNoChunk
	}
	for got < n {
		b, err := p.call(ctx, MethodChunk,
			request{pin: pin.pin, offset: off + int64(got), length: n - got, name: f.Name}.encode(), reply)
		if errors.Is(err, ErrPinGone) {
			p.open.CompareAndSwap(pin, nil)
		}
		if err != nil {
			return nil, err
		}
		if len(b) == 0 || len(b) > n-got {
			return nil, fmt.Errorf("file %s byte %d from %s: %w: reply of %d bytes, asked for %d",
				f.Name, off+int64(got), p.name, checkpoint.ErrCorrupt, len(b), n-got)
		}
		if len(b) == n {
			return b, nil
		}
		got += copy(buf[got:n], b)
	}
	return buf[:n], nil
}

// pinned returns the pin. If it is not open, one caller opens it for all.
func (p *peerSource) pinned(ctx context.Context) (*peerPin, error) {
	if pin := p.open.Load(); pin != nil {
		return pin, nil
	}
	select {
	case p.gate <- struct{}{}:
		defer func() { <-p.gate }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if pin := p.open.Load(); pin != nil {
		return pin, nil
	}
	pin, err := p.openPin(ctx)
	if err == nil {
		p.open.Store(pin)
	}
	return pin, err
}

// openPin opens the pin at the follower. If ctx ends meanwhile, the call goes on for closeTimeout: the follower may
// have opened the pin already, and then it must be ended.
func (p *peerSource) openPin(ctx context.Context) (*peerPin, error) {
	type result struct {
		pin *peerPin
		err error
	}
	opened := make(chan result)
	go func() {
		call, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		defer context.AfterFunc(ctx, func() { time.AfterFunc(closeTimeout, cancel) })()
		pin, err := p.requestPin(call)
		select {
		case opened <- result{pin, err}:
		case <-ctx.Done():
			if err == nil {
				p.end(pin)
			}
		}
	}()
	select {
	case r := <-opened:
		return r.pin, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (p *peerSource) requestPin(ctx context.Context) (*peerPin, error) {
	b, err := p.call(ctx, MethodOpen, p.req.encode(), nil)
	if err != nil {
		return nil, err
	}
	o, err := decodeOpenedPin(b)
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", MethodOpen, p.name, err)
	}
	pin := &peerPin{pin: o.pin, sizes: make(map[string]int64, len(o.files))}
	for _, f := range o.files {
		pin.sizes[f.Name] = f.Size
	}
	return pin, nil
}

// call returns the body of an ok reply. It does not wait for a source without a free slot, because other
// sources have the same bytes.
func (p *peerSource) call(ctx context.Context, method string, enc, reply []byte) ([]byte, error) {
	b, err := callInto(ctx, p.src, p.node, method, enc, reply)
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", method, p.name, errors.Join(ctx.Err(), err))
	}
	return replyBody(b, method, p.name)
}

// replyBody returns the body of an ok reply. For any other status it returns an error.
func replyBody(b []byte, method, source string) ([]byte, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("%s at %s: %w: empty reply", method, source, checkpoint.ErrCorrupt)
	}
	body := b[1:]
	switch status(b[0]) {
	case statusOK:
		return body, nil
	case statusWait:
		if len(body) != 8 {
			return nil, fmt.Errorf("%s at %s: %w: wait reply of %d bytes", method, source, checkpoint.ErrCorrupt,
				len(b))
		}
		return nil, &waitError{binary.BigEndian.Uint64(body)}
	case statusGone:
		return nil, fmt.Errorf("%s at %s: %w: %.*s", method, source, ErrPinGone, errorTextBytes, body)
	case statusError:
		return nil, fmt.Errorf("%s at %s: %w: %.*s", method, source, ErrSource, errorTextBytes, body)
	default:
		return nil, fmt.Errorf("%s at %s: %w: reply status %d", method, source, checkpoint.ErrCorrupt, b[0])
	}
}

// waitError reports that a source asks for another request later. Callers with other sources treat it as
// errBusySource.
type waitError struct{ progress uint64 }

// Error implements error.
func (e *waitError) Error() string { return errBusySource.Error() }

// Is reports true for errBusySource.
func (e *waitError) Is(target error) bool { return target == errBusySource }

// Close implements ChunkSource. It ends the pin at the follower.
func (p *peerSource) Close() {
	if pin := p.open.Swap(nil); pin != nil {
		p.end(pin)
	}
}

func (p *peerSource) end(pin *peerPin) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_, _ = p.src.Call(ctx, p.node, MethodDone, request{pin: pin.pin}.encode()) // after an error the pin expires
}

// closeTimeout limits the call that ends a pin.
const closeTimeout = time.Second
