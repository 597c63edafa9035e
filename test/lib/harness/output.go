package harness

import (
	"encoding/json"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// CLIJSON runs a command with --json, decodes its output, and returns its exit code. It fails the test if the command
// prints no JSON.
func (c *Cluster) CLIJSON(into any, args ...string) (exitCode int) {
	c.TB.Helper()
	out, err := c.CLI(append(slices.Clone(args), "--json")...)
	if failed := json.Unmarshal([]byte(out), into); failed != nil {
		c.TB.Fatalf("chronik %v: %v\n%s", args, errors.Join(failed, err), out)
	}

	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return 0
}

// MustJSON is CLIJSON for a command that must succeed.
func (c *Cluster) MustJSON(into any, args ...string) {
	c.TB.Helper()
	if code := c.CLIJSON(into, args...); code != 0 {
		c.TB.Fatalf("chronik %v: exit code %d: %+v", args, code, into)
	}
}

// ErrorLines returns the errors and hints in the output of a command, without its warnings and the lines of a log.
func ErrorLines(out string) string {
	return strings.Join(errorLine.FindAllString(out, -1), "\n")
}

var errorLine = regexp.MustCompile(`chronik: (error|hint): .*`)
