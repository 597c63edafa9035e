package inproc

import (
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	// watchInterval is the real time between two samples of the stacks.
	watchInterval = 5 * time.Second
	// frozenSamples is how many consecutive samples must show the same waits. A goroutine outside the bubble may hold
	// a mutex for a moment.
	frozenSamples = 4
)

// watchClock calls frozen with a diagnosis if the clock of a bubble cannot advance any more. The timeouts of such a
// test never fire. Call it outside the bubble. A slow test is never frozen, because one of its goroutines can run.
func watchClock(interval time.Duration, frozen func(diagnosis string)) (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		var previous []string
		for same := 0; ; {
			select {
			case <-stopping:
				return
			case <-time.After(interval):
			}

			stacks := allStacks()
			blockers := clockBlockers(stacks)
			if len(blockers) == 0 || !slices.Equal(blockers, previous) {
				same = 0
			}
			previous = blockers
			if same++; same == frozenSamples {
				frozen(diagnose(blockers, stacks))
				return
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}

func allStacks() string {
	for size := 1 << 20; ; size *= 4 {
		buf := make([]byte, size)
		if n := runtime.Stack(buf, true); n < size {
			return string(buf[:n])
		}
	}
}

var (
	// bubbleHeader matches "goroutine 7 [sync.Mutex.Lock, 2 minutes, synctest bubble 1]:".
	bubbleHeader = regexp.MustCompile(`^(goroutine \d+) \[([^,\]]+)[^\]]*synctest bubble (\d+)`)
	// blockingState matches the waits that only another goroutine can end.
	blockingState = regexp.MustCompile(`^(sync\.|chan |select)`)
)

// clockBlockers returns the stacks of the goroutines whose waits stop the clock, in bubbles in which nothing can run.
func clockBlockers(stacks string) []string {
	waiting, active := map[string][]string{}, map[string]bool{}
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		header := bubbleHeader.FindStringSubmatch(stack)
		if header == nil {
			continue
		}
		goroutine, state, bubble := header[1], header[2], header[3]
		_, frames, _ := strings.Cut(stack, "\n")
		switch {
		case strings.Contains(state, "(durable)"):
		case blockingState.MatchString(state):
			waiting[bubble] = append(waiting[bubble], fmt.Sprintf("%s [%s]:\n%s", goroutine, state, frames))
		default:
			active[bubble] = true
		}
	}

	var blockers []string
	for bubble, stacks := range waiting {
		if !active[bubble] {
			blockers = append(blockers, stacks...)
		}
	}
	slices.Sort(blockers)
	return blockers
}

func diagnose(blockers []string, stacks string) string {
	waits := strings.Join(blockers, "\n\n")
	cause := "A goroutine probably holds a mutex while it waits for a timer or the network, or uses a channel from " +
		"outside the bubble."
	if strings.Contains(waits, "franz-go/pkg/kgo.") {
		cause = "franz-go probably holds a mutex during a request. The build tag synctests confirms that. Make the " +
			"client with Env.Client, and see mutexGuard in test/lib/harness/inproc."
	}
	return fmt.Sprintf("virtual time is frozen. %s\n\nThese goroutines stop the clock:\n\n%s\n\nAll goroutines:\n\n%s",
		cause, waits, stacks)
}
