package transport

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/task"
)

func TestRuleB6LateNodeKeepsASilentStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late task.Lateness
		late.Tick(time.Millisecond) // the next tick never comes
		for meter, want := range map[*task.Lateness]time.Duration{nil: quiet, &late: quiet + 10*time.Second} {
			conn, _ := net.Pipe()
			began := time.Now()
			_, err := readTimeoutConn{conn, meter}.Read(make([]byte, 1))
			if took := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || took != want {
				t.Errorf("%v after %v, want a timeout after %v", err, took, want)
			}
		}
	})
}
