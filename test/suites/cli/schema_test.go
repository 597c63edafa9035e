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
	"chronik/test/lib/harness"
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

// run runs a script until a command fails. It checks the exit code, and that the output has all wanted data.
func (term *terminal) run(script string, code int, want ...string) string {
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
	return string(out)
}

// says runs a script with this exit code, and compares its output with the golden file.
func (term *terminal) says(script string, code int) {
	term.t.Helper()
	golden(term.t, script, term.run(script, code))
}

// pageStep is a block of commands in the manual, with the output that the page shows for it.
type pageStep struct{ script, output string }

// pageSteps returns the sh blocks of a page, also those in lists. The first text block after one is its
// output.
func pageSteps(page string) (steps []pageStep) {
	block := regexp.MustCompile("(?ms)^( *)```(sh|text)\n(.*?)^ *```$")
	for _, m := range block.FindAllStringSubmatch(page, -1) {
		body := strings.ReplaceAll("\n"+m[3], "\n"+m[1], "\n")[1:]
		if m[2] == "sh" {
			steps = append(steps, pageStep{script: body})
		} else if n := len(steps); n > 0 && steps[n-1].output == "" {
			steps[n-1].output = body
		}
	}
	return steps
}

// followSteps runs the steps, and compares their outputs, in which … stands for any text. A step must fail if its
// output has an error.
func (term *terminal) followSteps(steps []pageStep) {
	term.t.Helper()
	for _, step := range steps {
		code := 0
		if strings.Contains(step.output, "chronik: error:") {
			code = 1
		}
		if strings.Contains(step.script, "--csv") {
			step.output = strings.ReplaceAll(step.output, "\n", "\r\n")
		}
		term.run(step.script, code, strings.Split(step.output, "…")...)
	}
}

// TestSchemas runs the commands of docs/develop/schemas.md. Then it moves the schemas to a cluster with authentication
// and ACLs.
func TestSchemas(t *testing.T) {
	t.Parallel()
	first := harness.Start(t, harness.Options{Nodes: 1})
	old := "http://" + first.Node(1).Registry
	term := newTerminal(t, first, "CHRONIK_REGISTRY="+old)
	page := string(testkit.Must(os.ReadFile(filepath.Join("..", "..", "..", "docs", "develop", "schemas.md"))))
	versionOne, evolution, found := strings.Cut(page, "\n## Schema evolution\n")
	if !found {
		t.Fatal("the page lacks the section on schema evolution")
	}
	term.followSteps(pageSteps(versionOne))
	checkEncoding(term)
	term.run("chronik schema describe shipments-value", 0, `"name": "Shipment"`)
	term.says("chronik schema check shipments-value shipment.avsc", 0)
	term.says("chronik schema register shipments-value shipment.avsc", 0)
	term.followSteps(pageSteps(evolution))
	const edit = `sed 's/"id":42/&,"note":"a"/' shipment.json |
		chronik produce shipments --input json --encode value --dry-run`
	term.says(edit, 1)
	term.says(edit+" --value-version latest", 0)
	term.says(edit+" --value-version newest", 2)
	term.says(`echo 'syntax = "proto3"; message Money { int64 cents = 1; }' >money.proto
		chronik schema register money money.proto
		echo 'syntax = "proto3"; import "m.proto"; message Bill { Money sum = 1; }' |
			chronik schema register :.eu:bills-value - --format protobuf --reference m.proto=:.:money
		chronik schema delete shipments-value --version 1
		echo '{"type":"object"}' | chronik schema register gone - --format json
		chronik schema delete gone --permanent`, 0)

	searchExamples(t, term, first.Node(1).Admin)

	second := harness.Start(t, harness.Options{Nodes: 1, Secure: true})
	term = newTerminal(t, second, "CHRONIK_REGISTRY=https://"+second.Node(1).Registry, "OLD="+old,
		"CHRONIK_CLIENT="+second.ClientFile())
	term.says("chronik schema verify --against $OLD", 1)
	term.run("chronik user create reader --out reader.properties\n"+
		"chronik schema import --from $OLD --dry-run --client reader.properties", 1, "AlterConfigs")
	term.says("chronik schema import --from $OLD --dry-run", 0)
	term.says("chronik schema import --from $OLD", 0)
	term.says("chronik schema import --from $OLD", 0)
	term.run("chronik schema import --from $OLD --json", 0, `"changed": false`)
	term.says("chronik schema verify --against $OLD", 0)
	const register = `echo '"long"' | chronik schema register counts-value - --format avro`
	term.says("chronik schema takeover --undo\n"+register, 1)
	term.run("chronik schema takeover\nchronik user create billing --out billing.properties", 0)
	term.run(register+" --client billing.properties", 1, "acl create --user billing --topic counts --operation Write")
	term.says("chronik acl create --user billing --topic counts --operation Write\n"+register+
		" --client billing.properties", 0) // the old registry has used the id 4
	const dryRun = "echo 1 | chronik produce counts --dry-run --encode value --client "
	term.says(dryRun+"billing.properties\nchronik topic create counts\n"+dryRun+"billing.properties", 0)
	term.run("echo 1 | chronik produce counts --dry-run --client reader.properties", 1, "--produce counts")
	term.says("chronik acl create --user reader --topic counts --operation Read\n"+dryRun+"reader.properties", 1)
}

// checkEncoding sends JSON to the topic shipments, which has the schema and the three records of the manual.
func checkEncoding(term *terminal) {
	term.t.Helper()
	const produce = "chronik produce shipments --encode value"
	term.says(`printf '{"id":5}\n{"id":"x"}\n{"id":6}\n' >bad.json; `+produce+" --file bad.json", 1)
	term.says(produce+" <bad.json", 1)
	term.says("cat bad.json | "+produce, 1)
	term.says(`echo '{"id":9}' | `+produce+" --dry-run", 0)
	// An editor of Windows has saved this file.
	term.run(`printf '\357\273\277{\r\n  "id": 7\r\n}\r\n\r\n{"id":8}' >good.json; `+produce+" --file good.json", 0,
		"records=2")
	term.run("chronik consume shipments --from-beginning --exit-at-end --decode | tr -d '\\n'; echo .", 0,
		`{"id":42}{"id":1}{"id":43}{"id":5}{"id":7}{"id":8}.`)
	term.says("echo 1 | chronik produce shimpents --encode value", 1)
	term.run(`printf '{"id":1};{"id":2}\n\n{"id":3};-\n' >keys.txt
		chronik produce copy --file keys.txt --key-separator ';' --null-marker - --encode key,value \
			--key-subject shipments-value --value-schema-id 1
		chronik consume copy --from-beginning --exit-at-end --decode --json`, 0,
		`"key_decoded":{"id":1},"value_schema_id":1,"value_decoded":{"id":2}`,
		`"tombstone":true,"key_schema_id":1,"key_decoded":{"id":3}`)
	term.run("chronik schema describe shipments-value --fields", 0, "id     int   yes")
	term.says("chronik produce shipments --value-version 1", 2)
}
