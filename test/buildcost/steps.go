package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// kinds are the columns of the report.
var kinds = []string{"compile", "vet", "link", "run"}

// processorSeconds includes the children that the process has waited for, such as the nodes of a test.
func processorSeconds(p *os.ProcessState) float64 { return (p.UserTime() + p.SystemTime()).Seconds() }

// timeStep runs a tool of Go or a test binary, adds a line "KIND PACKAGE SECONDS" to the log, and returns the exit code.
func timeStep(log string, args []string) int {
	cmd := exec.CommandContext(context.Background(), args[0], cacheable(args[0], args[1:])...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		fmt.Fprintln(os.Stderr, "buildcost:", err)
		return 1
	}
	// A test runs in the directory of its package, and the checkout has the name of the module.
	dir := strings.TrimPrefix(os.Getenv("PWD"), filepath.Dir(log)+"/")
	kind, pkg := classify(filepath.Base(args[0]), os.Getenv("TOOLEXEC_IMPORTPATH"), dir)
	if pkg == "" { // The go command has only asked for the tool's version.
		return cmd.ProcessState.ExitCode()
	}
	if err := appendLine(log, kind, pkg, processorSeconds(cmd.ProcessState)); err != nil {
		fmt.Fprintln(os.Stderr, "buildcost:", err)
		return 1
	}
	return cmd.ProcessState.ExitCode()
}

// cacheable returns the arguments of a program, so that the go command can keep the result of a test. For that, it
// reads the list of the test's inputs beside the binary. With -exec, it does not ask the test to write this list.
func cacheable(program string, args []string) []string {
	if !strings.HasSuffix(program, ".test") {
		return args
	}
	return append([]string{"-test.testlogfile=" + filepath.Join(filepath.Dir(program), "testlog.txt")}, args...)
}

// classify returns the column and the row of a step. A package that is compiled again for the tests of another one has
// the import path "a [b.test]". It counts for b.
func classify(program, importPath, dir string) (kind, pkg string) {
	if strings.HasSuffix(program, ".test") {
		return "run", dir
	}
	if _, tested, ok := strings.Cut(importPath, " ["); ok {
		importPath = strings.TrimSuffix(tested, "]")
	}
	pkg = strings.TrimSuffix(importPath, ".test")
	if slices.Contains(kinds, program) {
		return program, pkg
	}
	return "compile", pkg // also the assembler and cgo
}

func appendLine(path string, words ...any) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, words...)
	return errors.Join(err, f.Close())
}

// printTimes prints the sums of a log, with the costliest package first. total is the time of the whole go command.
func printTimes(w io.Writer, log string, total float64) error {
	const all = "(all packages)"
	sums := map[string]float64{}
	cells := map[[2]string]float64{}
	for line := range strings.Lines(log) {
		var kind, pkg string
		var seconds float64
		if _, err := fmt.Sscan(line, &kind, &pkg, &seconds); err != nil {
			return fmt.Errorf("the log of times has the line %q: %w", line, err)
		}
		for _, row := range []string{all, pkg} {
			sums[row] += seconds
			cells[[2]string{row, kind}] += seconds
		}
	}
	sums["(the go command, the C compiler and this program)"] = total - sums[all]
	rows := slices.SortedFunc(maps.Keys(sums), func(a, b string) int {
		return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b))
	})
	for _, kind := range kinds {
		fmt.Fprintf(w, "%8s", kind)
	}
	fmt.Fprintf(w, "%8s\n", "sum")
	for _, row := range rows {
		for _, kind := range kinds {
			fmt.Fprintf(w, "%8.1f", cells[[2]string{row, kind}])
		}
		fmt.Fprintf(w, "%8.1f  %s\n", sums[row], row)
	}
	return nil
}
