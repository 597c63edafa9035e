//go:build integration

package cli

import (
	"archive/zip"
	"context"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/nodelog"
	"chronik/internal/base/testkit"
	"chronik/internal/server/broker"
	"chronik/test/lib/harness/inproc"
)

// TestDebug changes log levels and the speed of recovery, and packs a bundle. Only node 1 reaches node 2, whose admin
// address is wrong.
func TestDebug(t *testing.T) {
	t.Parallel()
	c := inproc.Real(t, func(n inproc.Node) (inproc.Process, error) {
		logs := nodelog.New(slog.LevelInfo)
		log := slog.New(logs.Wrap(n.Log.Handler()))
		return broker.Start(context.Background(), broker.Options{Config: n.Config, FS: n.FS, Log: log, Logs: logs})
	}).NewCluster("debug", 2, map[string]string{"cluster.name": "shop east"})
	c.Node(2).Config.Admin.Advertised = c.AdminAddr(1)
	c.Start(1, 2)
	c.AwaitReady()
	o := &operator{t: t}
	at := " --admin " + c.AdminAddr(1)
	o.awaitText("debug log-level"+at, "2 info -")
	o.awaitText("status"+at, "(shop east)")
	o.shows("debug log-level DEBUG --node 2 --for 1h"+at, "2 debug to info in")
	o.shows("debug log-level"+at, "1 info -", "2 debug")
	o.shows("debug log-level reset"+at, "2 info -")
	o.refuses("debug log-level debug --node 7"+at, "has no node 7")
	o.check("debug log-level loud"+at, 2, []string{"is none of debug"})
	o.check("debug log-level debug --for 2d"+at, 2, []string{"1s to 24h"})

	o.shows("cluster speed-up --for 5m"+at, "1 does not throttle for 5m", "2 does not")
	o.awaitText("status"+at, "is not throttled for producers for another")
	o.shows("cluster speed-up --for 1m -o json"+at, `"seconds": 60`)
	o.shows("cluster speed-up --cancel"+at, "2 throttles for producers")
	o.check("cluster speed-up --for 2d"+at, 2, []string{"1s to 24h"})
	o.check("cluster speed-up --for 1m --cancel"+at, 2, []string{"not both"})

	name := filepath.Join(t.TempDir(), "b.zip")
	o.shows("debug bundle --cpu-profile 0s "+name+at, "the bundle lacks node-2/", "wrote")
	o.refuses("debug bundle "+name+at, "name another file")
	files := testkit.Must(zip.OpenReader(name))
	defer func() { _ = files.Close() }()
	for file, want := range map[string]string{
		"node-2/log.txt": "to=debug", "node-2/replicas.json": `"node":2`, "node-1/settings.json": "shop east",
		"node-1/goroutines.txt": "raftgroup", "node-1/metrics.txt": "chronik_", "node-1/host.txt": "the disk of",
	} {
		if text, err := fs.ReadFile(files, file); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q: %v", file, want, err)
		}
	}

	c.Stop(2) // and with it the majority
	o.refuses("debug log-level warn"+at, "1 warn to info in", "node 2")
	o.refuses("cluster speed-up"+at, "1 does not throttle for 1h", "node 2", "the other nodes have changed")
}
