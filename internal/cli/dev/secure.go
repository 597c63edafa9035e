package dev

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/client/operate"
)

// turnOnACLs logs in with the client file of ctx and sets the ACL mode. The first user exists only a moment after the
// nodes are ready. A login before would fail, and the log would warn of it.
func turnOnACLs(ctx context.Context, dc *devcluster.Cluster, user string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var cause error
	for {
		var err error
		for _, n := range dc.Nodes { // each may get the login
			err = cmp.Or(err, findLocalUser(ctx, n.Dir, user))
		}
		if err == nil {
			err = setACLMode(ctx, "on")
		}
		if err == nil {
			return nil
		}
		if cause == nil || ctx.Err() == nil { // the last try only says that the time is over
			cause = err
		}
		if !task.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("turn on the ACLs within %.0f s: %w", limit.Seconds(), cause)
		}
	}
}

// findLocalUser returns an error if the node with this data directory knows no such user. It needs no login.
func findLocalUser(ctx context.Context, dir, name string) error {
	cl, err := (&connect.Bootstrap{Local: dir}).Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	_, err = operate.New(cl, nil).User(ctx, name)
	return err
}

func setACLMode(ctx context.Context, mode string) error {
	cl, err := (&connect.Bootstrap{}).Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	return operate.New(cl, nil).AlterSetting(ctx, kadm.SetConfig, operate.ACLMode, mode)
}

// writeSecureSteps prints the first commands for a cluster with logins.
func writeSecureSteps(out io.Writer, program, clientFile string) {
	clientFile = shortPath(clientFile)
	fmt.Fprintln(out, "Authenticate as the administrator, and create a topic and a user in another terminal:")
	fmt.Fprintf(out, "  export CHRONIK_CLIENT=%s\n", clientFile)
	fmt.Fprintf(out, "  %s topic create orders\n", program)
	fmt.Fprintf(out, "  %s user create billing --out billing.properties\n", program)
}

// shortPath returns the path from the working directory if the file is below it.
func shortPath(path string) string {
	if wd, err := os.Getwd(); err == nil {
		if short, err := filepath.Rel(wd, path); err == nil && !strings.HasPrefix(short, "..") {
			return short
		}
	}
	return path
}
