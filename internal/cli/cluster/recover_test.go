package cluster

import (
	"context"
	"errors"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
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

// A step for a staging cluster that recovers nothing lets only its own nodes start, and empty ones that can join it.
func TestSkippedStagingStep(t *testing.T) {
	for _, c := range []struct {
		survivor int32
		cluster  string
		starts   bool
	}{
		{1, ident.StagingID("12345678new"), true},
		{2, "", true},
		{1, "", false},
		{1, "original", false},
		{2, "original", false},
	} {
		cfg := config.Default()
		cfg.Node.ID, cfg.Node.DataDir = 1, t.TempDir()
		if c.cluster != "" {
			data := testkit.Must(identity.OpenDataDir(vfs.Default, cfg.Node.DataDir, "", 1))
			testkit.NoErr(t, errors.Join(data.Join(c.cluster), data.Close()))
		}

		step := recoveryStep{survivor: c.survivor, cluster: "original", staging: true}
		if err := step.checkSkipped(cfg); (err == nil) != c.starts {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
