package schema

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
)

// Use is the purpose for which a command needs the registry of its cluster.
type Use int

const (
	// WarnOnly is for a command that works without a registry, too.
	WarnOnly Use = iota
	// ConvertRecords encodes or decodes records.
	ConvertRecords
	// ManageSchemas treats the schemas as a part of the cluster, and may change them.
	ManageSchemas
)

// warnOnlyTimeout keeps a registry that does not answer from delaying a command that does not need it.
const warnOnlyTimeout = 3 * time.Second

const nameItHint = "name the registry with --registry URL; it may then belong to any cluster"

// OpenFor returns the registry that c uses together with the cluster b. c must have the flag --registry.
//
// A schema id has a meaning only in its registry. So unless the flag or the brokers name the registry, OpenFor compares
// its cluster id with that of b.
func OpenFor(c *cobra.Command, b *connect.Bootstrap, use Use) (*schemaclient.Client, error) {
	// Discovery would cost each producer of plain bytes a request that its ACLs usually deny.
	found, err := selectRegistry(c, b, use != WarnOnly)
	registry := found.Client
	if err != nil || found.discovered || c.Flag("registry").Changed {
		return registry, err
	}

	if use == ManageSchemas {
		err = checkOwnRegistry(c, b, registry)
	} else if !found.source.Paired {
		err = checkUsableRegistry(c, b, registry, use)
	}
	if err != nil {
		registry.Close()
		return nil, err
	}
	return registry, nil
}

// checkOwnRegistry refuses each registry that may belong to another cluster.
func checkOwnRegistry(c *cobra.Command, b *connect.Bootstrap, registry *schemaclient.Client) error {
	id, err := registry.ClusterID(c.Context())
	if err != nil || (id == "" && !c.Flag("bootstrap").Changed) {
		return err
	}
	if own, err := clusterID(c, b); err != nil || own == id {
		return err
	}
	return foreignRegistry(registry, ui.Either(id == "", "may not", "does not"), b)
}

// checkUsableRegistry refuses only the registry of another Chronik cluster. Other products are commonly shared between
// clusters, or stay in use after a migration.
func checkUsableRegistry(c *cobra.Command, b *connect.Bootstrap, registry *schemaclient.Client, use Use) error {
	ctx, cancel := context.WithTimeout(c.Context(), ui.Either(use == WarnOnly, warnOnlyTimeout, connect.AdminTimeout))
	defer cancel()
	warn := func(format string, args ...any) {
		if use != WarnOnly && c.Context().Err() == nil {
			ui.Warn(c.ErrOrStderr(), fmt.Sprintf(format, args...))
		}
	}

	id, err := registry.ClusterID(ctx)
	if use == WarnOnly && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the registry at %s does not answer", registry)
	}
	if err != nil {
		warn("cannot check that the registry belongs to this cluster: %v", err)
	}
	if id == "" {
		return nil
	}
	if own, err := clusterID(c, b); err != nil || own == id {
		return err
	}

	// Only Chronik has this route. Other products may deny an unknown route, so a denial proves nothing.
	if _, err := registry.State(ctx); err == nil {
		return foreignRegistry(registry, "does not", b)
	}
	warn("the registry at %s belongs to the cluster %s, and not to that at %s; if this is intended, name it with "+
		"--registry, or in the client properties file beside bootstrap.servers", registry, id, b.Addrs)
	return nil
}

func foreignRegistry(registry *schemaclient.Client, verb string, b *connect.Bootstrap) error {
	err := fmt.Errorf("the registry at %s %s belong to the cluster at %s", registry, verb, b.Addrs)
	return hint.With(err, nameItHint)
}

func clusterID(c *cobra.Command, b *connect.Bootstrap) (string, error) {
	ctx, cancel := context.WithTimeout(c.Context(), connect.AdminTimeout)
	defer cancel()
	return b.ClusterID(ctx)
}
