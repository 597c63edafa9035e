//go:build integration

package cli

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

func (a *action) start(t *testing.T) *operator {
	t.Parallel()
	if a.scene == nil {
		return withGroup(t)
	}
	return a.scene(t)
}

// TestTableHasEachAction fails for a new operation or command, until it has a row or is known to change nothing.
func TestTableHasEachAction(t *testing.T) {
	root, known := newRoot(), map[string]bool{}
	note := func(line string) {
		c, _, err := root.Find(strings.Fields(line))
		if err != nil || c == root {
			t.Fatalf("there is no command %q", line)
		}
		walk(c, func(below *cobra.Command) { known[below.CommandPath()] = true })
	}
	for _, a := range actions {
		known[a.name()] = true
		for _, line := range append(a.commands, cmp.Or(a.line, "version")) {
			note(line)
		}
	}
	for name := range withoutRow {
		known[name] = true
		if name == strings.ToLower(name) {
			note(name)
		}
	}
	for _, line := range harmless {
		note(line)
	}

	for _, op := range adminapi.Operations() {
		if op.Changes && !known[op.Name] {
			t.Errorf("the table of actions lacks the operation %s", op.Name)
		}
	}
	walk(root, func(c *cobra.Command) {
		if !c.HasSubCommands() && !c.Hidden && !known[c.CommandPath()] {
			t.Errorf("the table of actions lacks the command %q", c.CommandPath())
		}
	})
}

// TestRoutesDoWhatTheyShowed changes the cluster between the preview and the confirmation, drops answers, and repeats
// the request.
func TestRoutesDoWhatTheyShowed(t *testing.T) {
	for _, a := range actions {
		if a.op == nil {
			continue
		}
		t.Run(a.name(), func(t *testing.T) {
			o := a.start(t)
			if a.outdates != nil && adminapi.OperationOf(a.op).TakesPreview() {
				path, preview := a.previewed(o)
				a.outdates(o)
				o.changesNothing("the outdated request", func() { o.wantOutdated(path, preview) })
			}

			path, preview := a.previewed(o)
			if a.moves != nil {
				a.moves(o)
			}
			if a.want == "" {
				o.mustPost(path, preview)
			}
			o.postAndHangUp(path, preview)
			t.Log(o.postFor(path, preview)) // it is refused if the first one has acted
			o.awaitState(a.want)

			if a.moves != nil {
				produceTwo(o)
			}
			o.changesNothing("the repeated request", func() {
				if status, text := o.postFor(path, preview); status >= http.StatusInternalServerError {
					t.Errorf("the repeated request: %d %s", status, text)
				}
			})
		})
	}
}

// previewed makes the dry run of an action, if it has one. It returns the request that confirms it.
func (a *action) previewed(o *operator) (path, body string) {
	path = strings.Replace(a.request, "SOURCE", o.source, 1)
	if !adminapi.OperationOf(a.op).TakesPreview() {
		return path, ""
	}

	path += ui.Either(strings.Contains(path, "?"), "&", "?")
	o.changesNothing("the dry run", func() { body = o.mustPost(path+"dry_run=true", "") })
	return path + "previewed=true", body
}

func (o *operator) wantOutdated(path, preview string) {
	o.t.Helper()
	status, text := o.postFor(path, preview)
	var refusal adminapi.Outdated
	if err := json.Unmarshal([]byte(text), &refusal); status != http.StatusPreconditionFailed || err != nil {
		o.t.Fatalf("the outdated request gets %d %s", status, text)
	}
	if refusal.Preview == nil || refusal.Message == "" {
		o.t.Errorf("the refusal lacks its cause or the new preview: %s", text)
	}
}

