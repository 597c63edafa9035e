//go:build long

package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// terminal runs scripts in one directory, against one cluster.
type terminal struct {
	t   *testing.T
	dir string
	env []string
}

func newTerminal(t *testing.T, c *harness.Cluster, env ...string) *terminal {
	t.Helper()
	dir := t.TempDir()
	testkit.NoErr(t, os.Symlink(c.Exe, filepath.Join(dir, "chronik")))
	return &terminal{t, dir, append(env, "PATH="+dir+":"+os.Getenv("PATH"), "CHRONIK_BOOTSTRAP="+c.Node(1).Kafka)}
}

// run runs a script until a command fails. It checks the exit code, and that the output has all wanted texts.
func (term *terminal) run(script string, code int, want ...string) {
	term.t.Helper()
	cmd := exec.CommandContext(term.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = term.dir, append(os.Environ(), term.env...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		term.t.Fatalf("%s\n%v, want exit code %d\n%s", script, err, code, out)
	}
	for _, text := range want {
		if !strings.Contains(string(out), text) {
			term.t.Errorf("%s\nwant %q in\n%s", script, text, out)
		}
	}
}

// TestSchemas runs the commands of docs/schemas.md. Then it moves the schemas to a cluster with logins and ACLs.
func TestSchemas(t *testing.T) {
	t.Parallel()
	first := harness.Start(t, harness.Options{Nodes: 1})
	old := "http://" + first.Node(1).Registry
	term := newTerminal(t, first, "CHRONIK_REGISTRY="+old)
	page := string(testkit.Must(os.ReadFile(filepath.Join("..", "..", "docs", "schemas.md"))))
	page = strings.ReplaceAll(page, "http://127.0.0.1:8081", old)
	blocks := regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllStringSubmatch(page, -1)
	if len(blocks) != 3 {
		t.Fatalf("the page has %d blocks of commands, and the test runs 3", len(blocks))
	}
	use, pipeline := blocks[0][1]+blocks[1][1], blocks[2][1]
	term.run(use, 0, "registered orders-value version 1 with the id 1", "orders-value  AVRO    FULL", "\n{\"id\":42}\n")
	term.run("chronik schema show orders-value", 0, `"name": "Order"`)
	term.run(pipeline, 0, "is compatible with orders-value", "the schema exists as orders-value version 1")
	term.run(`sed -i 's/}]/},{"name":"note","type":"string"}]/' order.avsc`+"\n"+pipeline, 1, "note", "does not accept")
	term.run(`sed -i 's/"string"/&,"default":""/' order.avsc`+"\n"+pipeline, 0, "registered orders-value version 2")
	term.run(`echo 'syntax = "proto3"; message Money { int64 cents = 1; }' >money.proto
		chronik schema register money money.proto
		echo 'syntax = "proto3"; import "m.proto"; message Bill { Money sum = 1; }' |
			chronik schema register :.eu:bills-value - --format protobuf --reference m.proto=:.:money
		chronik schema delete orders-value --version 1
		echo '{"type":"object"}' | chronik schema register gone - --format json
		chronik schema delete gone --permanent`, 0, "registered gone version 1 with the id 4")

	second := harness.Start(t, harness.Options{Nodes: 1, Secure: true})
	term = newTerminal(t, second, "CHRONIK_REGISTRY=https://"+second.Node(1).Registry, "OLD="+old,
		"CHRONIK_CLIENT="+second.ClientFile())
	term.run("chronik schema verify --against $OLD", 1, "orders-value version 2 is missing at https://")
	term.run("chronik user create reader --print java >reader.properties\n"+
		"chronik schema import --from $OLD --dry-run --client reader.properties", 1, "AlterConfigs")
	term.run("chronik schema import --from $OLD --dry-run", 0, "would copy 4 versions, 1 soft deletion and 2 levels")
	term.run("chronik schema import --from $OLD", 0, "copied 4 versions, 1 soft deletion and 2 levels")
	term.run("chronik schema import --from $OLD", 0, "4 versions here already")
	term.run("chronik schema verify --against $OLD", 0, "0 findings", "0 differences")
	const register = `echo '"long"' | chronik schema register counts-value - --format avro`
	term.run("chronik schema takeover --undo\n"+register, 1, "producers write the topic", "takeover")
	term.run("chronik schema takeover\nchronik user create billing --print java >billing.properties", 0)
	term.run(register+" --client billing.properties", 1, "acl add --user billing --topic counts --operation Write")
	term.run("chronik acl add --user billing --topic counts --operation Write\n"+register+
		" --client billing.properties", 0, "with the id 5") // the old registry has used the id 4
}
