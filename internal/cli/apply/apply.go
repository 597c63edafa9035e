package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/cli/connect"
	schemacli "chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/acl"
)

const applyLong = "Give the cluster the topics, settings, schemas, ACLs and quotas of a YAML file. docs/reference/apply-file.md " +
	"describes the file, and `chronik export` prints that of a cluster.\n\n" +
	"The command first checks the whole file against the cluster. After an error it changes nothing. Then it " +
	"prints the differences, and makes the changes. It removes nothing without `--prune`.\n\n" +
	"At a terminal, it asks before it removes anything, and before a change with a warning, such as a lower retention."

// codeDiffers is the exit code of --check if the cluster differs from the file.
const codeDiffers = 3

// clusterFlags select a cluster and its registry.
type clusterFlags struct {
	bootstrap connect.Bootstrap
}

func (f *clusterFlags) register(c *cobra.Command) {
	f.bootstrap.Register(c)
	c.Flags().String("registry", "", "URLs of the schema registry, separated by commas; "+
		"default: as for 'chronik schema'")
}

func (f *clusterFlags) with(c *cobra.Command, do func(*target) error) error {
	return withTarget(c.Context(), &f.bootstrap, func() (*schemaclient.Client, error) {
		return schemacli.OpenFor(c, &f.bootstrap, schemacli.ManageSchemas)
	}, do)
}

// withTarget calls do with a cluster. Its registry is opened only if do needs it.
func withTarget(
	ctx context.Context, b *connect.Bootstrap, open func() (*schemaclient.Client, error), do func(*target) error,
) error {
	client, err := b.Client(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	var registry *schemaclient.Client
	to := &target{cluster: operate.New(client, nil), user: userOf(ctx)}
	if err := to.cluster.CatchUp(ctx); err != nil {
		return err
	}
	to.openRegistry = func() (_ *schemaclient.Client, err error) {
		if registry == nil {
			registry, err = open()
		}
		return registry, err
	}
	err = do(to)
	if registry != nil {
		registry.Close()
	}
	return err
}

// userOf returns the name of the command's user, or "" if a certificate or a token has it.
func userOf(ctx context.Context) string {
	f := connect.ClientFileOf(ctx)
	if f != nil && (f.Mechanism != "" || (f.TLS != nil && len(f.TLS.Certificates) > 0)) {
		return f.User
	}
	return acl.UserName(acl.Anonymous)
}

type applyFlags struct {
	clusterFlags
	paths, prune  []string
	dryRun, check bool
	out           ui.Result
	consent       ui.Consent
	short         ui.ShortRetention
}

// Command returns 'chronik apply'.
func Command() *cobra.Command {
	var f applyFlags
	c := &cobra.Command{
		Use: "apply -f FILE", Short: "give the cluster the topics, settings, schemas, ACLs and quotas of a file",
		Long: applyLong, Args: cobra.NoArgs, PreRunE: f.checkFlags,
		RunE: func(c *cobra.Command, _ []string) error {
			file, err := read(c.InOrStdin(), f.paths[0], false)
			if err != nil {
				return err
			}
			return f.with(c, func(to *target) error { return f.run(c, file, to) })
		},
	}
	f.register(c)
	c.Flags().StringArrayVarP(&f.paths, "file", "f", nil, "the YAML file; - is standard input")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "only check the file and print the differences")
	c.Flags().BoolVar(&f.check, "check", false, "like --dry-run, with the exit code 3 if there are differences")
	c.Flags().StringSliceVar(&f.prune, "prune", nil, "also remove what the file lacks, in the parts that it has; "+
		"--prune=KIND,KIND limits that to these kinds")
	c.Flag("prune").NoOptDefVal = strings.Join(pruneKinds, ",")
	f.out.Register(c)
	f.consent.Register(c)
	f.short.Register(c)
	return c
}

