package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/clientconfig"
)

// RegistrySource is a place that names the schema registry of a command.
type RegistrySource struct {
	// Origin names the place in messages. It is empty if nothing names a registry.
	Origin string
	// URLs may have passwords.
	URLs string
	// File has the TLS settings and the credentials for these URLs. It may be nil.
	File *clientconfig.File
	// Paired is true if the same profile or file also names the brokers, which is a deliberate choice.
	Paired bool
	// External is true for --registry and CHRONIK_REGISTRY, which need not belong to the profile in use.
	External bool
	// Warning is about a source that names another registry. It may be empty.
	Warning string
}

// NamedRegistry returns the registry that the user has named for c, which must have the flag --registry. It is the
// first of --registry, the profile, schema.registry.url in the client properties file, and CHRONIK_REGISTRY. But
// CHRONIK_REGISTRY precedes a profile unless --profile names that; see Target.
func NamedRegistry(c *cobra.Command) (RegistrySource, error) {
	t := TargetOf(c.Context())
	own, err := t.ownRegistry(!c.Flag("bootstrap").Changed)

	// Credentials go to other URLs only if the same command line asks for both.
	named := func(origin, urls string) RegistrySource {
		if t.Profile == "" || t.pinned || (own.URLs != "" && containsURLs(own.URLs, urls)) {
			return RegistrySource{Origin: origin, URLs: urls, File: t.file, External: true}
		}
		return RegistrySource{Origin: origin, URLs: urls, External: true}
	}
	if c.Flag("registry").Changed {
		return named("--registry", ui.FlagValue(c, "registry")), nil
	}

	env := named("CHRONIK_REGISTRY", os.Getenv("CHRONIK_REGISTRY"))
	agree := containsURLs(own.URLs, env.URLs) || containsURLs(env.URLs, own.URLs)
	switch {
	case err != nil || env.URLs == "":
		return own, err
	case t.Profile != "" && !t.pinned:
		env.Warning = ui.Either(agree, "", "CHRONIK_REGISTRY overrides the registry of profile "+t.Profile)
		return env, nil
	case t.pinned && !agree:
		own.Warning = "--profile " + t.Profile + " overrides CHRONIK_REGISTRY"
	case own.URLs == "":
		return env, nil
	case !agree:
		own.Warning = "schema.registry.url in " + t.file.Path + " overrides CHRONIK_REGISTRY"
	}
	return own, nil
}

// ownRegistry returns the registry of the profile, or else that of the client properties file.
func (t *Target) ownRegistry(withOwnBrokers bool) (RegistrySource, error) {
	if t.profileRegistry != "" {
		return RegistrySource{Origin: "profile " + t.Profile, URLs: t.profileRegistry, File: t.file, Paired: true}, nil
	}
	urls, err := t.file.RegistryURL()
	if urls == "" {
		return RegistrySource{File: t.file}, err
	}
	paired := withOwnBrokers && ShareBroker(t.file.Bootstrap, t.Bootstrap)
	return RegistrySource{Origin: t.file.Path + ": schema.registry.url", URLs: urls, File: t.file, Paired: paired}, nil
}

// containsURLs reports whether the list all has each URL of the list some.
func containsURLs(all, some string) bool {
	list := func(text string) []string {
		text, _ = config.Plain(text) // the caller reports a list that is not valid
		urls := config.List(text)
		for i := range urls {
			urls[i] = strings.TrimRight(urls[i], "/")
		}
		return urls
	}
	return !slices.ContainsFunc(list(some), func(u string) bool { return !slices.Contains(list(all), u) })
}

// ClusterID returns the id of the cluster.
func (b *Bootstrap) ClusterID(ctx context.Context) (string, error) {
	cl, err := b.Client(ctx)
	if err != nil {
		return "", err
	}
	defer cl.Close()
	md, err := operate.New(cl, nil).Nodes(ctx)
	return md.Cluster, err
}

// RegistryAddrs asks the brokers for the addresses of their schema registries. It also returns the cluster id, which
// the caller must compare: behind a tunnel or a published port, another registry may have such an address.
func (b *Bootstrap) RegistryAddrs(ctx context.Context) (addrs []string, clusterID string, err error) {
	cl, err := b.Client(ctx)
	if err != nil {
		return nil, "", err
	}
	defer cl.Close()
	kafka := operate.New(cl, nil)
	md, err := kafka.Nodes(ctx)
	if err != nil {
		return nil, "", err
	}

	type result struct {
		addr string
		err  error
	}
	ctx, cancel := context.WithTimeout(ctx, AskTimeout)
	defer cancel()
	err = errors.New("the cluster has no broker")
	for _, r := range task.Map(md.Brokers, func(br kadm.BrokerDetail) (r result) {
		r.addr, r.err = registryAddr(ctx, kafka, br)
		return r
	}) {
		if r.err == nil {
			addrs = append(addrs, r.addr)
		} else {
			err = r.err
		}
	}
	if len(addrs) == 0 {
		return nil, md.Cluster, WithGrant(ctx, err, "--cluster --operation DescribeConfigs")
	}
	return addrs, md.Cluster, nil
}

// registryAddr reads the address of the registry from the settings of a broker.
func registryAddr(ctx context.Context, kafka *operate.Cluster, br kadm.BrokerDetail) (string, error) {
	settings, err := kafka.Settings(ctx, br.NodeID)
	if err != nil {
		return "", fmt.Errorf("node %d: %w", br.NodeID, err)
	}
	listen, shown := settings["registry.listen"]
	host, _, _ := net.SplitHostPort(listen) // the node has checked the address
	switch {
	case !shown: // a broker of Kafka
		return "", fmt.Errorf("broker %d has no setting registry.listen", br.NodeID)
	case listen == "":
		return "", fmt.Errorf("node %d has no registry, because registry.listen is not set", br.NodeID)
	case isLoopback(host) && !isLoopback(br.Host): // from here, that would be a registry on this machine
		return "", fmt.Errorf("the registry of node %d listens only on its loopback address %s", br.NodeID, listen)
	}
	return api.Reachable(listen, net.JoinHostPort(br.Host, "0")), nil
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
