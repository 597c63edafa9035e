package cluster

import (
	"context"
	"errors"
	"testing"

	"chronik/internal/base/testkit"
)

// Node 1 starts in each case. The directory of a member belongs to the cluster "new".
func TestRecoveryStep(t *testing.T) {
	survivor := recoveryStep{survivor: 1, cluster: "new"}
	for name, c := range map[string]struct {
		step  recoveryStep
		own   string
		peers [2]string
		due   bool
	}{
		"the others are empty":    {step: survivor, own: "member", due: true},
		"another node":            {step: recoveryStep{survivor: 2, cluster: "new"}, own: "member"},
		"a restart afterwards":    {step: recoveryStep{survivor: 1, cluster: "old"}, own: "member"},
		"an interrupted recovery": {step: survivor, own: "interrupted", peers: [2]string{"", "silent"}, due: true},
		"an old disk is back":     {step: survivor, own: "member", peers: [2]string{"", "new"}},
		"a node is silent":        {step: survivor, own: "member", peers: [2]string{"", "silent"}},
		"its volume is replaced":  {step: survivor},
		"no cluster is named":     {step: recoveryStep{survivor: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			node := emptyCase{node: 1, own: c.own, peers: c.peers}
			cfg := node.settings(t)
			cfg.Node.DataDir = node.directory(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			out := &interrupter{waits: c.peers[1] == "silent", cancel: cancel}

			due, err := c.step.isDue(ctx, out, cfg)
			said := out.String()
			if err != nil && !errors.Is(err, context.Canceled) {
				said = err.Error()
			}
			if due != c.due {
				t.Errorf("due is %v, and it says %q", due, said)
			}
			testkit.Golden(t, "", said, testkit.MaskPorts)
		})
	}
}
