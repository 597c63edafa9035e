//go:build integration

package cli

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestFreePorts starts a node twice with port 0 in all its addresses. Clients find it at those that it prints.
func TestFreePorts(t *testing.T) {
	dir := t.TempDir()
	golden(t, "ready without a node", 1, "ready", "--data-dir", dir)
	for _, change := range []string{"create", "delete --yes"} {
		ctx, stop := context.WithCancel(t.Context())
		printed, out := io.Pipe()
		ended := make(chan int)
		go func() {
			code := Run(ctx, []string{
				"start", "--data-dir", dir, "--kafka-addr", "127.0.0.1:0", "--raft-addr", "127.0.0.1:0",
				"--admin-addr", "127.0.0.1:0", "--set", "registry.listen=127.0.0.1:0", "--set", "log.level=error",
				"--set", "kafka.listeners=other=plaintext://127.0.0.1:0?advertised=localhost",
			}, nil, out, t.Output())
			_ = out.Close()
			ended <- code
		}()
		var at struct {
			Kafka, Admin, Registry string
			Listeners              map[string]string
		}
		testkit.NoErr(t, json.NewDecoder(printed).Decode(&at))
		for _, step := range [][2]string{
			{"cluster init --local " + dir, "cluster "},
			{"ready --wait 1m --data-dir " + dir, "ready"},
			{"topic " + change + " orders --bootstrap " + at.Kafka, "orders"},
			{"status --bootstrap " + at.Listeners["other"], at.Kafka},
			{"status --admin " + at.Admin, at.Kafka},
			{"schema list --json --registry http://" + at.Registry, "["},
		} {
			if code, got, errs := chronik(t, strings.Fields(step[0])...); code != 0 || !strings.Contains(got, step[1]) {
				t.Errorf("%s: exit code %d, %s%s", step[0], code, got, errs)
			}
		}
		stop()
		if code := <-ended; code != 0 {
			t.Fatalf("the node ends with exit code %d", code)
		}
		if taken, err := net.Listen("tcp", at.Kafka); err == nil { // the next start cannot get this port
			t.Cleanup(func() { _ = taken.Close() })
		}
	}
}

func TestRequireRack(t *testing.T) {
	golden(t, "start", 1, "start", "--require-rack", "--data-dir", t.TempDir(), "--kafka-addr", "127.0.0.1:0")
}
