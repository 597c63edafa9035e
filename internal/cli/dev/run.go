package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/ui"
)

func newRun() *cobra.Command {
	f := devFlags{Options: devcluster.Options{Registry: true, Faults: true}}
	c := &cobra.Command{
		Use:   "run [flags] -- COMMAND [ARGUMENT...]",
		Short: "run a command with a new cluster, and return its exit code",
		Long: "Run a command with a new cluster on free ports, and return its exit code.\n\n" +
			"The command finds the cluster in KAFKA_BOOTSTRAP_SERVERS and SCHEMA_REGISTRY_URL. The chronik commands " +
			"that it runs\nreach this cluster without flags. Afterwards the cluster and its data are gone.",
		RunE: func(c *cobra.Command, args []string) error { return f.runCommand(c, args) },
	}
	f.register(c)
	c.Flags().StringVar(&f.Dir, "data-dir", "",
		"keep the data and the logs of the nodes in this directory; default: a temporary directory")
	c.Flags().SetInterspersed(false) // the flags after the command are its own
	return c
}

func (f *devFlags) runCommand(c *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return ui.Usagef("the command is missing: want 'chronik dev run -- COMMAND'")
	case c.ArgsLenAtDash() != 0:
		return ui.Usagef("want -- before the command %q: 'chronik dev run [flags] -- COMMAND'", args[0])
	}
	if err := f.prepare(); err != nil {
		return err
	}
	path, err := exec.LookPath(args[0])
	if err != nil && !errors.Is(err, exec.ErrDot) { // like a shell, it obeys a PATH with relative directories
		return notStarted(args[0], err)
	}
	cmd := &exec.Cmd{Path: path, Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	signals := devcluster.CatchSignals()
	ctx, stop := devcluster.WithParent(context.WithoutCancel(c.Context())) // the command decides what a signal means
	defer stop()
	starting, endStart := untilSignal(ctx, signals)
	if c.Context().Err() != nil { // a signal came before CatchSignals
		return errors.Join(endStart(), ui.ErrInterrupted)
	}
	err = f.withFixture(starting, c, io.Discard, func(_ context.Context, cl *running) error {
		if err := endStart(); err != nil {
			return err
		}
		cmd.Env = slices.DeleteFunc(os.Environ(), config.IsSetting) // one may name the object store of another cluster
		for name, value := range cl.describe().Env {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		code, err := cl.fixture.Run(ctx, cmd, signals)
		if err != nil {
			return notStarted(args[0], err)
		}
		return &ui.ExitError{Code: code, Err: context.Cause(ctx)}
	})
	return cmp.Or(endStart(), err)
}

// untilSignal returns a context that the first signal ends. end stops listening. It returns the exit code for that
// signal as an error, or nil if none has come.
func untilSignal(ctx context.Context, signals devcluster.Signals) (_ context.Context, end func() error) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	go func() {
		defer cancel()
		select {
		case sig := <-signals:
			result <- &ui.ExitError{Code: 128 + int(sig.(syscall.Signal)), Err: ui.ErrInterrupted}
		case <-ctx.Done():
			result <- nil
		}
	}()
	return ctx, sync.OnceValue(func() error {
		cancel()
		return <-result
	})
}

// notStarted has the exit code of a shell: 127 if the command does not exist, and otherwise 126.
func notStarted(name string, err error) error {
	code := 126
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, os.ErrNotExist) {
		code = 127
	}
	for errors.Unwrap(err) != nil { // the outer errors only repeat the name
		err = errors.Unwrap(err)
	}
	return &ui.ExitError{Code: code, Err: fmt.Errorf("cannot run %q: %w", name, err)}
}
