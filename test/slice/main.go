// Command slice runs the slow tests whose turn it is. All of them would take too long for one run of CI.
//
//	go run ./test/slice -n              print the slice of these sources and its commands
//	go run ./test/slice                 run it
//	SLICE=7 go run ./test/slice race    run one step of slice 7
//
// A hash of the Go files chooses the slice. So it is known before a commit is submitted, and a new message or a change
// of the manual keeps it. SLICE=long adds the long tests and the commands of all slices, and SLICE=all runs everything.
//
// The tests are found in the sources, so a new one gets its turn by itself. exceptions.go names those that get none.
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
	s, err := choose(os.Getenv("SLICE"))
	if err != nil {
		return err
	}
	fmt.Printf("slice %s. Repeat it with: SLICE=%s go run ./test/slice %s\n", s, s.name, strings.Join(wanted, " "))
	var commands []string
	for _, step := range wanted {
		commands = append(commands, s.commands(step, tests)...)
	}
	return runAll(os.Stdout, commands, dry)
}

// runAll prints and runs lines of the shell. It goes on after a failure.
func runAll(w io.Writer, commands []string, dry bool) error {
	var failures []error
	for _, command := range commands {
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
