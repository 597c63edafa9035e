// Package schema has the commands for the schema registry.
package schema

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/clientconfig"
)

const long = "Work with the schema registry. Except for `takeover` and the findings of `verify`, the " +
	"commands also work with other registries that have Confluent's API.\n\n" +
	"Unless a flag, a profile or the environment names a registry, the commands ask the brokers for theirs. That " +
	"needs the operation DescribeConfigs on the cluster.\n\n" +
	"The client properties file can have schema.registry.url, basic.auth.user.info, bearer.auth.token and " +
	"schema.registry.ssl.*. Its credentials for Kafka are sent only over TLS to the host of a broker, " +
	"or with basic.auth.credentials.source=SASL_INHERIT."

// registryFlags select the registry of the schema commands.
type registryFlags struct {
	bootstrap connect.Bootstrap
}

// Command returns 'chronik schema' with the commands below it.
func Command() *cobra.Command {
	var f registryFlags
	c := &cobra.Command{Use: "schema", Short: "work with the schema registry", Long: long, Args: cobra.NoArgs}
	f.bootstrap.Register(c)
	c.PersistentFlags().String("registry", "", "URLs of the registry, separated by commas; default: the client "+
		"properties file, CHRONIK_REGISTRY, the profile, then the cluster's own")
	c.AddCommand(newList(&f), newShow(&f), newRegister(&f), newCheck(&f), newDelete(&f),
		newLevel(&f), newMode(&f), newVerify(&f), newTakeover(&f), newImport(&f))
	return c
}

// brokersOf returns the addresses of the cluster b.
func brokersOf(ctx context.Context, b *connect.Bootstrap) []string {
	// After an error, no host counts as a broker.
	seeds, _ := (&connect.Bootstrap{Addrs: cmp.Or(b.Addrs, connect.TargetOf(ctx).Bootstrap)}).Seeds()
	return seeds
}

// open returns a client of the selected registry. A registry from another source must belong to --bootstrap.
func (f *registryFlags) open(c *cobra.Command) (*schemaclient.Client, error) {
	if c.Flag("bootstrap").Changed {
		return OpenFor(c, &f.bootstrap, ManageSchemas)
	}
	registry, err := selectRegistry(c, &f.bootstrap, true)
	return registry.Client, err
}

// CheckURLs returns an error unless text is a valid value of --registry.
func CheckURLs(text string) error {
	_, err := schemaclient.ParseURLs(withSchemes(text, nil))
	return err
}

// describe names a registry above a question.
func describe(ctx context.Context, cl *schemaclient.Client, profile string) string {
	ctx, cancel := context.WithTimeout(ctx, connect.ConnectTimeout)
	defer cancel()
	id, _ := cl.ClusterID(ctx) // some registries do not show it
	return fmt.Sprintf("registry: %s%s, cluster id %s", ui.Either(profile == "", "", "profile "+profile+" at "), cl,
		cmp.Or(id, "unknown"))
}

// OpenAt returns a client of the registry at URLs, which belongs to the cluster with these brokers.
func OpenAt(ctx context.Context, urls, brokers string) (*schemaclient.Client, error) {
	b := &connect.Bootstrap{Addrs: brokers}
	return openRegistry("the registry", urls, connect.ClientFileOf(ctx), brokersOf(ctx, b))
}

// openRegistry returns a client with the settings of the file, which may be nil. origin names the place of the URLs.
func openRegistry(origin, urls string, file *clientconfig.File, brokers []string) (*schemaclient.Client, error) {
	if plain, err := config.Plain(urls); err == nil {
		urls = plain
	}
	servers, err := schemaclient.ParseURLs(withSchemes(urls, file))
	if err != nil {
		return nil, ui.Usagef("%s: %w", origin, err)
	}
	for i := range servers {
		s := &servers[i]
		settings, err := file.Registry(s.URL, brokers)
		if err != nil {
			return nil, err
		}
		s.TLS = settings.TLS
		if s.Authorize == nil { // a login in the URL comes first
			s.Authorize = settings.Authorize
		}
	}
	return schemaclient.New(servers), nil
}

var hostAndPort = regexp.MustCompile(`^[^/@]+:\d+$`)

// withSchemes makes a URL of each HOST:PORT in a list. It has TLS if the client file has.
func withSchemes(urls string, file *clientconfig.File) string {
	all := strings.Split(urls, ",")
	for i, one := range all {
		if addr := strings.TrimSpace(one); hostAndPort.MatchString(addr) {
			all[i] = ui.Either(file != nil && file.TLS != nil, "https://", "http://") + addr
		}
	}
	return strings.Join(all, ",")
}

