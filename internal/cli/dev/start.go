package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/clientconfig"
)

// running is a cluster of this process that is ready.
type running struct {
	*devcluster.Cluster
	fixture *devcluster.Temporary // nil with fixed ports
	control string                // the URL for faults
}

// user uses a cluster. The cluster stops when the function returns.
type user func(context.Context, *running) error

// withFixedPorts runs a cluster on the ports that follow from --base-port.
func (f *devFlags) withFixedPorts(c *cobra.Command, out io.Writer, use user) error {
	f.Published = config.InContainer()
	dc, err := devcluster.New(f.Options)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dc.Dir(), 0o755); err != nil {
		return err
	}
	lock, err := devcluster.Lock(dc.Dir())
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // the lock ends with the process anyway
	if f.ephemeral {
		if err := dc.MarkEphemeral(); err != nil {
			return err
		}
		defer dc.RemoveEphemeral()
	} else if err := dc.UnmarkEphemeral(); err != nil {
		return err
	}
	if err := dc.CheckPorts(); err != nil {
		return err
	}
	for _, reason := range dc.DropBlockedRegistries() {
		fmt.Fprintln(out, reason)
	}
	guard, err := dc.StartGuard(false)
	if err != nil {
		return err
	}
	defer guard.Close()
	defer dc.KillAll()
	err = f.start(c.Context(), &running{Cluster: dc}, out, c.ErrOrStderr(), use)
	if c.Context().Err() != nil {
		return errors.Join(err, dc.StopAll())
	}
	return err
}

// readyLimit is how long the nodes may need to start.
const readyLimit = time.Minute

// start starts the nodes, and calls use when they are ready. It writes a line for each node to out. The caller stops
// the nodes.
func (f *devFlags) start(ctx context.Context, cl *running, out, errw io.Writer, use user) error {
	// The nodes would refuse an unknown variable, unless they get none.
	if err := config.CheckVariables(os.Environ()); err != nil && !cl.Isolated {
		return err
	}
	for _, unknown := range config.UnknownVariables(os.Environ()) {
		warn(errw, "%s", unknown)
	}
	f.secure = f.secure || cl.Secure()
	if f.secure {
		ui.Warn(errw, devcluster.SecureWarnings(f.Set)...)
		if err := cl.MakeSecure(); err != nil {
			return err
		}
	}
	if err := cl.StartAll(); err != nil {
		return err
	}
	err := cl.WaitReady(ctx, out, readyLimit)
	if err == nil {
		err = f.setUp(ctx, cl, out, errw)
	}
	switch {
	case errors.Is(context.Cause(ctx), devcluster.ErrParentEnded):
		return devcluster.ErrParentEnded
	case ctx.Err() != nil:
		return ui.ErrInterrupted
	case err != nil:
		return err
	}
	port := 0
	if cl.fixture == nil {
		port = f.BasePort + 99 // after the Kafka ports of 99 nodes
	}
	control, err := cl.ServeControl(port, func(text string) { ui.Warn(errw, text) })
	if err != nil {
		return err
	}
	defer cl.warnOfUnusedErrors(errw)
	defer control.Close()
	cl.control = control.URL
	return use(ctx, cl)
}

// warnOfUnusedErrors names the injected errors that no reset has reported.
func (cl *running) warnOfUnusedErrors(w io.Writer) {
	unused, err := cl.UnusedErrors()
	if err != nil {
		warn(w, "cannot tell whether the injected errors have fired: %v", err)
	}
	ui.Warn(w, devcluster.Sentences(unused)...)
}

// setUp takes the steps between ready nodes and a ready cluster.
func (f *devFlags) setUp(ctx context.Context, cl *running, out, errw io.Writer) error {
	if cl.fixture != nil {
		if err := cl.fixture.CheckDisk(ctx); err != nil {
			return hint.With(err, "free space, or choose another disk with TMPDIR or --data-dir")
		}
	}
	if f.secure {
		admin, err := clientconfig.Read(cl.ClientFile())
		if err != nil {
			return err
		}
		ctx = connect.WithClientFile(ctx, admin)
		limit := 10 * time.Second
		if cl.fixture != nil { // it cannot go on without them, and the machine of a test may be busy
			limit = readyLimit
		}
		switch err := turnOnACLs(ctx, cl.Cluster, admin.User, limit); {
		case err != nil && cl.fixture != nil:
			return err
		case err != nil: // the password may have changed since the first start
			fmt.Fprintf(out, "The ACLs may be off: %s\n", kafkaerr.Text(err))
		}
	}
	for _, file := range f.files {
		if err := file.Load(ctx, cl.Bootstrap(), cl.RegistryURLs(), errw); err != nil {
			return err
		}
	}
	return nil
}

// apiVersion rises when the packages in testkit need something new from 'chronik dev'. They refuse a lower one.
const apiVersion = 1

// description is the line that --json prints.
type description struct {
	APIVersion int               `json:"api_version"`
	Bootstrap  string            `json:"bootstrap"`
	Registry   string            `json:"registry"`
	Admin      string            `json:"admin"`
	Control    string            `json:"control"`
	Dir        string            `json:"dir"`
	PID        int               `json:"pid"`
	ClientFile string            `json:"client_file,omitempty"`
	Nodes      []nodeDescription `json:"nodes"`
	Env        map[string]string `json:"env"`
}

type nodeDescription struct {
	ID       int    `json:"id"`
	PID      int    `json:"pid"`
	Kafka    string `json:"kafka"`
	Admin    string `json:"admin"`
	Registry string `json:"registry"`
}

func (cl *running) describe() description {
	d := description{
		APIVersion: apiVersion, Bootstrap: cl.Bootstrap(), Control: cl.control, Dir: cl.Dir(), PID: os.Getpid(),
	}
	url := func(addr string) string { return ui.Either(addr == "", "", cl.AdminScheme()+"://"+addr) }
	for _, n := range cl.Nodes {
		d.Nodes = append(d.Nodes, nodeDescription{n.ID, n.PID, n.Kafka, url(n.Admin), url(n.Registry)})
		d.Admin, d.Registry = cmp.Or(d.Admin, url(n.Admin)), cmp.Or(d.Registry, url(n.Registry))
	}
	if cl.Secure() {
		d.ClientFile = cl.ClientFile()
	}
	// An empty value replaces one that would lead to another cluster.
	d.Env = map[string]string{
		"KAFKA_BOOTSTRAP_SERVERS": d.Bootstrap, "SCHEMA_REGISTRY_URL": d.Registry,
		"CHRONIK_BOOTSTRAP": d.Bootstrap, "CHRONIK_REGISTRY": cl.RegistryURLs(), "CHRONIK_CLIENT": d.ClientFile,
		"CHRONIK_DEV_URL": d.Control, dirVariable: d.Dir, "CHRONIK_PROFILE": "",
	}
	return d
}
