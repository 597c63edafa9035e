package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"syscall"
	"time"
)

// command says how a program runs.
type command struct {
	dir   string
	limit time.Duration
	env   []string
	// until ends the program after the first line that it matches. It may be nil.
	until *regexp.Regexp
}

// ran is the end of a command.
type ran struct {
	out  []byte
	err  error
	cut  bool
	took time.Duration
}

// run runs a program, ends its child processes with it, and removes the files that a killed go command leaves.
func (c command) run(ctx context.Context, name string, args ...string) ran {
	tmp, err := os.MkdirTemp(os.Getenv("GOTMPDIR"), "m")
	if err != nil {
		return ran{err: err}
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	running, stop := context.WithCancel(ctx)
	defer stop()
	out := &watchedOutput{until: c.until, found: stop}
	cmd := exec.CommandContext(running, name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, out, out
	cmd.Env = slices.Concat(os.Environ(), c.env, []string{"GOTMPDIR=" + tmp})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	start := time.Now()
	err = cmd.Run()
	return ran{out: out.all, err: err, cut: ctx.Err() != nil, took: time.Since(start)}
}

// watchedOutput keeps an output, and calls found when a whole line matches.
type watchedOutput struct {
	until    *regexp.Regexp
	found    func()
	all      []byte
	searched int
}

func (w *watchedOutput) Write(b []byte) (int, error) {
	w.all = append(w.all, b...)
	end := bytes.LastIndexByte(w.all, '\n') + 1
	if w.until != nil && w.until.Match(w.all[w.searched:end]) {
		w.found()
	}
	w.searched = end
	return len(b), nil
}