func (f *applyFlags) checkFlags(*cobra.Command, []string) error {
	if len(f.paths) != 1 || f.paths[0] == "" {
		return errors.New("want one file: -f FILE")
	}
	return checkKinds("--prune", f.prune, pruneKinds)
}

func checkKinds(flag string, given, known []string) error {
	for _, kind := range given {
		if !slices.Contains(known, kind) {
			return fmt.Errorf("%s=%s: want some of %s", flag, kind, strings.Join(known, ", "))
		}
	}
	return nil
}

func (f *applyFlags) run(c *cobra.Command, file *File, to *target) error {
	to.prune, f.consent.InputIsData = f.prune, f.paths[0] == "-" || f.paths[0] == "/dev/stdin"
	dryRun, text := f.dryRun || f.check, c.OutOrStdout()
	if f.out.JSON {
		text = c.ErrOrStderr()
	}

	var notes []string
	show := func(p *plan) (string, error) {
		changes, asks := p.changes(), false
		for _, one := range changes {
			one.State, asks = statePlanned, asks || len(one.Warnings) > 0 || one.removes()
		}
		// The command makes only changes that it has printed.
		if _, err := io.WriteString(text, diff(changes)); err != nil && !dryRun {
			return "", errors.New("nothing was changed, because the differences cannot be printed: " + err.Error())
		}
		notes = append([]string{}, p.notes...)
		p.writeNotes(c.ErrOrStderr())
		if err := f.short.Confirm(c, p.shortRetentions, dryRun); err != nil {
			return "", err
		}
		return ui.Either(asks && !dryRun, "make "+ui.Counted(len(changes), "change"), ""), nil
	}
	p, err := ui.Confirm(c, &f.consent, func() (*plan, error) { return newPlan(c.Context(), file, to) }, show)
	if err != nil {
		return err
	}

	changes := p.changes()
	count := ui.Counted(len(changes), "change")
	summary := "made " + count
	switch {
	case len(changes) == 0:
		summary = "nothing to change"
	case dryRun:
		summary = "would make " + count
	default:
		err = p.run(c.Context(), c.ErrOrStderr())
	}
	notes = append(notes, p.notes...)
	p.writeNotes(c.ErrOrStderr())
	if err != nil {
		summary = ""
		writeStates(text, changes)
	}
	value := map[string]any{"dry_run": dryRun, "changes": changes, "notes": notes}
	err = cmp.Or(err, f.out.Print(c.OutOrStdout(), value, "%s", summary))
	if f.check && len(changes) > 0 {
		return &ui.ExitError{Code: codeDiffers}
	}
	return err
}

// Load applies the file with its sample records to a cluster of 'chronik dev'. bootstrap and registry are lists with
// commas, and registry may be empty. The client file is that of ctx. Notes and a summary go to log.
func (f *File) Load(ctx context.Context, bootstrap, registry string, log io.Writer) error {
	b := &connect.Bootstrap{Addrs: bootstrap}
	open := func() (*schemaclient.Client, error) {
		if registry == "" {
			return nil, errors.New(f.path + " needs a schema registry, and the cluster has none")
		}
		return schemacli.OpenAt(ctx, registry, bootstrap)
	}
	return withTarget(ctx, b, open, func(to *target) error {
		to.producer = func(opts ...kgo.Opt) (*kgo.Client, error) { return b.Client(ctx, opts...) }
		p, err := newPlan(ctx, f, to)
		if err != nil {
			return err
		}
		for _, c := range p.changes() {
			if len(p.present) > 0 && len(c.Warnings) > 0 { // a new cluster has nothing to lose
				fmt.Fprint(log, diff([]*change{c}))
			}
		}
		p.writeNotes(log)
		if err := p.run(ctx, log); err != nil {
			writeStates(log, p.changes())
			return err
		}
		fmt.Fprintf(log, "applied %s: %s\n", f.path, ui.Counted(len(p.changes()), "change"))
		return nil
	})
}
