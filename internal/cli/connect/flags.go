package connect

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// RegisterTargetFlags adds --bootstrap and --client, with the names that Kafka's tools, rpk and kcat have for them.
func RegisterTargetFlags(flags *pflag.FlagSet, bootstrap, client *string) {
	flags.StringVarP(bootstrap, "bootstrap", "b", "", "addresses of one or more brokers, host:port,host:port; "+
		"default: the client properties file, CHRONIK_BOOTSTRAP, the profile, then "+DefaultBootstrap)
	flags.StringVar(client, "client", "",
		"a client properties file of Java or librdkafka, with TLS settings and credentials; default: CHRONIK_CLIENT")
	for alias, name := range map[string]string{
		"bootstrap-server": "bootstrap", "brokers": "bootstrap", "command-config": "client",
	} {
		flags.AddFlag(&pflag.Flag{
			Name: alias, Usage: "the same as --" + name, Value: flagAlias{flags.Lookup(name)}, Hidden: true,
		})
	}
}

// Register adds --bootstrap, --client and --profile to c and to the commands below it.
func (b *Bootstrap) Register(c *cobra.Command) {
	RegisterTargetFlags(c.PersistentFlags(), &b.Addrs, &b.file)
	c.PersistentFlags().String("profile", "",
		"the profile with the cluster's addresses and credentials; default: CHRONIK_PROFILE, then the current one")
}

// RegisterLocal also registers --local, for commands that need no leader of a partition: only one node answers.
func (b *Bootstrap) RegisterLocal(c *cobra.Command) {
	b.Register(c)
	c.PersistentFlags().StringVar(&b.Local, "local", "",
		"connect as a superuser to the node on this machine with this data directory")
}

// flagAlias is the value of another name of a flag. Commands see only the flag itself, which counts as given.
type flagAlias struct{ of *pflag.Flag }

func (a flagAlias) String() string {
	if a.of == nil { // pflag may print the zero value
		return ""
	}
	return a.of.Value.String()
}

func (flagAlias) Type() string { return "string" }

func (a flagAlias) Set(text string) error {
	a.of.Changed = true
	return a.of.Value.Set(text)
}
