package nodelog

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// output takes each line after a call of before, unless that fails.
type output struct {
	before func() error
	mu     sync.Mutex
	text   strings.Builder
}

func (o *output) Write(b []byte) (int, error) {
	if err := o.before(); err != nil {
		return 0, err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) want(t *testing.T, n int, part string) {
	t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if got := strings.Count(o.text.String(), part); got != n {
		t.Errorf("the log has %q %d times, want %d", part, got, n)
	}
}

func open(before func() error) (o *output, q *Queue, log, audit *slog.Logger) {
	o = &output{before: before}
	q = NewQueue(o, func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) })
	common, audited := q.Handlers()
	return o, q, slog.New(common), slog.New(audited)
}

func takes(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

func TestAFastOutputHasEachLineWhenItsCallReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _, log, _ := open(takes(time.Millisecond))
		for i := range 200 {
			log.Info("step")
			o.want(t, i+1, "msg=step")
			time.Sleep(100 * time.Millisecond)
		}
	})
}

func TestASlowOutputGetsAllLinesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, q, log, audit := open(takes(20 * time.Millisecond))
		began := time.Now()
		for i := range 50 {
			log.Info("step", "n", 2*i)
			audit.Info("step", "n", 2*i+1)
		}
		if took := time.Since(began); took > patience {
			t.Errorf("the callers waited for %v", took)
		}
		if !q.Flush() {
			t.Error("Flush gave up")
		}
		o.want(t, 100, "\n")
		for i, line := range strings.SplitAfterN(o.text.String(), "\n", 100) {
			if !strings.HasSuffix(line, fmt.Sprintf(" n=%d\n", i)) {
				t.Fatalf("line %d is %q", i, line)
			}
		}
	})
}

func TestAHangingOutputBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		thawed := make(chan error)
		o, q, log, audit := open(func() error { return <-thawed })
		began, long := time.Now(), strings.Repeat("x", laneBytes/4)
		for range 7 {
			log.Info("flood", "text", long)
			time.Sleep(time.Second)
		}
		audit.Info("changed")
		if waited := time.Since(began) - 7*time.Second; waited > patience {
			t.Errorf("the callers waited for %v", waited)
		}
		if q.Flush() || q.Dropped() != 3 {
			t.Errorf("Flush did not give up, or %d lines were dropped instead of 3", q.Dropped())
		}
		close(thawed)
		q.Flush()
		log.Info("afterwards")
		o.want(t, 4, "msg=flood")
		o.want(t, 1, "msg=changed")
		o.want(t, 1, " lines=3\n")
		o.want(t, 1, "msg=afterwards")
	})
}

func TestFailedWritesAreToldLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := io.ErrShortWrite
		o, q, log, audit := open(func() error { return err })
		log.Info("lost")
		audit.Info("lost")
		err = nil
		log.Info("afterwards")
		q.Flush()
		o.want(t, 1, " lines=2 audit=true audit_lines=1\n")
	})
}