// with runs do with a client of the registry, and adds advice to its error. access is the flags of 'chronik acl
// add' for the permission that do needs.
func (f *registryFlags) with(c *cobra.Command, access string, do func(context.Context, *schemaclient.Client) error,
) error {
	cl, err := f.open(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	source, _ := connect.NamedRegistry(c) // open has reported an error
	profile := ui.Either(source.External, "", connect.TargetOf(c.Context()).Profile)
	c.SetContext(ui.WithTarget(c.Context(), func(ctx context.Context) string { return describe(ctx, cl, profile) }))

	err = withRegistryGrant(c.Context(), cl, do(c.Context(), cl), access)
	switch status := schemaclient.StatusOf(err); {
	case err == nil || hint.Of(err) != "":
		return err
	case strings.HasSuffix(cl.String(), adminRegistryPath) && status == http.StatusMethodNotAllowed:
		return hint.With(err, "this change needs the registry's own address: "+unknownRegistryHint)
	}
	return hint.With(err, registryHint(err, cl.LogsIn()))
}

// loginRule is the advice for a request that has arrived without a login.
const loginRule = "authentication needs an https URL, and --client FILE or --profile NAME; if the registry's " +
	"host is not among the bootstrap servers, add " +
	"basic.auth.credentials.source=SASL_INHERIT or basic.auth.user.info=USER:PASSWORD"

const listHint = "'chronik schema list --deleted' shows the subjects and versions that you may read"

// withRegistryGrant adds the command that gives the missing permission, if err is because of one and has no advice yet.
func withRegistryGrant(ctx context.Context, cl *schemaclient.Client, err error, access string) error {
	if schemaclient.StatusOf(err) != http.StatusForbidden || access == "" || hint.Of(err) != "" {
		return err
	}
	if file := connect.ClientFileOf(ctx); file != nil && file.Mechanism != "" && !cl.LogsIn() {
		return hint.With(err, "the request had no credentials: "+loginRule)
	}
	return hint.With(err, connect.GrantHint(ctx, access))
}

// topicRight returns the flags of 'chronik acl create' for an operation on the topic of a subject. For the registry or a
// whole context, it is an operation on the cluster.
func topicRight(subject, operation string) string {
	subject = strings.TrimPrefix(subject, schemaclient.ContextOf(subject))
	if subject == "" {
		return "--cluster --operation " + operation
	}
	topic, ok := strings.CutSuffix(subject, "-value")
	if !ok {
		topic = strings.TrimSuffix(subject, "-key")
	}
	return "--topic " + topic + " --operation " + operation
}

// registryHint returns the advice on an error of a registry, or "". loggedIn is true if the request had a login.
func registryHint(err error, loggedIn bool) string {
	var (
		certificate *tls.CertificateVerificationError
		down        *schemaclient.UnavailableError
	)
	switch status := schemaclient.StatusOf(err); {
	case errors.As(err, &certificate):
		return "the URL needs a name that the registry's certificate has, and the client properties file needs its " +
			"CA in ssl.truststore.location or schema.registry.ssl.truststore.location"
	case clientconfig.NotTLS(err):
		return "the registry does not use TLS at this address: its URL begins with http://"
	case status == http.StatusUnauthorized:
		return ui.Either(loggedIn, "is the password right? 'chronik user password' sets a new one", loginRule)
	case status == http.StatusConflict:
		return "'chronik schema compatibility SUBJECT' shows and sets the compatibility level"
	case status >= http.StatusInternalServerError && !schemaclient.HasCode(err, 0):
		return "does a majority of the nodes run? 'chronik status' shows them"
	case errors.As(err, &down):
		return "does a registry run there? A node has one if registry.listen is set; 'chronik dev' prints its URLs"
	case schemaclient.HasCode(err, schemaclient.CodeNoSubject, schemaclient.CodeNoVersion, schemaclient.CodeNoSchema):
		return listHint
	case schemaclient.HasCode(err, schemaclient.CodeSubjectDeleted, schemaclient.CodeVersionDeleted):
		return "--permanent deletes it permanently"
	case schemaclient.HasCode(err, 0), errors.Is(err, schemaclient.ErrNotChronik):
		return "is the URL right? The registry of a node is at the address of its setting registry.listen"
	}
	return ""
}

// checkSubject refuses an empty first argument, for example from a variable that is not set.
func checkSubject(_ *cobra.Command, args []string) error {
	if len(args) > 0 && args[0] == "" {
		return errors.New("the subject is empty")
	}
	return nil
}

// CompleteSubjects completes the first argument with the subjects of the registry, and a second one with files.
func CompleteSubjects(c *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) == 1 && strings.Contains(c.Use, "FILE") {
		return nil, cobra.ShellCompDirectiveDefault
	}
	if len(args) > 0 || connect.ResolveTarget(c, nil) != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
	defer cancel()
	c.SetContext(ctx)
	cl, err := (&registryFlags{connect.Bootstrap{Addrs: ui.FlagValue(c, "bootstrap")}}).open(c)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	defer cl.Close()
	names, _ := cl.Subjects(ctx, false) // an error gives no names
	return ui.Completions(names), cobra.ShellCompDirectiveNoFileComp
}

// FlagValues is the annotation with the values of a flag whose name has other values in other commands.
const FlagValues = "values"

func completeFlag(c *cobra.Command, name string, values []string) {
	_ = c.Flags().SetAnnotation(name, FlagValues, values) // it fails only for an unknown flag
}

// bullets returns sentences of a registry as an indented list.
func bullets(sentences []string) string {
	var b strings.Builder
	for _, s := range sentences {
		fmt.Fprintf(&b, "  - %s\n", schemaclient.Printable(s))
	}
	return b.String()
}
