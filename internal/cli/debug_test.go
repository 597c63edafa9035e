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

	"chronik/internal/base/finding"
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
	o.golden("debug for 1h", o.shows("debug log-level DEBUG --node 2 --for 1h"+at), testkit.MaskDurations)
	o.shows("debug log-level"+at, "1 info -", "2 debug")
	o.shows("debug log-level reset"+at, "2 info -")
	o.refuses("debug log-level debug --node 7" + at)
	o.misused("debug log-level loud" + at)
	o.misused("debug log-level debug --for 2d" + at)

	o.shows("cluster settings"+at, "cluster.name shop east -", "topic.retention 168h -")
	o.shows("cluster settings --json"+at, `"stored": true`)

	o.says("cluster speed-up --for 5m" + at)
	o.awaitProblem(at, finding.SpeedUp.Name, testkit.MaskPattern(`\d+ (min|s)\b`, "<duration>"),
		testkit.MaskPattern(`nodes? [\d, ]*\d`, "<nodes>"))
	o.shows("cluster speed-up --for 1m -o json"+at, `"seconds": 60`)
	o.says("cluster speed-up --cancel" + at)
	o.misused("cluster speed-up --for 2d" + at)
	o.misused("cluster speed-up --for 1m --cancel" + at)

	name := filepath.Join(t.TempDir(), "b.zip")
	o.saysOf("debug bundle --cpu-profile 0s "+name+at, `node-2/|b\.zip`,
		testkit.MaskPattern(`(node-2/\S+ )+`, "<files of node 2>: "), testkit.MaskPattern(`\b\d+ ([a-z])`, "<n> $1"))
	o.refuses("debug bundle " + name + at)
	files := testkit.Must(zip.OpenReader(name))
	defer func() { _ = files.Close() }()
	for file, want := range map[string]string{
		"node-2/log.txt": "to=debug", "node-2/replicas.json": `"node":2`, "node-1/settings.json": "shop east",
		"node-1/goroutines.txt": "raftgroup", "node-1/metrics.txt": "chronik_",
		"node-1/host.txt": c.Node(1).Config.Node.DataDir,
	} {
		if text, err := fs.ReadFile(files, file); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q: %v", file, want, err)
		}
	}

	c.Stop(2) // and with it the majority
	// The reason why node 2 fails depends on what node 1 has noticed.
	reason := testkit.MaskPattern(`(node 2): .*`, "$1: <reason>")
	o.golden("debug log-level warn", o.check("debug log-level warn"+at, 1, nil), reason, testkit.MaskDurations)
	o.golden("cluster speed-up", o.check("cluster speed-up"+at, 1, nil), reason)
}
