package transport

import (
	"context"
	"net"
	"syscall"

	"chronik/internal/base/vfs"
)

// controlSegmentBytes bounds the TCP segments of a control stream, so that its packets fit the smallest MTU of IPv6.
// On a path that drops large packets, one burst would otherwise block the heartbeats and reports behind it. The nodes
// need those to find out which of them has the fault.
const controlSegmentBytes = 1200

type segmentKey struct{}

// MaxSegment returns the largest TCP segment that a dial with this context asks for, or 0 for the usual one.
func MaxSegment(ctx context.Context) int {
	n, _ := ctx.Value(segmentKey{}).(int)
	return n
}

// DialTCP is the usual Options.Dial. It obeys MaxSegment where the system allows that.
func DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	if n := MaxSegment(ctx); n > 0 {
		d.Control = func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { vfs.LimitSegments(fd, n) })
		}
	}
	return d.DialContext(ctx, "tcp", addr)
}
