package inproc

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWatchdogNamesTheWaitThatFreezesTheClock(t *testing.T) {
	var mu sync.Mutex
	var diagnosis string
	defer watchClock(time.Millisecond, func(text string) {
		diagnosis = text
		mu.Unlock()
	})()

	mu.Lock()
	synctest.Test(t, func(*testing.T) {
		go time.Sleep(time.Second)
		mu.Lock()
		defer mu.Unlock()
		time.Sleep(time.Minute)
	})

	blockers, _, _ := strings.Cut(diagnosis, "All goroutines")
	if !strings.Contains(blockers, "holds a mutex") || strings.Count(blockers, "[sync.Mutex.Lock]") != 1 ||
		!strings.Contains(blockers, t.Name()) || strings.Contains(blockers, "time.Sleep") {
		t.Errorf("the diagnosis is:\n%s", diagnosis)
	}
}

func TestWatchdogSparesSlowTests(t *testing.T) {
	const waiter = "goroutine 7 [sync.Mutex.Lock, 2 minutes, synctest bubble 1]:\nlock()\n\n"
	for other, frozen := range map[string]bool{
		"sleep (durable), synctest bubble 1": true,
		"running, synctest bubble 2":         true,
		"running":                            true,
		"runnable, synctest bubble 1":        false,
		"syscall, synctest bubble 1":         false,
		"GC assist wait, synctest bubble 1":  false,
	} {
		if blockers := clockBlockers(waiter + "goroutine 8 [" + other + "]:\nwork()\n"); (len(blockers) > 0) != frozen {
			t.Errorf("beside a goroutine in the state %q, the clock is blocked by %q", other, blockers)
		}
	}
}

func TestCommitsThatCanFreezeAreRefused(t *testing.T) {
	manual := []kgo.Opt{kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit()}
	for name, c := range map[string]struct {
		opts []kgo.Opt
		use  func(*kgo.Client)
		want string
	}{
		"no commit":  {manual, func(*kgo.Client) {}, ""},
		"autocommit": {manual[:1], func(*kgo.Client) {}, "commits automatically"},
		"commit": {manual, func(member *kgo.Client) {
			member.CommitOffsets(context.Background(), nil, nil)
		}, "commits through franz-go"},
		"synchronous commit": {manual, func(member *kgo.Client) {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			_ = member.CommitRecords(ctx, &kgo.Record{Topic: "orders"}) // the context has ended
		}, "commits through franz-go"},
		"session": {manual, func(member *kgo.Client) {
			session, err := kgo.NewGroupTransactSession(append(member.Opts(), kgo.TransactionalID("t"))...)
			if err == nil {
				session.Close()
			}
		}, "GroupTransactSession"},
	} {
		t.Run(name, func(t *testing.T) {
			Run(t, nil, func(r *Env) {
				var failures strings.Builder
				guard := newMutexGuard(func(format string, args ...any) { fmt.Fprintf(&failures, format, args...) })
				member, err := kgo.NewClient(append(append(guard.options(), kgo.Dialer(r.dial)), c.opts...)...)
				if err != nil {
					r.T.Fatal(err)
				}
				c.use(member)
				member.Close()

				if got := failures.String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
					r.T.Errorf("the guard says %q, want %q", got, c.want)
				}
			})
		})
	}
}