// TestCommandsDoWhatTheyShowed changes the cluster while a command asks, and loses the answer to each of its changes.
func TestCommandsDoWhatTheyShowed(t *testing.T) {
	for _, a := range actions {
		if a.line == "" {
			continue
		}
		t.Run(a.line, func(t *testing.T) {
			o := a.start(t)
			if a.outdates != nil {
				var before []string
				outdate := func() {
					a.outdates(o)
					before = o.state()
				}
				out, code, questions := o.atTerminal(a.line, outdate)
				if after := o.state(); code != 1 || questions != 2 || !slices.Equal(before, after) {
					t.Fatalf("exit code %d after %d questions; the state was %q, and is %q:\n%s", code, questions, before,
						after, out)
				}
			}

			o.proxy.loseAnswers(true)
			out, code, _ := o.atTerminal(a.line, func() {
				o.proxy.loseAnswers(false)
				if a.moves != nil {
					a.moves(o)
				}
				o.proxy.loseAnswers(true)
			})
			if code != 0 && (a.want == "" || !strings.Contains(out, "unknown")) {
				t.Errorf("the command calls a change without an answer a failure:\n%s", out)
			}
			t.Logf("exit code %d:\n%s", code, out)
			o.awaitState(a.want)
		})
	}
}

// atTerminal runs a command. At its first question it calls meanwhile and says yes. It says no to a second one.
func (o *operator) atTerminal(line string, meanwhile func()) (_ string, code, questions int) {
	keyboard, input := harness.Terminal(o.t)
	var out strings.Builder
	screen := writerFunc(func(text []byte) {
		out.Write(text)
		if !strings.HasSuffix(out.String(), "yes/no: ") {
			return
		}

		questions++
		answer := "no\n"
		if questions == 1 {
			meanwhile()
			answer = "yes\n"
		}
		testkit.Must(keyboard.WriteString(answer))
	})

	code = Run(o.t.Context(), o.args(line), input, screen, screen)
	return out.String(), code, questions
}

type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}

func (o *operator) postFor(path, body string) (status int, text string) {
	o.t.Helper()
	conn := o.send(http.MethodPost, path, body)
	defer func() { _ = conn.Close() }()
	return answerOn(conn)
}

// halfCloser is a connection with or without TLS.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// send writes a request to a new connection to the admin port.
func (o *operator) send(method, path, body string) halfCloser {
	o.t.Helper()
	req := testkit.Must(http.NewRequestWithContext(o.t.Context(), method, "http://"+o.admin+path, strings.NewReader(body)))
	dial := (&net.Dialer{}).DialContext
	if o.login != "" {
		file := testkit.Must(clientconfig.Read(o.login))
		dial, req.URL.Scheme = (&tls.Dialer{Config: file.TLS}).DialContext, "https"
		testkit.NoErr(o.t, file.Authorize(req))
	}

	conn := testkit.Must(dial(o.t.Context(), "tcp", o.admin))
	testkit.NoErr(o.t, req.Write(conn))
	return conn.(halfCloser)
}

func answerOn(conn net.Conn) (status int, text string) {
	resp := testkit.Must(http.ReadResponse(bufio.NewReader(conn), nil))
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode, string(testkit.Must(io.ReadAll(resp.Body)))
}

func (o *operator) mustPost(path, body string) string {
	o.t.Helper()
	status, text := o.postFor(path, body)
	if status != http.StatusOK {
		o.t.Fatalf("POST %s: %d %s", path, status, text)
	}
	return text
}

// postAndHangUp sends a request, and closes its half of the connection. That interrupts the node at some step. It
// returns when the node has ended, and drops the answer.
func (o *operator) postAndHangUp(path, body string) {
	o.t.Helper()
	conn := o.send(http.MethodPost, path, body)
	defer func() { _ = conn.Close() }()
	testkit.NoErr(o.t, conn.CloseWrite())
	answerOn(conn)
}

func (o *operator) changesNothing(what string, do func()) {
	o.t.Helper()
	before := o.state()
	do()
	if after := o.state(); !slices.Equal(before, after) {
		o.t.Fatalf("%s has changed the state\n%q to\n%q", what, before, after)
	}
}

