//go:build integration

package node

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// The node starts if the command succeeds.
func TestStayStopped(t *testing.T) {
	for _, c := range []struct {
		own           string
		nodes         []string
		waits, starts bool
	}{
		{own: "1", nodes: []string{"2", "3"}, starts: true},
		{own: "3", nodes: []string{"2", "3"}, waits: true},
		{own: "03", nodes: []string{"3"}, waits: true},
		{own: "", nodes: []string{"2"}},
		{own: "2", nodes: []string{"chronik-2"}},
	} {
		t.Setenv("CHRONIK_NODE_ID", c.own)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			cmd := StayStopped()
			cmd.SetArgs(c.nodes)
			cmd.SetOut(io.Discard)
			cmd.SetErr(io.Discard)

			err := cmd.ExecuteContext(ctx)
			if waited := ctx.Err() != nil; waited != c.waits || (err == nil) != c.starts {
				t.Errorf("%+v: waited %v, and returned %v", c, waited, err)
			}
		})
	}
}
