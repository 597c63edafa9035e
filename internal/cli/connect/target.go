package connect

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/security/clientconfig"
)

// Target is the cluster that the flags, the environment and the profiles select for a command.
//
// The brokers come from the first of these:
//
//  1. --bootstrap or --profile
//  2. bootstrap.servers in the file of --client, or else of CHRONIK_CLIENT
//  3. CHRONIK_BOOTSTRAP
//  4. the profile of CHRONIK_PROFILE, or else the current one
//  5. DefaultBootstrap
//
// A profile counts as a whole or not at all, so that its credentials never go to the addresses of another source.
// --profile hides the environment. Without it, --bootstrap, --client, --admin, --local, CHRONIK_BOOTSTRAP and
// CHRONIK_CLIENT each hide the profile: a command line that is older than profiles keeps its meaning.
type Target struct {
	// Bootstrap is the addresses of brokers, separated by commas.
	Bootstrap string
	// Profile is the name of the profile in use, or empty.
	Profile string

	file            *clientconfig.File
	pinned          bool   // --profile names the profile
	profileRegistry string // the registry of the profile in use
	warnings        []string
}

// targetFlags are the flags that select a cluster. direct is --admin or --local, if one of them is given.
type targetFlags struct{ profile, bootstrap, client, direct string }

type targetKey struct{}

// TargetOf returns the target of the command with this context. Code that no client command runs has no profile.
func TargetOf(ctx context.Context) *Target {
	if t, ok := ctx.Value(targetKey{}).(*Target); ok {
		return t
	}
	t := &Target{file: ClientFileOf(ctx)}
	t.Bootstrap, _ = bootstrapOf(t.file)
	return t
}

// ResolveTarget resolves the Target of a client command before it runs, and reads its client properties file. It warns
// of sources that contradict each other.
func ResolveTarget(c *cobra.Command, _ []string) error {
	if c.Flag("client") == nil {
		return nil
	}
	flags, err := targetFlagsOf(c)
	if err != nil {
		return err
	}
	t := &Target{Bootstrap: DefaultBootstrap}
	if flags.direct != "--local" {
		if t, err = resolve(flags); err != nil {
			return err
		}
		if err := t.checkVariables(flags); err != nil {
			return err
		}
		t.warnOfFile(c)
	}
	ui.Warn(c.ErrOrStderr(), t.warnings...)

	b := &Bootstrap{Addrs: t.Bootstrap, Local: ui.FlagValue(c, "local")}
	ctx := context.WithValue(WithClientFile(c.Context(), t.file), targetKey{}, t)
	c.SetContext(ui.WithTarget(ctx, b.describe))
	return nil
}

func targetFlagsOf(c *cobra.Command) (targetFlags, error) {
	given := func(name string) bool { return c.Flag(name) != nil && c.Flag(name).Changed }
	flags := targetFlags{
		profile: ui.FlagValue(c, "profile"), bootstrap: ui.FlagValue(c, "bootstrap"), client: ui.FlagValue(c, "client"),
	}
	for _, name := range []string{"admin", "local"} {
		if ui.FlagValue(c, name) != "" {
			flags.direct = "--" + name
		}
	}

	switch {
	case flags.direct == "--local" && (given("client") || given("bootstrap") || given("profile")):
		return flags, ui.Usagef("--local connects to the node on this machine: --profile, --client and --bootstrap " +
			"are not possible")
	case given("profile") && flags.bootstrap != "":
		return flags, hint.With(ui.Usagef("--profile and --bootstrap exclude each other"),
			"a profile's credentials go only to its own addresses; use --bootstrap with --client FILE")
	}
	return flags, nil
}

// resolve applies the order of precedence.
func resolve(flags targetFlags) (*Target, error) {
	if flags.profile != "" {
		return pinnedTarget(flags)
	}
	client := cmp.Or(flags.client, os.Getenv("CHRONIK_CLIENT"))
	if flags.bootstrap+flags.direct+client+os.Getenv("CHRONIK_BOOTSTRAP") == "" {
		switch name, err := DefaultProfile(); {
		case err != nil:
			return nil, err
		case name != "":
			return profileTarget(name, "")
		}
	}

	t := &Target{Bootstrap: flags.bootstrap}
	if client != "" {
		var err error
		if t.file, err = clientconfig.Read(client); err != nil {
			return nil, err
		}
	}
	if t.Bootstrap != "" {
		return t, nil
	}
	var source string
	t.Bootstrap, source = bootstrapOf(t.file)
	if flags.direct == "" {
		if err := t.checkFallback(); err != nil {
			return nil, err
		}
		t.warnOfOverride(source, "CHRONIK_BOOTSTRAP", os.Getenv("CHRONIK_BOOTSTRAP"))
		t.warnOfHiddenProfile(flags, source)
	}
	return t, nil
}

// bootstrapOf returns the brokers of a command without --bootstrap and without a profile, and their source. That is
// empty for the default. file may be nil.
func bootstrapOf(file *clientconfig.File) (addrs, source string) {
	if file != nil && file.Bootstrap != "" {
		return file.Bootstrap, "bootstrap.servers in " + file.Path
	}
	if addrs := os.Getenv("CHRONIK_BOOTSTRAP"); addrs != "" {
		return addrs, "CHRONIK_BOOTSTRAP"
	}
	return DefaultBootstrap, ""
}

