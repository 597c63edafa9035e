//go:build !portable

package transport

import (
	"context"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
)

// segmentOf returns the size of the segments that the kernel sends on a connection.
func segmentOf(conn net.Conn) (bytes int) {
	_ = testkit.Must(conn.(*net.TCPConn).SyscallConn()).Control(func(fd uintptr) {
		bytes = testkit.Must(unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG))
	})
	return bytes
}

func TestOnlyTheControlStreamHasSmallPackets(t *testing.T) {
	t.Parallel()
	a, b := newHost(1), newHost(2)
	segments := make(chan int, 100)
	a.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := DialTCP(ctx, addr)
		if err == nil {
			segments <- segmentOf(conn)
		}
		return conn, err
	}
	pairOf(t, a, b)

	// The control stream is the first. The others follow when it is open.
	for _, wantsSmall := range []bool{true, false} {
		select {
		case bytes := <-segments:
			if (bytes <= controlSegmentBytes) != wantsSmall {
				t.Fatalf("segments of %d bytes, want small ones: %v", bytes, wantsSmall)
			}
		case <-time.After(waitTimeout):
			t.Fatal("a stream is missing")
		}
	}
}
