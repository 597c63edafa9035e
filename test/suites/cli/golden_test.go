//go:build long

package cli

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

var (
	// maskProgress removes the lines that produce prints on a slow machine.
	maskProgress = testkit.MaskPattern(`(?m)^\d+ records?, [\d.]+ MB .*\n`, "")
	// maskSpeed leaves the counts in the summary of produce.
	maskSpeed = testkit.MaskPattern(` seconds=.*`, "")
	maskNodes = testkit.MaskPattern(`node \d`, "node <n>")
)

// golden compares the output of a step with the test's golden file.
func golden(t *testing.T, step, out string, masks ...testkit.Mask) {
	t.Helper()
	testkit.GoldenStep(t, step, out,
		slices.Concat(masks, []testkit.Mask{testkit.MaskPorts, maskProgress, maskSpeed})...)
}

// says runs a command that must succeed. Its standard output is in the golden file.
func says(t *testing.T, c *harness.Cluster, args ...string) {
	t.Helper()
	golden(t, strings.Join(args, " "), must(t, c, "", args...))
}

// complains runs a command that must end with this exit code. Its standard error is in the golden file.
func complains(t *testing.T, c *harness.Cluster, code int, in string, args ...string) result {
	t.Helper()
	r := runCLI(t, c, strings.NewReader(in), args...)
	if r.code != code {
		t.Errorf("chronik %v: exit code %d, want %d: %.300s", args, r.code, code, r.errs)
	}
	golden(t, strings.Join(args, " "), r.errs, testkit.MaskValue(c.Dir, "<cluster>"),
		testkit.MaskPattern(`error: node \d: `, "error: node <n>: ")) // any node may answer first
	return r
}

// refuses runs a command that must fail with an error and a hint. These are in the golden file.
func refuses(t *testing.T, c *harness.Cluster, args ...string) {
	t.Helper()
	if r := complains(t, c, 1, "x\n", args...); !strings.Contains(r.errs, "chronik: hint: ") {
		t.Errorf("chronik %v gives no hint: %s", args, r.errs)
	}
}

// linesOf returns the lines that match a pattern, for outputs whose other lines vary. There must be one.
func linesOf(t *testing.T, out, pattern string) string {
	t.Helper()
	lines := regexp.MustCompile(`(?m)^.*(`+pattern+`).*\n`).FindAllString(out, -1)
	if len(lines) == 0 {
		t.Errorf("no line has %s:\n%s", pattern, out)
	}
	return strings.Join(lines, "")
}

func decode[T any](t *testing.T, out string) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(out), &value); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return value
}

// problemOf returns the first problem of a kind, or nil.
func problemOf(h api.Health, kind string) *api.Problem {
	for _, p := range h.Problems {
		if p.Kind == kind {
			return &p
		}
	}
	return nil
}

// wantProblem checks that 'chronik status' has a problem of this kind, and compares its text with the golden file. It
// returns the status for people.
func wantProblem(t *testing.T, c *harness.Cluster, kind string, masks ...testkit.Mask) string {
	t.Helper()
	h := decode[api.Health](t, must(t, c, "", "status", "--json"))
	p := problemOf(h, kind)
	if p == nil {
		t.Fatalf("the status lacks the problem %s: %+v", kind, h.Problems)
	}
	golden(t, "status: "+kind, p.Text, masks...)

	// The text may have a time, so only its beginning is the same in a second look.
	status := must(t, c, "", "status")
	if head, _, _ := strings.Cut(p.Text, ","); !strings.Contains(status, head) {
		t.Errorf("the status lacks %q:\n%s", head, status)
	}
	return status
}

// describedGroup is the JSON of 'chronik group describe'.
type describedGroup struct {
	State   string
	Members int
}
