//go:build integration

package cli

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// operator runs commands on a node.
type operator struct {
	t            *testing.T
	kafka, admin string
	cluster      string // the id, once a question has shown it
	transcript   testkit.Transcript
	proxy        *lossyProxy // before the Kafka port, in the scenes of the table of actions
	source       string      // the address of a mirror's source
	login        string      // the file of a superuser, if the node needs one
}

// newOperator starts a node with the topic orders, which has two partitions and five records in the first. The test
// runs in parallel with others from then on.
func newOperator(t *testing.T) *operator {
	t.Helper()
	t.Parallel()
	o := &operator{t: t}
	o.kafka, o.admin = startNode(t)
	o.shows("health --wait 30s")
	o.shows("topic create orders --partitions 2")
	if text, code := o.run("produce orders --quiet --partition 0", "a\nb\nc\nd\ne\n"); code != 0 {
		t.Fatal(text)
	}
	return o
}

var (
	sharedRoot = sync.OnceValue(newRoot)
	searching  sync.Mutex // a search changes the commands
)

func takesBootstrap(args []string) bool {
	searching.Lock()
	defer searching.Unlock()
	c, _, err := sharedRoot().Find(args)
	return err == nil && c.Flag("bootstrap") != nil
}

// args splits a command line. It adds the node's address if the command takes one and the line names no cluster.
func (o *operator) args(line string) []string {
	args := strings.Fields(line)
	if o.kafka == "" || slices.Contains(args, "--local") || slices.Contains(args, "--bootstrap") {
		return args
	}
	if takesBootstrap(args) {
		args = append(args, "--bootstrap", o.kafka)
	}
	if o.login != "" {
		args = append(args, "--client", o.login)
	}
	return args
}

// run returns both outputs of a command, with single blanks between the words of a line, and its exit code.
func (o *operator) run(line, input string) (string, int) {
	var out, errs strings.Builder
	code := Run(o.t.Context(), o.args(line), strings.NewReader(input), &out, &errs)
	return singleSpaces(out.String() + errs.String()), code
}

func singleSpaces(out string) string {
	var text strings.Builder
	for line := range strings.Lines(out) {
		text.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return text.String()
}

func (o *operator) check(line string, wantCode int, texts []string) string {
	o.t.Helper()
	out, code := o.run(line, "")
	if code != wantCode {
		o.t.Fatalf("chronik %s: exit code %d, want %d:\n%s", line, code, wantCode, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			o.t.Errorf("chronik %s lacks %q:\n%s", line, text, out)
		}
	}
	return out
}

// shows runs a command that must succeed and print this data, such as names and rows. Sentences are for says.
func (o *operator) shows(line string, texts ...string) string {
	o.t.Helper()
	return o.check(line, 0, texts)
}

func (o *operator) get(path string, into any) {
	o.t.Helper()
	getJSON(o.t, o.admin, path, into)
}

func getJSON(t *testing.T, addr, path string, into any) {
	t.Helper()
	resp, err := http.Get("http://" + addr + path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(resp.Body).Decode(into); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", path, resp.Status, err)
	}
}

// post returns the status of a request to the admin address.
func (o *operator) post(path string, into any) int {
	o.t.Helper()
	req, err := http.NewRequestWithContext(o.t.Context(), http.MethodPost, "http://"+o.admin+path, nil)
	if err != nil {
		o.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		o.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode == http.StatusOK {
		if err := json.NewDecoder(resp.Body).Decode(into); err != nil {
			o.t.Fatal(err)
		}
	}
	return resp.StatusCode
}

func TestGroupSettings(t *testing.T) {
	o := newOperator(t)
	const lock = "share.record.lock.duration.ms"
	o.says("group alter jobs --config " + lock + "=1m")
	o.refuses("group describe jobs")
	o.refuses("group alter jobs --config " + lock + "=60")
	o.refuses("group alter jobs --config share.delivery.count.limit=100")
	o.refuses("group alter jobs --config share.delivery.count.limit=many")
	o.refuses("group alter jobs --config share.delivery.count.max=3")
	o.shows("group settings jobs -o wide", lock+" 60000 group ", "share.auto.offset.reset latest default")
	o.saysOf("group settings jobs -o wide", "^"+lock)
	o.refuses("group alter jobs --config " + lock + "=2m")
	o.refuses("group alter jobs --config retention.ms=1")
	o.refuses("group alter jobs --delete-config lock")
	o.misused("group alter jobs")

	var plan struct{ Configs []api.ConfigChange }
	o.post("/v1/groups/settings?group=jobs&dry_run=true&delete_config="+lock, &plan)
	want := api.ConfigChange{Name: lock, Before: "60000", After: "30000"}
	if len(plan.Configs) != 1 || plan.Configs[0] != want {
		t.Errorf("the preview is %+v", plan)
	}
	o.shows("group settings jobs", lock+" 60000 group")
	for _, query := range []string{"group=jobs", "group=jobs&config=a=1", "config=" + lock + "=20000"} {
		if status := o.post("/v1/groups/settings?"+query, &plan); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", query, status)
		}
	}
	o.post("/v1/groups/settings?group=jobs&delete_config="+lock, &plan)
	o.shows("group settings jobs", lock+" 30000 default")

	o.shows("group alter jobs --config share.auto.offset.reset=latest")
	o.shows("group reset jobs --topic orders --create --share --json --to earliest", `"kind": "share"`)
	o.says("group alter jobs --config share.auto.offset.reset=earliest")
	o.says("group reset old --topic orders --create --to earliest")
	o.says("group alter old --config " + lock + "=1m")
	o.shows("group list -o wide", "old Empty 1 - classic")
	o.refuses("group reset old --topic orders --share --to earliest")
}
