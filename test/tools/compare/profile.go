//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// cpuSample is the CPU time of one stack, in user space and in the kernel.
type cpuSample struct {
	cpu time.Duration
	// functions have their packages' paths. The innermost one is first.
	functions []string
}

// within reports whether the name of a function on the stack contains one of these texts.
func (s cpuSample) within(names ...string) bool {
	return slices.ContainsFunc(s.functions, func(function string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(function, name) })
	})
}

// readProfiles returns the samples of all these CPU profiles.
func readProfiles(ctx context.Context, files []string) ([]cpuSample, error) {
	args := append([]string{"tool", "pprof", "-traces", "-unit=ns", "-symbolize=none"}, files...)
	pprof := exec.CommandContext(ctx, "go", args...)
	var complaints strings.Builder
	pprof.Stderr = &complaints

	text, err := pprof.Output()
	if err != nil {
		return nil, fmt.Errorf("go tool pprof: %w: %s", err, &complaints)
	}
	return parseTraces(string(text))
}

// parseTraces reads the output of 'go tool pprof -traces'. After a heading, each stack follows a rule. It has a line
// for each function, and the first one begins with the time.
func parseTraces(text string) (samples []cpuSample, err error) {
	afterRule := false
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "-----------+"):
			afterRule = true
		case afterRule:
			value, function, _ := strings.Cut(line, " ")
			cpu, err := time.ParseDuration(value)
			if err != nil {
				return nil, fmt.Errorf("the first line of a stack is %q: %w", line, err)
			}
			samples = append(samples, cpuSample{cpu, []string{strings.TrimSpace(function)}})
			afterRule = false
		case len(samples) > 0:
			last := &samples[len(samples)-1]
			last.functions = append(last.functions, line)
		}
	}

	if len(samples) == 0 {
		return nil, errors.New("the profiles have no samples")
	}
	return samples, nil
}
