package devcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/config"
	"chronik/internal/cli/devnode"
	"chronik/internal/server/kafka"
)

// errorsByName has the errors of the protocol.
var errorsByName = sync.OnceValue(func() map[string]*kerr.Error {
	all := map[string]*kerr.Error{"NOT_LEADER_OR_FOLLOWER": kerr.NotLeaderForPartition} // franz-go has the older name
	for code := range int16(1000) {
		// Each unassigned code is UNKNOWN_SERVER_ERROR.
		if err := kerr.TypedErrorForCode(code); err != nil {
			all[err.Message] = err
		}
	}
	return all
})

// ErrorNames returns the values of the parameter error.
func ErrorNames() []string { return slices.Sorted(maps.Keys(errorsByName())) }

// RequestNames returns the values of the parameter request.
func RequestNames() []string { return kafka.InjectableAPIs() }

// checkFailure checks the parameters of fail-next.
func (r *request) checkFailure() error {
	api, name := r.given.Get("request"), r.given.Get("error")
	switch {
	case api == "" || name == "":
		return errors.New("fail-next needs a request and an error, such as Produce and NOT_ENOUGH_REPLICAS")
	case !slices.Contains(RequestNames(), api):
		return fmt.Errorf("request %q: want one of %s%s", api, strings.Join(RequestNames(), ", "),
			config.DidYouMean(api, RequestNames()))
	case errorsByName()[name] == nil:
		for _, known := range ErrorNames() {
			if fmt.Sprint(errorsByName()[known].Code) == name {
				return fmt.Errorf("error %s: want the name of this code, %s", name, known)
			}
		}
		return fmt.Errorf("error %q: want the name of a Kafka error code, such as NOT_ENOUGH_REPLICAS%s", name,
			config.DidYouMean(strings.ToUpper(name), ErrorNames()))
	}
	return nil
}

func (r *request) failNext(context.Context) error {
	return r.locked(func(c *Cluster, l *ledger) error {
		var refusal error
		takesFaults := slices.ContainsFunc(c.Nodes, func(n Node) bool {
			_, err := n.state()
			refusal = cmp.Or(refusal, err)
			return err == nil
		})
		if !takesFaults {
			return refusal
		}

		api, name := r.given.Get("request"), r.given.Get("error")
		wanted := UnusedError{Request: api, Error: name, Count: r.count}
		waiting, err := l.inject(devnode.FailuresOf(c.dir), wanted, r.tests)
		fields := Fields{"node": 0, "waiting": waiting}
		r.answer(fields, "the next %s request fails with %s", api, name)
		if r.count > 1 {
			r.answer(fields, "the next %d %s requests fail with %s", r.count, api, name)
		}
		if earlier := waiting - r.count; earlier > 0 {
			r.Text += fmt.Sprintf("; earlier errors come first: %d", earlier)
		}
		return err
	})
}
