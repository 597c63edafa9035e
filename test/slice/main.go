// Command slice plans and runs the slow tests of one run of CI. All of them would take too long.
//
//	go run ./test/slice -n              print which tests run and why, and their commands
//	go run ./test/slice                 run them
//	BASE=main go run ./test/slice race  run one step, for the changes since main
//
// A run has a core, the long tests and the race detector for the changed packages, and one of 16 slices of the rest.
// The base of the change draws the slice, and a repair keeps both: see change.go. SLICE=7 chooses another slice,
// SLICE=long adds the long tests and the commands of all slices, and SLICE=all runs everything.
//
// The tests are found in the sources, so a new one joins by itself. subjects.go says which packages those outside
// internal are about, and exceptions.go names those that never run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	dry := flag.Bool("n", false, "print the commands, and do not run them")
	flag.Parse()
	if err := run(flag.Args(), *dry); err != nil {
		fmt.Fprintln(os.Stderr, "slice:", err)
		os.Exit(1)
	}
}

func run(wanted []string, dry bool) error {
	if len(wanted) == 0 {
		wanted = steps
	}
	for _, step := range wanted {
		if !slices.Contains(steps, step) {
			return fmt.Errorf("there is no step %q: the steps are %s", step, strings.Join(steps, ", "))
		}
	}
	tests, err := findTests()
	if err != nil {
		return fmt.Errorf("cannot read the tests (run this in the root of the repository): %w", err)
	}
	c, err := findChange(os.Getenv("BASE"))
	if err != nil {
		return fmt.Errorf("cannot find the change: %w", err)
	}
	s, err := choose(os.Getenv("SLICE"), c.lot())
	if err != nil {
		return err
	}

	p := newPlan(s, c, tests)
	p.describe(os.Stdout, wanted)
	var lines []string
	for _, step := range wanted {
		lines = append(lines, p.commands(step)...)
	}
	if err := runAll(os.Stdout, lines, dry); err != nil {
		return fmt.Errorf("%w\nslice: %s", err, retestAdvice)
	}
	return nil
}

const retestAdvice = "to make sure that a failed test or command runs again, add a line 'CI-Retest: NAME' to the " +
	"message of the repair"

// runAll prints and runs lines of the shell. It goes on after a failure.
func runAll(w io.Writer, lines []string, dry bool) error {
	var failures []error
	for _, command := range lines {
		fmt.Fprintln(w, "+", command)
		if dry {
			continue
		}
		cmd := exec.CommandContext(context.Background(), "sh", "-c", command)
		cmd.Stdout = w
		cmd.Stderr = w
		if err := cmd.Run(); err != nil {
			failures = append(failures, fmt.Errorf("%w: %.100s", err, command))
		}
	}
	return errors.Join(failures...)
}
