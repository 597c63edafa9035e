//go:build integration

package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
)

// TestLogsAfterSilence checks that only an error for which the nodes may be to blame shows their logs.
func TestLogsAfterSilence(t *testing.T) {
	cl := testkit.Must(devcluster.New(devcluster.Options{Dir: t.TempDir(), Nodes: 2}))
	testkit.NoErr(t, os.WriteFile(cl.LogPath(1), []byte("one\n"), 0o600))
	testkit.NoErr(t, os.WriteFile(cl.LogPath(2), []byte("two\n"), 0o600))

	for err, shown := range map[error]bool{
		fmt.Errorf("apply: %w", context.DeadlineExceeded): true,
		fmt.Errorf("apply: %w", &connect.NoBrokerError{}): true,
		errors.New("a.yaml:1: unknown field"):             false,
	} {
		var got strings.Builder
		writeLogsAfterSilence(&got, cl, err)
		if (got.Len() > 0) != shown {
			t.Errorf("%v: %q", err, got.String())
		}
		if shown {
			testkit.Golden(t, "logs", got.String())
		}
	}
}
