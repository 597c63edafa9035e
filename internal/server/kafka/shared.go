package kafka

import (
	"context"
	"net"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/server/wire"
)

// adminTimeout is the timeout of admin requests that have none.
const adminTimeout = 30 * time.Second

// bounded returns a context that ends after a client's timeout, within a lower and an upper limit. Zero and negative
// timeouts mean "at once", which is impossible for replicated data.
func bounded(ctx context.Context, timeoutMillis int32) (context.Context, context.CancelFunc) {
	const floor, ceiling = 500 * time.Millisecond, 2 * time.Minute
	d := time.Duration(timeoutMillis) * time.Millisecond
	return context.WithTimeout(ctx, min(max(d, floor), ceiling))
}

// readCommitted is the isolation level of consumers that get only committed records.
const readCommitted = 1

// parallel runs the work, at most n pieces at the same time, and returns after the last one. A panic that can be
// contained continues on the caller's goroutine.
func parallel(work []func(), n int) {
	if len(work) == 1 {
		work[0]()
		return
	}
	err := task.Each(len(work), n, func(i int) (err error) {
		defer func() {
			if cause := recover(); cause != nil {
				err = containOrCrash(cause)
			}
		}()
		work[i]()
		return nil
	})
	if err != nil {
		panic(err)
	}
}

// clientHost returns a member's address in the format of Kafka's tools.
func clientHost(r *wire.Request) string {
	if r.Conn == nil {
		return "/"
	}
	addr := r.Conn.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	return "/" + addr
}
