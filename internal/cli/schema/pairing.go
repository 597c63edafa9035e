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

// checkUsableRegistry refuses a registry that shows the id of another cluster, or cannot be asked for it. If the
// command converts no records, it also accepts another product, which is commonly shared between clusters.
func checkUsableRegistry(c *cobra.Command, b *connect.Bootstrap, registry *schemaclient.Client, use Use) error {
	ctx, cancel := context.WithTimeout(c.Context(), ui.Either(use == WarnOnly, warnOnlyTimeout, connect.AdminTimeout))
	defer cancel()

	id, err := registry.ClusterID(ctx)
	switch {
	case use == WarnOnly && errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the registry at %s does not answer", registry)
	case use != WarnOnly && err != nil:
		return fmt.Errorf("cannot check that the registry belongs to this cluster: %w", err)
	case id == "":
		return nil
	}
	if own, err := clusterID(c, b); err != nil || own == id {
		return err
	}

	if use == WarnOnly {
		// Only Chronik has this route. Other products may deny an unknown route, so a denial proves nothing.
		if _, err := registry.State(ctx); err != nil {
			return nil
		}
	}
	return foreignRegistry(registry, "does not", b)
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
