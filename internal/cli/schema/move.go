package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/clientconfig"
)

// otherRegistry is the flags that name a second registry. It never gets the login of the first one.
type otherRegistry struct {
	flag       string
	urls, file string
}

func (o *otherRegistry) register(c *cobra.Command, usage string) {
	c.Flags().StringVar(&o.urls, o.flag, "", usage)
	c.Flags().StringVar(&o.file, o.flag+"-client", "",
		"a client properties file with TLS and credentials for --"+o.flag)
}

func (o *otherRegistry) open(warnings io.Writer) (cl *schemaclient.Client, err error) {
	if o.file == "" {
		return openRegistry("--"+o.flag, o.urls, nil, nil)
	}
	file, err := clientconfig.Read(o.file)
	if err != nil {
		return nil, err
	}
	ui.Warn(warnings, file.Warnings...)
	return openRegistry("--"+o.flag, o.urls, file, config.List(file.Bootstrap))
}

// contents reads the other registry. The advice on its errors names its own flags.
func (o *otherRegistry) contents(ctx context.Context, cl *schemaclient.Client) (*schemaclient.Contents, error) {
	all, err := cl.Contents(ctx)
	if err != nil {
		return nil, hint.With(err, fmt.Sprintf("is --%s right? --%[1]s-client names a file with "+
			"basic.auth.user.info=USER:PASSWORD and schema.registry.ssl.truststore.location=CA", o.flag))
	}
	return all, nil
}

const schemaVerifyLong = "Check the records of the topic _schemas: ids with two schemas, missing references, unknown " +
	"settings, and texts that do not parse.\n\n" +
	"With `--against`, also compare all versions, ids, references, soft deletions and compatibility levels with " +
	"another registry. The layout of a text does not count. Only the subjects that you may read are compared."

// verdict is the result of 'schema verify'.
type verdict struct {
	// State is nil for another registry than Chronik's.
	*schemaclient.State
	Differences []string `json:"differences,omitzero"`
}

func newVerify(f *registryFlags) *cobra.Command {
	var out ui.Result
	other := otherRegistry{flag: "against"}
	c := &cobra.Command{
		Use: "verify", Short: "check all schemas, or compare two registries; exit code 1 after a finding",
		Long: schemaVerifyLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			compares := c.Flags().Changed(other.flag)
			access := topicRight("", "Describe")
			return f.with(c, access, func(ctx context.Context, cl *schemaclient.Client) (err error) {
				var v verdict
				text, count := "", 0
				if v.State, err = cl.State(ctx); err == nil {
					text, count = stateText(v.State), len(v.Findings)
				} else if !compares || !errors.Is(err, schemaclient.ErrNotChronik) {
					return err
				}
				if compares {
					var summary string
					if v.Differences, summary, err = other.compare(ctx, cl, c.ErrOrStderr()); err != nil {
						return err
					}
					text, count = text+summary+bullets(v.Differences), count+len(v.Differences)
				}
				if count > 0 {
					err = fmt.Errorf("found %s", ui.Counted(count, "problem"))
				}
				return cmp.Or(out.Print(c.OutOrStdout(), v, "%s", text), err)
			})
		},
	}
	out.Register(c)
	other.register(c, "URLs of a registry to compare with")
	return c
}

// compare returns the differences between the registry of cl and the other one, and a line about them.
func (o *otherRegistry) compare(ctx context.Context, cl *schemaclient.Client, warnings io.Writer,
) ([]string, string, error) {
	other, err := o.open(warnings)
	if err != nil {
		return nil, "", err
	}
	defer other.Close()
	theirs, err := o.contents(ctx, other)
	if err != nil {
		return nil, "", err
	}
	ours, err := cl.Contents(ctx)
	if err != nil {
		return nil, "", err
	}
	found := schemaclient.Compare(ctx, theirs, ours)
	return found, fmt.Sprintf("compared with %s of %s: %s\n", ui.Counted(theirs.Len(), "version"), other,
		ui.Counted(len(found), "difference")), nil
}

func stateText(s *schemaclient.State) string {
	return fmt.Sprintf("%s\n%s with %s: %s\n%s", writerText(s.Writer), ui.Counted(s.Subjects, "subject"),
		ui.Counted(s.Versions, "version"), ui.Counted(len(s.Findings), "finding"), bullets(s.Findings))
}

func writerText(writer string) string {
	switch writer {
	case schemaclient.WriterChronik:
		return "Chronik's registry writes the topic _schemas"
	case schemaclient.WriterProducers:
		return "producers write the topic _schemas, and Chronik's registry only reads it"
	}
	return "the topic _schemas does not exist yet, or is empty"
}

const takeoverLong = "Make Chronik's registry the only writer of the topic _schemas. Until then, an old registry or " +
	"a mirror writes the topic, and Chronik only reads it. All nodes need a release with the registry.\n\n" +
	"The command prints the findings of `chronik schema verify`, and at a terminal it asks first. In a script, " +
	"findings stop it unless `--yes` is given."

