//go:build integration

package cli

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// TestConfirm moves a single node to other ports, and then tells it that its disk was put back.
func TestConfirm(t *testing.T) {
	dir := t.TempDir()
	want := func(code int, text, line string) {
		t.Helper()
		if got, out, errs := chronik(t, strings.Fields(line)...); got != code || !strings.Contains(out+errs, text) {
			t.Fatalf("%s: exit code %d, want %d and %q:\n%s%s", line, got, code, text, out, errs)
		}
	}
	run := func(use func(bootstrap, admin string)) {
		kafka, admin := testkit.Addr(t), testkit.Addr(t)
		args := []string{
			"start", "--data-dir", dir, "--kafka-addr", kafka, "--raft-addr", testkit.Addr(t), "--admin-addr", admin,
			"--set", "node.require_format=false", "--set", "registry.listen=", "--set", "log.level=error",
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan int)
		go func() { ended <- Run(ctx, args, nil, io.Discard, t.Output()) }()
		defer func() {
			stop()
			<-ended
		}()
		use(" --bootstrap "+kafka, " --admin "+admin)
	}
	local := " --data-dir " + dir

	want(1, "is not a data directory", "cluster confirm restored"+local)
	run(func(bootstrap, _ string) {
		want(0, "ready", "ready --wait 1m"+local)
		want(0, "nothing to confirm", "cluster confirm moved"+local)
		want(0, "orders", "topic create orders"+bootstrap)
		want(1, "without --data-dir", "cluster confirm restored"+local)
	})

	run(func(bootstrap, admin string) {
		want(1, "cluster confirm moved", "ready --wait 5s"+local)
		want(1, "cluster confirm moved", "health"+admin)
		want(2, "--admin is empty", "cluster confirm moved --admin=")
		want(2, "want host:port", "cluster confirm moved --admin https://127.0.0.1:1")
		want(0, "confirmed the move", "cluster confirm moved"+admin)
		want(0, "ready", "ready --wait 1m"+local)
		want(0, "paused for 1 topic", "cluster confirm restored"+bootstrap)
		want(0, "resumed retention for 1 topic", "cluster resume-retention"+bootstrap)
	})

	want(0, "the next start pauses retention", "cluster confirm restored"+local)
	run(func(bootstrap, _ string) {
		want(0, "confirmed the move", "cluster confirm moved"+local)
		want(0, "ready", "ready --wait 1m"+local)

		// A job stores the pause after the start, and the node lets nothing expire until then.
		for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
			_, out, _ := chronik(t, strings.Fields("health"+bootstrap)...)
			if strings.Contains(out, "put back from a snapshot") {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("retention is not paused:\n%s", out)
			}
		}
	})
}
