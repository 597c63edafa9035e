package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

const gib = 1 << 30

var largeMachine = Machine{Memory: 256 * gib, Cores: 64, DataDisk: 4000 * gib, LogDisk: 4000 * gib}

func sizesOf(c *Config) string {
	return fmt.Sprint(c.Raftlog.MaxBytes, c.Raftlog.FileBytes, c.Snapshot.HoldBytes, c.Snapshot.MaxConcurrent)
}

func TestSizesGrowWithTheMachine(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*Machine)
		set    map[string]string
		want   string
	}{
		{name: "large", want: "8GiB 64MiB 1GiB 8"},
		{name: "unknown", change: func(m *Machine) { *m = Machine{} }, want: "512MiB 64MiB 64MiB 2"},
		{name: "tiny", change: func(m *Machine) { *m = Machine{gib / 4, 1, gib, gib} }, want: "512MiB 64MiB 64MiB 2"},
		{name: "few cores", change: func(m *Machine) { m.Cores = 6 }, want: "3GiB 64MiB 384MiB 3"},
		{name: "little memory", change: func(m *Machine) { m.Memory = 4*gib + 1<<20 }, want: "1GiB 64MiB 128MiB 4"},
		{name: "small data disk", change: func(m *Machine) { m.DataDisk = 100 * gib }, want: "3GiB 64MiB 384MiB 8"},
		{name: "small log disk", change: func(m *Machine) { m.LogDisk = 8 * gib }, want: "2GiB 64MiB 256MiB 8"},
		{name: "node.memory", set: map[string]string{"node.memory": "2GiB"}, want: "512MiB 64MiB 64MiB 2"},
		{name: "a small log", set: map[string]string{"raftlog.max_bytes": "128MiB"}, want: "128MiB 64MiB 64MiB 8"},
		{
			name: "a log above its disk", change: func(m *Machine) { m.LogDisk = 8 * gib },
			set: map[string]string{"raftlog.max_bytes": "1TiB"}, want: "1TiB 64MiB 256MiB 8",
		},
		{
			name: "set to the defaults", want: "512MiB 64MiB 64MiB 2",
			set: map[string]string{
				"raftlog.max_bytes": "512MiB", "snapshot.hold_bytes": "64MiB", "snapshot.max_concurrent": "2",
			},
		},
	} {
		c, m := testkit.Must(Load(LoadOptions{Flags: tc.set})), largeMachine
		if tc.change != nil {
			tc.change(&m)
		}
		c.FitMachine(m)
		if got := sizesOf(c); got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

func TestDerivedSizesArePrintedWithTheirOrigin(t *testing.T) {
	c := Default()
	c.FitMachine(largeMachine)
	if origin := c.origin("raftlog.max_bytes"); origin == "default" {
		t.Errorf("the origin is %q", origin)
	}

	var text strings.Builder
	testkit.NoErr(t, c.Print(&text))
	file := filepath.Join(t.TempDir(), "chronik.toml")
	testkit.NoErr(t, os.WriteFile(file, []byte(text.String()), 0o600))
	if got := sizesOf(testkit.Must(Load(LoadOptions{File: file}))); got != sizesOf(c) {
		t.Errorf("the printed sizes are %s, want %s", got, sizesOf(c))
	}
}
