package schema

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
)

// defaultRegistry is the registry of the node at DefaultBootstrap.
const defaultRegistry = "127.0.0.1:8081"

const unknownRegistryHint = "name it with --registry URL, in the profile, with schema.registry.url in the client " +
	"properties file, or with CHRONIK_REGISTRY"

// selected is the registry of a command.
type selected struct {
	*schemaclient.Client
	// source is the place that names it. It has no origin for the default, and for a registry that was discovered.
	source connect.RegistrySource
	// discovered is true if the brokers have named it, so that it is known to be theirs.
	discovered bool
}

// selectRegistry returns the registry that the user has named for c, or else that of the cluster b. Only with discover
// does it ask the brokers.
func selectRegistry(c *cobra.Command, b *connect.Bootstrap, discover bool) (selected, error) {
	ctx := c.Context()
	source, err := connect.NamedRegistry(c)
	if err != nil {
		return selected{}, err
	}
	if source.Warning != "" && discover {
		ui.Warn(c.ErrOrStderr(), source.Warning)
	}
	brokers := brokersOf(ctx, b)
	if source.Origin != "" {
		cl, err := openRegistry(source.Origin, source.URLs, source.File, brokers)
		return selected{Client: cl, source: source}, err
	}

	// With another cluster, the default would change the schemas of the wrong one.
	isDefault := connect.TargetOf(ctx).Profile == "" &&
		(slices.Contains(brokers, connect.DefaultBootstrap) || slices.Contains(brokers, "localhost:9092"))
	unknown := "the registry of the cluster at " + strings.Join(brokers, ",") + " is not known"
	err = hint.With(ui.Usagef("%s", unknown), unknownRegistryHint)
	if discover && (!isDefault || !isListening(ctx, defaultRegistry)) {
		cl, cause := discoverRegistry(ctx, b, brokers)
		if cause == nil {
			return selected{Client: cl, discovered: true}, nil
		}
		advice := unknownRegistryHint
		if own := hint.Of(cause); own != "" {
			advice = own + ". If you know the registry, " + advice
		}
		err = hint.With(ui.Usagef("%s: %w", unknown, cause), advice)
	}
	if !isDefault {
		return selected{}, err
	}
	cl, err := openRegistry("the default", defaultRegistry, source.File, brokers)
	return selected{Client: cl}, err
}

func isListening(ctx context.Context, addr string) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr)
	return err == nil && conn.Close() == nil
}

// discoverRegistry returns the registries that the brokers name, as far as they show the id of their cluster.
func discoverRegistry(ctx context.Context, b *connect.Bootstrap, brokers []string) (*schemaclient.Client, error) {
	addrs, clusterID, err := b.RegistryAddrs(ctx)
	if err != nil {
		return nil, err
	}

	// The nodes' own hosts count as brokers: they get the credentials for Kafka anyway.
	open := func(addrs ...string) (*schemaclient.Client, error) {
		return openRegistry("registry.listen", strings.Join(addrs, ","), connect.ClientFileOf(ctx),
			slices.Concat(brokers, addrs))
	}
	askCtx, cancel := context.WithTimeout(ctx, connect.AskTimeout)
	defer cancel()
	errs := task.Map(addrs, func(addr string) error {
		cl, err := open(addr)
		if err != nil {
			return err
		}
		defer cl.Close()
		id, err := cl.ClusterID(askCtx)
		switch {
		case err != nil:
			return hint.With(fmt.Errorf("registry.listen leads to %s: %w", addr, err), registryHint(err, cl.LogsIn()))
		case id != clusterID:
			return fmt.Errorf("registry.listen leads to %s, where another cluster or service answers", addr)
		}
		return nil
	})

	var verified []string
	for i, addr := range addrs {
		if errs[i] == nil {
			verified = append(verified, addr)
		}
	}
	if len(verified) > 0 {
		return open(verified...)
	}

	// A container may publish the registry at another port than that of registry.listen, or not at all.
	if cl, err := registryAtAdminAddress(ctx, b, brokers); err == nil {
		return cl, nil
	}
	return nil, errs[0]
}

// registryAtAdminAddress is for nodes whose registry is not at registry.listen. Their admin API reads, checks and
// registers schemas; other changes need the registry's own address.
func registryAtAdminAddress(ctx context.Context, b *connect.Bootstrap, brokers []string) (*schemaclient.Client, error) {
	cluster, err := b.Outline(ctx)
	if err != nil {
		return nil, err
	}
	node := cluster.NodeByID(cluster.Node)
	if node == nil || node.Admin == "" {
		return nil, errors.New("the node has no admin address")
	}
	file := connect.ClientFileOf(ctx)
	cl, err := openRegistry("admin.listen", withSchemes(node.Admin, file)+adminRegistryPath, file,
		slices.Concat(brokers, []string{node.Admin}))
	if err != nil {
		return nil, err
	}

	// The nodes may have no registry.
	if _, err := cl.Subjects(ctx, false); err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}

// adminRegistryPath is where the admin API serves the registry.
const adminRegistryPath = "/v1/registry"
