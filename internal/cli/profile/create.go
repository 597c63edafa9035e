package profile

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/security/clientconfig"
)

const createLong = "Create a profile. One broker's address is enough: commands find the other brokers, the admin " +
	"API and the schema registry through it.\n\n" +
	"The profile stores the path of the client properties file, and no credentials. The command does not connect " +
	"to the cluster, and does not change the current profile."

func newCreate() *cobra.Command {
	var p connect.Profile
	var out ui.Result
	c := &cobra.Command{
		Use: "create NAME", Short: "create a profile", Long: createLong, Args: cobra.ExactArgs(1),
		Example: "  chronik profile create staging --bootstrap 10.0.1.1:9092\n" +
			"  chronik profile create prod --bootstrap 10.0.0.1:9092,10.0.0.2:9092 --client admin.properties",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, args []string) error {
			name := args[0]
			if err := connect.CheckProfileName(name); err != nil {
				return ui.Usagef("%w", err)
			}
			if err := prepare(c, &p); err != nil {
				return err
			}
			err := connect.UpdateProfiles(func(all *connect.Profiles) error {
				if all.Missing(name) == nil {
					return hint.With(fmt.Errorf("profile %s already exists", name),
						"to replace it, run 'chronik profile delete "+name+"' first")
				}
				all.ByName[name] = p
				return nil
			})
			if err != nil {
				return err
			}
			return out.Print(c.OutOrStdout(), rowOf(name, p, false),
				"created profile %s; select it with --profile or 'chronik profile use %s'", name, name)
		},
	}
	connect.RegisterTargetFlags(c.Flags(), &p.Bootstrap, &p.Client)
	c.Flag("bootstrap").Usage = "addresses of one or more brokers, host:port,host:port; default: those in --client"
	c.Flag("client").Usage = "a client properties file of Java or librdkafka, with TLS settings and credentials"
	c.Flags().StringVar(&p.Registry, "registry", "",
		"URLs of the schema registry, separated by commas; default: those in --client, then the cluster's own")
	out.Register(c)
	return c
}

// prepare checks the flags, and gives them the form that works from any directory.
func prepare(c *cobra.Command, p *connect.Profile) error {
	inFile := ""
	if p.Client != "" {
		file, err := clientconfig.ReadStored(p.Client)
		if err != nil {
			return err
		}
		if p.Client, err = filepath.Abs(p.Client); err != nil {
			return err
		}
		inFile = file.Bootstrap
		ui.Warn(c.ErrOrStderr(), file.Warnings...)
	}
	if p.Bootstrap = cmp.Or(p.Bootstrap, inFile); p.Bootstrap == "" {
		return ui.Usagef("--bootstrap is missing: want the address of a broker")
	}
	if err := p.Check(); err != nil {
		return ui.Usagef("%w", err)
	}

	seeds, err := (&connect.Bootstrap{Addrs: p.Bootstrap}).Seeds()
	if err != nil {
		return err
	}
	p.Bootstrap = strings.Join(seeds, ",")
	if err := kgo.ValidateOpts(kgo.SeedBrokers(seeds...)); err != nil {
		return ui.Usagef("--bootstrap %s: %w", p.Bootstrap, err)
	}
	if p.Registry != "" {
		if err := schema.CheckURLs(p.Registry); err != nil {
			return ui.Usagef("--registry: %w", err)
		}
	}

	if inFile != "" && !connect.ShareBroker(p.Bootstrap, inFile) {
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("--bootstrap (%s) overrides bootstrap.servers in %s (%s)", p.Bootstrap,
			p.Client, inFile))
	}
	return nil
}
