package operate

import (
	"context"
	"encoding/json"
	"net"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestWhenAListIsComplete(t *testing.T) {
	type answer func(*listing) error
	lists := func(code int16, total int, shards ...int) answer {
		var tags kmsg.Tags
		tags.Set(api.DetailTag, testkit.Must(json.Marshal(api.ListedShards{Listed: shards, Total: total})))
		return func(l *listing) error { return l.addAnswer(code, &tags) }
	}
	older := func(l *listing) error { return l.addAnswer(0, &kmsg.Tags{}) }
	refused := func(*listing) error { return &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED} }
	silent := func(*listing) error { return context.DeadlineExceeded }
	loading := kerr.CoordinatorLoadInProgress.Code

	for _, c := range []struct {
		name            string
		answers         []answer
		missing, failed bool
	}{
		{name: "all shards", answers: []answer{lists(0, 2, 0), lists(0, 2, 1)}},
		{name: "a silent node without shards", answers: []answer{lists(0, 2, 0, 1), silent}},
		{name: "a node that is cut off", answers: []answer{lists(0, 2, 0, 1), lists(loading, 2)}},
		{name: "no shards yet", answers: []answer{lists(0, 0), refused}},
		{name: "no shards yet, and a silent node", answers: []answer{lists(0, 0), silent}},
		{name: "no shards in old metadata", answers: []answer{lists(loading, 0), silent}, missing: true},
		{name: "a shard moves between the answers", answers: []answer{lists(0, 2, 0), lists(0, 2)}, missing: true},
		{name: "a leader refuses the client", answers: []answer{lists(0, 2, 0), refused}, missing: true},
		{name: "no majority", answers: []answer{lists(loading, 2), refused}, missing: true},
		{name: "a node does not know the shards yet", answers: []answer{lists(0, 0), lists(0, 2, 0)}, missing: true},
		{name: "an older node", answers: []answer{lists(0, 2, 0), older, refused}},
		{name: "an older node in an outage", answers: []answer{lists(loading, 2, 0), older}, missing: true},
		{name: "no answer", answers: []answer{refused, silent}, failed: true},
	} {
		l := &listing{nodes: len(c.answers), last: map[int32]error{}, listed: map[int]bool{}}
		for i, answer := range c.answers {
			l.last[int32(i+1)] = answer(l)
		}
		if missing, failed := l.result(offsetsTopic); (missing != nil) != c.missing || (failed != nil) != c.failed {
			t.Errorf("%s: missing %v, failed %v", c.name, missing, failed)
		}
	}
}