// DefaultProfile returns the name of the profile for a command that selects no cluster, or "". An empty
// CHRONIK_PROFILE turns the current profile off.
func DefaultProfile() (string, error) {
	if name, set := os.LookupEnv("CHRONIK_PROFILE"); set {
		return strings.TrimSpace(name), nil
	}
	all, err := ReadProfiles()
	if err != nil {
		return "", err
	}
	return all.Current, nil
}

// MayUseProfile reports whether a command without flags may go to the cluster of a profile.
func MayUseProfile() bool {
	name, err := DefaultProfile()
	return name != "" || err != nil
}

// DefaultProfileWarnings returns what keeps a command without flags from using the default profile.
func DefaultProfileWarnings() []string {
	t, err := resolve(targetFlags{})
	if err != nil {
		return []string{err.Error()}
	}
	return t.warnings
}

func readProfile(name string) (Profile, error) {
	all, err := ReadProfiles()
	if err != nil {
		return Profile{}, err
	}
	return all.Get(name)
}

// profileTarget returns the target of a profile. client, unless empty, replaces its client properties file.
func profileTarget(name, client string) (*Target, error) {
	p, err := readProfile(name)
	if err != nil {
		return nil, err
	}
	t := &Target{Bootstrap: p.Bootstrap, Profile: name, profileRegistry: p.Registry}
	switch {
	case client != "":
		t.file, err = clientconfig.Read(client)
	case p.Client != "":
		if t.file, err = clientconfig.ReadStored(p.Client); err != nil {
			err = hint.With(fmt.Errorf("profile %s: %w", name, err),
				"correct the file, or delete the profile and create it again")
		}
	}
	return t, err
}

// pinnedTarget returns the target of --profile.
func pinnedTarget(flags targetFlags) (*Target, error) {
	t, err := profileTarget(flags.profile, flags.client)
	if err != nil {
		return nil, err
	}
	t.pinned = true

	source := "--profile " + t.Profile
	t.warnOfOverride(source, "CHRONIK_BOOTSTRAP", os.Getenv("CHRONIK_BOOTSTRAP"))
	if flags.client != "" {
		t.warnOfOverride(source, "bootstrap.servers in "+t.file.Path, t.file.Bootstrap)
	} else if os.Getenv("CHRONIK_CLIENT") != "" {
		t.warnings = append(t.warnings, source+" overrides CHRONIK_CLIENT")
	}
	return t, nil
}

// warnOfOverride adds a warning if the source that has lost names other brokers.
func (t *Target) warnOfOverride(winner, loser, addrs string) {
	if len(seedsOf(addrs)) > 0 && !ShareBroker(t.Bootstrap, addrs) {
		t.warnings = append(t.warnings, fmt.Sprintf("%s (%s) overrides %s (%s)", winner, brokerList(t.Bootstrap),
			loser, brokerList(addrs)))
	}
}

// warnOfHiddenProfile adds a warning if the user may expect the default profile, and gets something else.
func (t *Target) warnOfHiddenProfile(flags targetFlags, source string) {
	// The command does not depend on the profiles, so a broken file does not stop it.
	name, _ := DefaultProfile()
	p, err := readProfile(name)
	if name == "" || err != nil {
		return
	}

	namedByFlag := flags.client != "" && t.file.Bootstrap != ""
	switch {
	case source == "":
		t.warnings = append(t.warnings, fmt.Sprintf("%s overrides profile %s, and %s has no bootstrap.servers: "+
			"using %s", ui.Either(flags.client != "", "--client", "CHRONIK_CLIENT"), name, t.file.Path, t.Bootstrap))
	case ShareBroker(t.Bootstrap, p.Bootstrap) && t.file == nil && p.Client != "":
		t.warnings = append(t.warnings, source+" overrides profile "+name+", so its credentials are not used")
	case !namedByFlag:
		t.warnOfOverride(source, "profile "+name, p.Bootstrap)
	}
}

// seedsOf returns the addresses in a list. A list that is not valid has none.
func seedsOf(addrs string) []string {
	addrs, _ = config.Plain(addrs)
	return slices.DeleteFunc(config.List(clientconfig.WithoutProtocols(addrs)), func(s string) bool { return s == "" })
}

func brokerList(addrs string) string { return strings.Join(seedsOf(addrs), ",") }

// ShareBroker reports whether two lists of addresses have one in common, and thus name the same cluster.
func ShareBroker(a, b string) bool {
	canonical := func(addr string) string {
		if !strings.Contains(addr, ":") {
			addr += ":9092"
		}
		if port, ok := strings.CutPrefix(strings.ToLower(addr), "localhost:"); ok {
			return "127.0.0.1:" + port
		}
		return strings.ToLower(addr)
	}
	return slices.ContainsFunc(seedsOf(a), func(x string) bool {
		return slices.ContainsFunc(seedsOf(b), func(y string) bool { return canonical(x) == canonical(y) })
	})
}

// describe names the cluster above a question. Its id tells two clusters at the same address apart, as behind a tunnel.
func (b *Bootstrap) describe(ctx context.Context) string {
	place := ui.Either(b.Local == "", brokerList(b.Addrs), "the node in "+b.Local)
	if name := TargetOf(ctx).Profile; name != "" {
		place = "profile " + name + " at " + place
	}

	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()
	id, _ := b.ClusterID(ctx) // the step itself reports an unreachable cluster
	return fmt.Sprintf("cluster: %s, id %s", place, cmp.Or(id, "unknown"))
}
