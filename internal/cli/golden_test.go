//go:build integration

package cli

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// golden compares the output of a command with the test's golden file.
func (o *operator) golden(line, out string, masks ...testkit.Mask) {
	o.t.Helper()
	o.transcript.Golden(o.t, line, out, slices.Concat([]testkit.Mask{
		testkit.MaskValue(o.kafka, "<kafka>"), testkit.MaskValue(o.admin, "<admin>"), maskPorts,
		testkit.MaskTimes, maskSpeed, maskSize,
	}, masks)...)
}

// ends runs a command that must have this exit code, and print this data. Its whole output is in the golden file.
func (o *operator) ends(line string, code int, data ...string) string {
	o.t.Helper()
	out := o.check(line, code, data)
	o.golden(line, out)
	return out
}

// says is ends for a command that succeeds.
func (o *operator) says(line string, data ...string) string {
	o.t.Helper()
	return o.ends(line, 0, data...)
}

// refuses is ends for a command that fails.
func (o *operator) refuses(line string, data ...string) {
	o.t.Helper()
	o.ends(line, 1, data...)
}

// misused is ends for a wrong command line.
func (o *operator) misused(line string) {
	o.t.Helper()
	o.ends(line, 2)
}

// fed is ends for a command with an input.
func (o *operator) fed(line, input string, wantCode int) {
	o.t.Helper()
	out, code := o.run(line, input)
	if code != wantCode {
		o.t.Fatalf("chronik %s: exit code %d, want %d:\n%s", line, code, wantCode, out)
	}
	o.golden(line, out)
}

// maskSpeed leaves the counts in the summary of produce. It also removes the lines of progress of a slow machine.
func maskSpeed(out string) string {
	return speed.ReplaceAllString(progress.ReplaceAllString(out, ""), "")
}

var (
	// maskPorts leaves the small numbers that tests choose themselves.
	maskPorts = testkit.MaskPattern(`127\.0\.0\.1:\d{4,5}`, "127.0.0.1:<port>")
	// maskSize is for the table of 'topic delete'. The size of a topic depends on its batches and markers.
	maskSize = testkit.MaskPattern(`(RECORDS BYTES\n\S+ \d+) .*`, "$1 <size>")

	speed       = regexp.MustCompile(` seconds=.*`)
	progress    = regexp.MustCompile(`(?m)^\d+ records?, [\d.]+ MB .*\n`)
	tableHeader = regexp.MustCompile(`(?m)^[A-Z-]+( [A-Z-]+)+$`)
)

// saysOf is says for an output that varies. Only the lines that match a pattern are compared.
func (o *operator) saysOf(line, pattern string, masks ...testkit.Mask) {
	o.t.Helper()
	out := o.shows(line)
	lines := regexp.MustCompile(`(?m)^.*(`+pattern+`).*\n`).FindAllString(out, -1)
	if len(lines) == 0 {
		o.t.Fatalf("chronik %s prints nothing of %s:\n%s", line, pattern, out)
	}
	o.golden(line, strings.Join(lines, ""), masks...)
}

// introduces compares what 'group describe' prints before its tables.
func (o *operator) introduces(group string) {
	o.t.Helper()
	line := "group describe " + group
	o.golden(line, tableHeader.Split(o.shows(line), 2)[0], testkit.MaskPattern(`(epoch|oldest) [^\s,]+`, "$1 <n>"))
}

// jsonOf runs a command with --json, and decodes its standard output. The exit code may be that of a bad verdict.
func jsonOf[T any](o *operator, line string) (value T, err error) {
	var out strings.Builder
	Run(o.t.Context(), o.args(line+" --json"), strings.NewReader(""), &out, o.t.Output())
	err = json.Unmarshal([]byte(out.String()), &value)
	return value, err
}

// describedGroup is the JSON of 'chronik group describe'.
type describedGroup struct {
	Kind, State string
	Members     int
	Problems    []string
	Queue       api.Queue
	Events      api.GroupEvents
}

// group returns the description of a group, which is empty if there is no such group.
func (o *operator) group(name string) describedGroup {
	g, _ := jsonOf[describedGroup](o, "group describe "+name) // callers compare the fields
	return g
}

func (o *operator) wantGroup(name, kind, state string, members int) {
	o.t.Helper()
	if g := o.group(name); g.Kind != kind || g.State != state || g.Members != members {
		o.t.Errorf("group %s is %+v, want %s, %s and %d members", name, g, kind, state, members)
	}
}

func (o *operator) awaitNoMembers(group string) {
	o.t.Helper()
	o.await("the members of "+group+" have left", func() bool {
		g := o.group(group)
		return g.Kind != "" && g.Members == 0
	})
}

// problem returns the problem of this kind in 'chronik status', or nil.
func (o *operator) problem(flags, kind string) *api.Problem {
	o.t.Helper()
	status, err := jsonOf[api.Health](o, "status"+flags)
	testkit.NoErr(o.t, err)
	for _, p := range status.Problems {
		if p.Kind == kind {
			return &p
		}
	}
	return nil
}

// awaitProblem waits until 'chronik status' has a problem of this kind, and prints it. Its text is in the golden file.
func (o *operator) awaitProblem(flags, kind string, masks ...testkit.Mask) (p *api.Problem) {
	o.t.Helper()
	o.await("the status has the problem "+kind, func() bool {
		p = o.problem(flags, kind)
		return p != nil && strings.Contains(o.shows("status"+flags), p.Text)
	})
	o.golden("status: "+kind, p.Text, masks...)
	return p
}
