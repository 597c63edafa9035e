package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// This file sends requests to the Server of another node. A transfer has no time limit, but it must make progress.

const (
	// A call asks for as many bytes as arrive in reasonable time, so that a slow link shows progress. It
	// starts with firstAsk, doubles while calls take less than fastCall, and shrinks to leastAsk when they
	// take more than slowCall.
	firstAsk = 16 << 10
	leastAsk = 4 << 10
	fastCall = 250 * time.Millisecond
	slowCall = 2 * time.Second
	// leastPause separates two requests that the source answers with "wait".
	leastPause = 100 * time.Millisecond
	// renewEvery is how often a receiver renews its pin.
	renewEvery = 30 * time.Second
	// reconnects is how often a request is repeated after its connection has failed.
	reconnects = 3
)

// Source carries requests to other nodes. Call must return soon after ctx ends.
type Source interface {
	Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error)
}

// intoSource is an optional interface of a Source. The answer is part of buf if cap(buf) exceeds its length.
type intoSource interface {
	CallInto(ctx context.Context, node ident.NodeID, method string, req, buf []byte) ([]byte, error)
}

// remote is the Server of another node, during one job. Several goroutines use it.
type remote struct {
	src  Source
	node ident.NodeID
	// pin is that of the requests, or the group for the methods without a pin.
	pin     uint64
	timeout time.Duration

	ask atomic.Int64
	// seen is the counter of its last wait reply, and progressAt the last sign of progress in Unix nanoseconds.
	seen       atomic.Uint64
	progressAt atomic.Int64
}

func (r *Receiver) remote(src Source, node ident.NodeID, pin uint64) *remote {
	n := &remote{src: src, node: node, pin: pin, timeout: r.opt.ProgressTimeout}
	n.ask.Store(firstAsk)
	return n
}

// AppliedAt reads the bytes that the replicas of a group on another node have applied.
func (r *Receiver) AppliedAt(src Source, node ident.NodeID, group ident.RaftGroupID) fetch.ReadFunc {
	return r.remote(src, node, uint64(group)).reader(MethodApplied)
}

// reader reads with one of the methods that answer with a range.
func (n *remote) reader(method string) fetch.ReadFunc {
	return func(ctx context.Context, r fetch.Range, buf []byte) ([]byte, error) {
		b, err := n.repeat(ctx, func() ([]byte, error) { return n.callForRange(ctx, method, r, buf) })
		switch {
		case errors.Is(err, ErrPinGone) && method != MethodChunk:
			return nil, nil // without a pin, it is the bytes that are gone
		case err == nil && (len(b) == 0 || len(b) > r.Len):
			return nil, malformed(method, n.node, "%d bytes for %d of file %s", len(b), r.Len, r.File)
		}
		return b, err
	}
}

// callForRange adapts the length of the request to the speed of the link.
func (n *remote) callForRange(ctx context.Context, method string, r fetch.Range, buf []byte) ([]byte, error) {
	ask, start := n.ask.Load(), time.Now()
	req := request{pin: n.pin, offset: r.Off, length: min(r.Len, int(ask)), name: r.File}
	b, err := n.call(ctx, method, req.encode(), buf)
	switch took := time.Since(start); {
	case errors.Is(err, context.DeadlineExceeded):
		n.ask.CompareAndSwap(ask, max(ask/4, leastAsk))
	case err != nil:
	case took < fastCall:
		n.ask.CompareAndSwap(ask, min(ask*2, ChunkBytes))
	case took > slowCall:
		n.ask.CompareAndSwap(ask, max(ask/2, leastAsk))
	}
	return b, err
}

// request returns the body of the ok reply to a request about the pin.
func (n *remote) request(ctx context.Context, method string, req request) ([]byte, error) {
	req.pin = n.pin
	return n.repeat(ctx, func() ([]byte, error) { return n.call(ctx, method, req.encode(), nil) })
}

// keep renews the pin until ctx ends. It calls gone if the node no longer has it.
func (n *remote) keep(ctx context.Context, gone func()) {
	for task.Sleep(ctx, renewEvery) {
		if _, err := n.call(ctx, MethodRenew, request{pin: n.pin}.encode(), nil); errors.Is(err, ErrPinGone) {
			gone()
		}
	}
}

// repeat calls until the node answers. It goes on after "wait" and after a timeout, as long as any call makes progress.
func (n *remote) repeat(ctx context.Context, call func() ([]byte, error)) ([]byte, error) {
	for began, failures := time.Now(), 0; ; {
		start := time.Now()
		b, err := call()
		pause := leastPause - time.Since(start)
		switch wait, waits := errors.AsType[*waitError](err); {
		case err == nil:
			n.progressAt.Store(time.Now().UnixNano())
			return b, nil
		case waits:
			if n.seen.Swap(wait.progress) != wait.progress {
				n.progressAt.Store(time.Now().UnixNano())
			}
		case errors.Is(err, context.DeadlineExceeded):
		case errors.Is(err, fetch.ErrRefused) || failures == reconnects:
			return nil, err
		default:
			failures++
			pause = task.BackoffAfter(failures, 2*leastPause, 16*leastPause)
		}

		if ctx.Err() == nil && min(time.Since(began), time.Since(time.Unix(0, n.progressAt.Load()))) >= n.timeout {
			return nil, fmt.Errorf("node %d: %w for %s", n.node, ErrStalled, n.timeout)
		}
		if !task.Sleep(ctx, pause) {
			return nil, context.Cause(ctx)
		}
	}
}

// call sends one request, and returns the body of an ok reply. That may be part of buf.
func (n *remote) call(ctx context.Context, method string, req, buf []byte) (b []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, n.timeout)
	defer cancel()
	if into, ok := n.src.(intoSource); ok {
		b, err = into.CallInto(ctx, n.node, method, req, buf)
	} else {
		b, err = n.src.Call(ctx, n.node, method, req)
	}
	if err != nil { // the network may return another error for a timeout
		return nil, fmt.Errorf("%s at node %d: %w", method, n.node, errors.Join(ctx.Err(), err))
	}
	return replyBody(b, method, n.node)
}

// replyBody returns the body of an ok reply. For any other status but "wait", the error is a fetch.ErrRefused.
func replyBody(b []byte, method string, node ident.NodeID) ([]byte, error) {
	if len(b) == 0 {
		return nil, malformed(method, node, "empty reply")
	}
	switch st, body := status(b[0]), b[1:]; {
	case st == statusOK:
		return body, nil
	case st == statusWait && len(body) == 8:
		return nil, &waitError{binary.BigEndian.Uint64(body)}
	case st == statusGone:
		return nil, fmt.Errorf("%s at node %d: %w: %.*s", method, node, ErrPinGone, errorTextBytes, body)
	case st == statusError:
		return nil, fmt.Errorf("%s at node %d: %w: %.*s", method, node, fetch.ErrRefused, errorTextBytes, body)
	}
	return nil, malformed(method, node, "reply of %d bytes with status %d", len(b), b[0])
}

func malformed(method string, node ident.NodeID, format string, args ...any) error {
	detail := fmt.Sprintf(format, args...)
	return refusal{fmt.Errorf("%s at node %d: %w: %s", method, node, checkpoint.ErrCorrupt, detail)}
}

// refusal is a fetch.ErrRefused with the text of its cause.
type refusal struct{ error }

func (r refusal) Unwrap() []error { return []error{r.error, fetch.ErrRefused} }

// waitError reports that a source asks for another request later.
type waitError struct{ progress uint64 }

// Error implements error.
func (*waitError) Error() string { return "source is busy" }
