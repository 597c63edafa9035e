package schema

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
)

// fileCommand is a command that sends the schema of a file to a subject.
type fileCommand struct {
	schemaFile
	out ui.Result
	// operation is the permission on the subject's topic that the command needs.
	operation string
}

func (fc *fileCommand) complete(c *cobra.Command, f *registryFlags,
	do func(*cobra.Command, *schemaclient.Client, schemaclient.Schema) error,
) *cobra.Command {
	c.Args, c.PreRunE = cobra.ExactArgs(2), checkSubject
	c.RunE = func(c *cobra.Command, args []string) error {
		s, err := fc.read(c.InOrStdin(), args)
		if err != nil {
			return err
		}
		return f.with(c, topicRight(s.Subject, fc.operation), func(ctx context.Context, cl *schemaclient.Client) error {
			if err := pinReferences(ctx, cl, &s); err != nil {
				return err
			}
			ui.Warn(c.ErrOrStderr(), schemaclient.Warnings(ctx, cl, &s)...)
			return do(c, cl, s)
		})
	}
	fc.register(c)
	fc.out.Register(c)
	return c
}

func newRegister(f *registryFlags) *cobra.Command {
	fc := &fileCommand{operation: "Write"}
	return fc.complete(&cobra.Command{
		Use: "register SUBJECT FILE", Short: "add a schema to a subject as its next version",
		Long: "Add a schema to a subject as its next version, unless the subject has it already. The subject of the " +
			"values of a topic is TOPIC-value, and that of its keys is TOPIC-key." + schemaFileLong,
	}, f, fc.runRegister)
}

func (fc *fileCommand) runRegister(c *cobra.Command, cl *schemaclient.Client, s schemaclient.Schema) error {
	before, err := cl.Versions(c.Context(), s.Subject, false)
	if err != nil {
		return err
	}
	id, err := cl.Register(c.Context(), s, fc.normalize)
	if err != nil {
		return err
	}
	version, err := cl.VersionOf(c.Context(), s, id, fc.normalize)
	if err != nil {
		return fmt.Errorf("the schema has the id %d, but its version is not known: %w", id, err)
	}
	added := len(before) == 0 || version > before[len(before)-1]
	return fc.out.Print(c.OutOrStdout(),
		map[string]any{"subject": s.Subject, "version": version, "id": id, "new": added},
		"%s %s version %d with the id %d", ui.Either(added, "registered",
			"the schema exists as"), s.Subject, version, id)
}

func newCheck(f *registryFlags) *cobra.Command {
	fc := &fileCommand{operation: "Describe"}
	return fc.complete(&cobra.Command{
		Use: "check SUBJECT FILE", Short: "check whether a subject accepts a schema; exit code 1 if it does not",
		Long: "Check whether `chronik schema register` would succeed, and change nothing. If not, the command prints " +
			"the reasons and has the exit code 1. It does not need or check the permission to write. " +
			"A registry other than Chronik's only compares the schema at the compatibility level." + schemaFileLong,
	}, f, fc.runCheck)
}

func (fc *fileCommand) runCheck(c *cobra.Command, cl *schemaclient.Client, s schemaclient.Schema) error {
	reasons, err := cl.Check(c.Context(), s, fc.normalize)
	if err != nil {
		return err
	}
	versions, err := cl.Versions(c.Context(), s.Subject, false)
	if err != nil {
		return err
	}
	level, err := cl.InForce(c.Context(), schemaclient.Level, s.Subject)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("the schema is compatible with %s at compatibility level %s", s.Subject, level)
	switch {
	case len(reasons) > 0:
		text, err = bullets(reasons), fmt.Errorf("%s does not accept the schema", s.Subject)
		if len(versions) > 0 {
			err = hint.With(fmt.Errorf("%w at compatibility level %s", err, level),
				fmt.Sprintf("'chronik schema describe %s' shows the latest version", s.Subject))
		}
	case len(versions) == 0: // a misspelled subject passes, too, so the user must see this
		text = fmt.Sprintf("the schema is valid, and %s is a new subject", s.Subject)
	}
	return cmp.Or(fc.out.Print(c.OutOrStdout(), map[string]any{
		"subject": s.Subject, "level": level, "new_subject": len(versions) == 0, "compatible": len(reasons) == 0,
		"reasons": append([]string{}, reasons...),
	}, "%s", text), err)
}
