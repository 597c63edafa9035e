package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestEmptyDir: only a container for tests founds by default, and a printed configuration keeps its meaning.
func TestEmptyDir(t *testing.T) {
	const container = "CHRONIK_NODE_CONTAINER=true CHRONIK_KAFKA_LISTEN=0.0.0.0:9092 "
	for env, want := range map[string]EmptyDir{
		"":                                  AwaitInit,
		"CHRONIK_NODE_REQUIRE_FORMAT=true":  RequireFormat,
		"CHRONIK_NODE_REQUIRE_FORMAT=false": FoundCluster,
		container:                           FoundCluster,
		container + "CHRONIK_NODE_REQUIRE_FORMAT=":           AwaitInit,
		container + "CHRONIK_NODE_REQUIRE_FORMAT=true":       RequireFormat,
		container + "CHRONIK_KAFKA_ADVERTISED=127.0.0.1":     AwaitInit,
		container + "CHRONIK_CLUSTER_PEERS=1@127.0.0.1:9192": AwaitInit,
	} {
		cfg := testkit.Must(Load(LoadOptions{Env: strings.Fields(env)}))
		var printed strings.Builder
		testkit.NoErr(t, cfg.Print(&printed))
		file := filepath.Join(t.TempDir(), "chronik.toml")
		testkit.NoErr(t, os.WriteFile(file, []byte(printed.String()), 0o600))

		if again := testkit.Must(Load(LoadOptions{File: file})); cfg.Node.EmptyDir != want || again.Node.EmptyDir != want {
			t.Errorf("%q: %d, and %d after a print; want %d", env, cfg.Node.EmptyDir, again.Node.EmptyDir, want)
		}
	}
}