func newTakeover(f *registryFlags) *cobra.Command {
	var out ui.Result
	var undo bool
	var highestID int32
	var consent ui.Consent
	c := &cobra.Command{
		Use: "takeover", Short: "make Chronik's registry the only writer of _schemas", Long: takeoverLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return f.with(c, topicRight("", "AlterConfigs"), func(ctx context.Context, cl *schemaclient.Client) error {
				state, err := cl.State(ctx)
				if err != nil {
					return withRegistryGrant(ctx, cl, err, topicRight("", "Describe"))
				}
				writer := ui.Either(undo, schemaclient.WriterProducers, schemaclient.WriterChronik)
				if state.Writer != writer {
					if err := confirmWriter(c, state, undo, &consent); err != nil {
						return err
					}
				}
				if state, err = cl.SetWriter(ctx, writer, highestID); err != nil {
					return err
				}
				return out.Print(c.OutOrStdout(), state, "%s", writerText(state.Writer))
			})
		},
	}
	out.Register(c)
	c.Flags().BoolVar(&undo, "undo", false, "let producers, such as the old registry, write the topic again")
	c.Flags().Int32Var(&highestID, "highest-id", 0,
		"continue after a loss of schemas, and give only ids above this one")
	consent.Register(c)
	c.Flag("yes").Usage = "do not ask, and continue despite findings"
	return c
}

// confirmWriter prints the state, and returns an error if the writer must stay.
func confirmWriter(c *cobra.Command, state *schemaclient.State, undo bool, consent *ui.Consent) error {
	fmt.Fprint(c.ErrOrStderr(), "until now, "+stateText(state))
	switch {
	case consent.Yes:
	case consent.Needed(c):
		question := ui.Either(undo, "let Chronik's registry refuse all changes",
			"refuse the writes of other registries")
		return consent.Get(c, question+" from now on")
	case !undo && len(state.Findings) > 0:
		return hint.With(fmt.Errorf("nothing was changed because of %s", ui.Counted(len(state.Findings), "finding")),
			"--yes takes the topic over anyway")
	}
	return nil
}

const importLong = "Copy another registry through its API, for example if its topic cannot be copied. Ids, versions, " +
	"references, soft-deleted versions, compatibility levels and contexts stay as they are. The command names the " +
	"properties that it does not copy, such as modes. The source is only read.\n\n" +
	"If an id or a version means another schema here, nothing is changed. During the copy, the registry has the mode " +
	"IMPORT and refuses the new schemas of producers. It gets the mode READWRITE when the copy is complete.\n\n" +
	"A second run copies only the rest, after an interruption or after changes in the source."

func newImport(f *registryFlags) *cobra.Command {
	var out ui.Result
	var dry bool
	source := otherRegistry{flag: "from"}
	c := &cobra.Command{
		Use: "import --from URL", Short: "copy the schemas of another registry with their ids", Long: importLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if source.urls == "" {
				return ui.Usagef("--from is missing: want the URL of the registry to copy")
			}
			from, err := source.open(c.ErrOrStderr())
			if err != nil {
				return err
			}
			defer from.Close()
			return f.with(c, topicRight("", "AlterConfigs"), func(ctx context.Context, to *schemaclient.Client) error {
				contents, err := source.contents(ctx, from)
				if err != nil {
					return err
				}
				im, err := schemaclient.PlanImport(ctx, contents, to)
				if err != nil {
					return err
				}
				return runImport(c, im, &out, dry)
			})
		},
	}
	out.Register(c)
	source.register(c, "URLs of the registry to copy")
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and show the result that the import would have")
	return c
}

func runImport(c *cobra.Command, im *schemaclient.Import, out *ui.Result, dry bool) (err error) {
	// The counts are those of the plan, so JSON says whether it was carried out.
	result := struct {
		*schemaclient.Import
		Changed bool `json:"changed"`
		DryRun  bool `json:"dry_run"`
	}{Import: im, DryRun: dry}
	if len(im.Problems) > 0 {
		return cmp.Or(out.Print(c.OutOrStdout(), result, "%s", bullets(im.Problems)),
			hint.With(fmt.Errorf("nothing was changed because of %s", ui.Counted(len(im.Problems), "conflict")),
				"'chronik schema delete --permanent' removes versions here; 'chronik schema mode' sets the mode"))
	}
	asked := true
	if dry {
		asked, err = im.DryRun(c.Context())
	} else {
		err = im.Run(c.Context())
	}
	if !asked {
		ui.Warn(c.ErrOrStderr(), "this registry has no dry runs, so it may still refuse steps of the import")
	}
	if err == nil {
		result.Changed = !dry && im.Copied+im.Deleted+im.Levels > 0
		err = out.Print(c.OutOrStdout(), result, "%s %s, %s and %s; %s here already\n%snot copied:\n%s",
			ui.Either(dry, "would copy", "copied"), ui.Counted(im.Copied, "version"),
			ui.Counted(im.Deleted, "soft deletion"),
			ui.Counted(im.Levels, "compatibility level"), ui.Counted(im.Present, "version"),
			ui.Lines(bullets(im.Problems)), ui.Lines(bullets(im.Dropped)))
	}
	if err == nil && len(im.Problems) > 0 {
		err = fmt.Errorf("the copy %s complete: %s", ui.Either(dry, "would not be", "is not"),
			ui.Counted(len(im.Problems), "problem"))
	}
	var commands []string
	for _, prefix := range im.Unfinished() {
		commands = append(commands, "'"+strings.TrimSpace("chronik schema mode --set READWRITE "+prefix)+"'")
	}
	if len(commands) > 0 { // a warning, because Ctrl-C replaces the error
		ui.Warn(c.ErrOrStderr(),
			"the registry has the mode IMPORT and refuses new schemas: run the import again, or end it with "+
				schemaclient.Printable(strings.Join(commands, " and ")))
	}
	return err
}
