package snapshot

import (
	"fmt"
	"syscall"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// uploads are the answers of three nodes, of which node i+1 leads orders-i, and has uploaded it.
type uploads struct {
	req     adminapi.TakeCheckpoints
	answers []adminapi.NewCheckpoints
	errs    []error
}

func (u *uploads) failEach(text func(node int) string) {
	for i, a := range u.answers {
		a.Checkpoints[i].Uploaded, a.Checkpoints[i].Error = 0, text(i+1)
	}
}

func (u *uploads) stop(node int) {
	u.answers[node-1], u.errs[node-1] = adminapi.NewCheckpoints{}, syscall.ECONNREFUSED
}

// TestFailedUploads: the error has each cause once, and says what a node that is down has left out.
func TestFailedUploads(t *testing.T) {
	const url = "file:///mnt/bakups"
	for name, change := range map[string]func(*uploads){
		"the store refuses": func(u *uploads) {
			u.failEach(func(node int) string { return fmt.Sprintf("object store %s: write nodes/%d: no", url, node) })
			for _, a := range u.answers {
				a.ObjectStore.Problem, a.ObjectStore.Advice = "it refuses access", "allow it"
			}
			u.answers[0].Checkpoints[1].Error = "the disk is full"
		},
		"one cause":        func(u *uploads) { u.failEach(func(int) string { return "it is slow" }) },
		"a leader is down": func(u *uploads) { u.stop(2) },
		"a follower is down": func(u *uploads) {
			u.stop(2)
			u.answers[0].Checkpoints[1].Leader, u.answers[0].Checkpoints[1].Uploaded = true, 5
		},
		"the only replica is down": func(u *uploads) {
			u.stop(3)
			u.req.Topic = "orders"
			for i := range 2 {
				u.answers[i].Checkpoints = u.answers[i].Checkpoints[:2]
			}
		},
		"no upload is wanted": func(u *uploads) { u.stop(2); u.req.Upload = false },
	} {
		cl := &api.Cluster{Topics: []api.Topic{{Topic: "orders"}}}
		u := &uploads{req: adminapi.TakeCheckpoints{Upload: true}, errs: make([]error, 3)}
		for i := range int32(3) {
			cl.Nodes = append(cl.Nodes, api.Node{ID: i + 1})
			cl.Topics[0].Partitions = append(cl.Topics[0].Partitions,
				api.Partition{RaftGroup: fmt.Sprint("orders-", i), Partition: i})
			var a adminapi.NewCheckpoints
			a.ObjectStore = &api.ObjectStore{URL: url}
			for p := range 3 {
				a.Checkpoints = append(a.Checkpoints, api.Checkpoint{RaftGroup: fmt.Sprint("orders-", p), Index: 5})
			}
			a.Checkpoints[i].Leader, a.Checkpoints[i].Uploaded = true, 5
			u.answers = append(u.answers, a)
		}

		change(u)
		_, err := outcome(cl, u.req, u.answers, u.errs)
		testkit.Golden(t, name, fmt.Sprintf("%v\nhint: %s", err, hint.Of(err)))
	}
}