func (o *operator) awaitState(want string) {
	o.t.Helper()
	var state []string
	defer func() {
		if o.t.Failed() {
			o.t.Logf("the state is %q", state)
		}
	}()

	o.await("the state has "+want, func() bool {
		state = o.state()
		if absent, ok := strings.CutPrefix(want, "no "); ok {
			return !slices.ContainsFunc(state, func(line string) bool { return strings.HasPrefix(line, absent) })
		}
		return want == "" || slices.ContainsFunc(state, func(line string) bool { return matches(line, want) })
	})
}

func matches(line, want string) bool {
	prefix, open := strings.CutSuffix(want, "…")
	return line == want || (open && strings.HasPrefix(line, prefix))
}

// state describes all that the actions of the table change, and nothing that changes by itself.
func (o *operator) state() (lines []string) {
	o.t.Helper()
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	addOwn := func(configs []adminapi.Config) {
		for _, c := range configs {
			if c.Source == "topic" || c.Source == "group" {
				add("setting %s=%s", c.Name, c.Value)
			}
		}
	}

	for _, t := range got[adminapi.TopicList](o, "/v1/topics").Topics {
		if t.Internal {
			continue
		}
		var detail *adminapi.TopicDetail
		o.await("the partitions of "+t.Topic+" have leaders", func() bool {
			detail = got[*adminapi.TopicDetail](o, "/v1/topics/"+t.Topic)
			return !slices.ContainsFunc(detail.Partitions, func(p adminapi.Partition) bool { return p.End < 0 })
		})
		records := int64(0)
		for _, p := range detail.Partitions {
			records += p.End - p.Start
		}
		add("topic %s: %d partitions, %d records", t.Topic, t.Partitions, records)
		add("replicas of %s: %d", t.Topic, t.ReplicationFactor)
		add("id of %s: %s", t.Topic, t.ID)
		addOwn(detail.Configs)
	}

	for _, g := range got[adminapi.GroupList](o, "/v1/groups").Groups {
		switch g.Group {
		case "jobs":
			addOwn(got[adminapi.ConfigList](o, "/v1/groups/settings?group=jobs").Configs)
			add("dead letters: %s", o.waiting())
		case "billing":
			for _, p := range got[adminapi.GroupDetail](o, "/v1/groups/describe?group=billing").Partitions {
				add("group billing: %s-%d at %d", p.Topic, p.Partition, p.Committed)
			}
		}
	}

	lasting := []string{api.MirrorStatePaused, api.MirrorStatePromoted, api.MirrorStateFailedOver, api.MirrorStateReverted}
	for _, m := range got[api.MirrorList](o, "/v1/mirrors").Mirrors {
		for _, t := range m.Topics {
			add("mirror %s: %s %s", m.Name, t.Topic, ui.Either(slices.Contains(lasting, t.State), t.State, "live"))
		}
	}

	for _, t := range got[adminapi.TransactionList](o, "/v1/transactions").Transactions {
		add("transaction %s", t.ID)
	}
	add("quotas: %d", len(got[adminapi.QuotaList](o, "/v1/quotas").Quotas))
	if o.login == "" {
		return lines
	}

	for _, u := range got[adminapi.UserList](o, "/v1/users").Users {
		add("user %s", u.User)
	}
	for _, a := range got[adminapi.ACLList](o, "/v1/acls").ACLs {
		add("acl: %v", a)
	}
	return lines
}

func got[A any](o *operator, path string) (answer A) {
	o.t.Helper()
	conn := o.send(http.MethodGet, path, "")
	defer func() { _ = conn.Close() }()
	status, text := answerOn(conn)
	if err := json.Unmarshal([]byte(text), &answer); status != http.StatusOK || err != nil {
		o.t.Fatalf("GET %s: %d %s", path, status, text)
	}
	return answer
}
