package chroniktest

import (
	"net/url"
	"strings"
	"sync"
	"testing"
)

// owners are the tests that have caused faults. Chronik knows which fault is whose, but not which tests still run.
type owners struct {
	mu    sync.Mutex
	ended map[string]bool // by the name of the test
}

// add notes that t causes a fault, and returns the parameter that says so.
func (o *owners) add(t testing.TB) parameters {
	name := t.Name()
	if name == "" { // a stand-in, as in TestMain, never ends
		return nil
	}

	set := func(ended bool) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.ended[name] = ended
	}
	set(false)
	t.Cleanup(func() { set(true) })
	return parameters{"test": url.QueryEscape(name)}
}

// of returns the parameter that selects the faults of t, of its parents and of its subtests. On request, it also
// selects those that ended tests have left behind.
func (o *owners) of(t testing.TB, withEnded bool) parameters {
	own := t.Name()
	if own == "" {
		return nil
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	names := []string{url.QueryEscape(own)}
	for name, ended := range o.ended {
		if (ended && withEnded) || strings.HasPrefix(name, own+"/") || strings.HasPrefix(own, name+"/") {
			names = append(names, url.QueryEscape(name))
		}
	}
	return parameters{"test": strings.Join(names, ",")}
}
