package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
)

const schemaDeleteLong = "Delete a subject, or one of its versions. At a terminal the command asks first.\n\n" +
	"The deletion is soft: consumers still get the schemas by their ids. After `--permanent`, records with these " +
	"schemas cannot be decoded any more, unless another subject has them too."

func newDelete(f *registryFlags) *cobra.Command {
	var out ui.Result
	var dry bool
	var version string
	var permanent bool
	consent := ui.Consent{Verb: "deleted"}
	c := &cobra.Command{
		Use: "delete SUBJECT", Short: "delete a subject or one of its versions", Long: schemaDeleteLong,
		Args: cobra.ExactArgs(1), PreRunE: checkSubject,
		RunE: func(c *cobra.Command, args []string) (err error) {
			p := schemaclient.SubjectVersion{Subject: args[0]}
			if c.Flags().Changed("version") {
				if p.Version, err = ParseVersion(version); err != nil {
					return err
				}
			}
			return f.with(c, topicRight(p.Subject, "Delete"), func(ctx context.Context, cl *schemaclient.Client) error {
				doomed := ""
				versions, err := ui.Confirm(c, &consent,
					func() ([]int32, error) { return doomedVersions(ctx, cl, &p, permanent) },
					func(versions []int32) (string, error) {
						doomed = fmt.Sprintf("%s %s %s", p.Subject, ui.Either(len(versions) == 1, "version", "versions"),
							ui.Ranges(versions)) + ui.Either(permanent, " permanently", "")
						return ui.Either(dry, "", "delete "+doomed), nil
					})
				if err != nil {
					return err
				}

				value := map[string]any{"subject": p.Subject, "versions": versions, "permanent": permanent}
				if dry {
					value["dry_run"] = true
					return out.Print(c.OutOrStdout(), value, "would delete %s", doomed)
				}
				if err := cl.Delete(ctx, p, permanent); err != nil {
					return err
				}
				return out.Print(c.OutOrStdout(), value, "deleted %s", doomed)
			})
		},
	}
	out.Register(c)
	c.Flags().StringVar(&version, "version", "", "delete only this version: a number or latest")
	c.Flags().BoolVar(&permanent, "permanent", false, "delete permanently, also after a soft deletion")
	consent.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "only name the versions, and delete nothing")
	return c
}

// doomedVersions returns the versions that a deletion removes. It replaces Latest in p by its number, because after the
// first step of a permanent deletion another version is the latest.
func doomedVersions(ctx context.Context, cl *schemaclient.Client, p *schemaclient.SubjectVersion, permanent bool) (
	[]int32, error,
) {
	if p.Version != 0 {
		s, err := cl.ByVersion(ctx, *p)
		if err != nil {
			return nil, err
		}
		if s.Version < 1 { // Delete would take it for the whole subject
			return nil, errors.New("the response of the registry has no version")
		}
		p.Version = s.Version
		return []int32{p.Version}, nil
	}
	versions, err := cl.Versions(ctx, p.Subject, permanent)
	if err == nil && len(versions) == 0 {
		err = hint.With(fmt.Errorf("%s has no versions", p.Subject), listHint)
	}
	return versions, err
}

// settingCommand shows and sets the level or the mode.
type settingCommand struct {
	name    string
	setting schemaclient.Setting
	values  []string

	out   ui.Result
	set   string
	unset bool
}

func newLevel(f *registryFlags) *cobra.Command {
	sc := &settingCommand{name: "level", setting: schemaclient.Level, values: []string{
		"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE",
	}}
	return sc.command(f, "compatibility", "show or set the compatibility level of a subject or of the registry",
		"- `BACKWARD`: a new schema must read the data of the latest version. This is the default.\n"+
			"- `FORWARD`: the latest version must read the data of a new schema.\n"+
			"- `FULL`: both.\n"+
			"- With `_TRANSITIVE`, this applies to all versions that are not deleted.\n"+
			"- `NONE`: nothing is checked.")
}

func newMode(f *registryFlags) *cobra.Command {
	sc := &settingCommand{name: "mode", setting: schemaclient.Mode, values: []string{
		schemaclient.ModeReadWrite, schemaclient.ModeReadOnly, schemaclient.ModeImport,
	}}
	return sc.command(f, "mode", "show or set whether a subject or the registry accepts changes",
		"- `READWRITE`: the default.\n- `READONLY`: changes are refused.\n"+
			"- `IMPORT`: only schemas with their own ids are accepted. `chronik schema import` uses this mode.")
}

func (sc *settingCommand) command(f *registryFlags, name, short, values string) *cobra.Command {
	c := &cobra.Command{
		Use: name + " [SUBJECT]", Short: short, Args: cobra.MaximumNArgs(1), PreRunE: sc.check,
		Long: fmt.Sprintf("Show or set the %[1]s of a subject. Without a subject it is the %[1]s of the registry, "+
			"which counts for all subjects that have none of their own. A context has its own, "+
			"at the subject :.CONTEXT:.\n\n%s", sc.name, values),
		RunE: func(c *cobra.Command, args []string) error {
			subject := strings.Join(args, "")
			access := topicRight(subject, ui.Either(sc.set != "" || sc.unset, "AlterConfigs", "Describe"))
			if sc.set == schemaclient.ModeImport { // all subjects share the ids
				access = topicRight("", "AlterConfigs")
			}
			return f.with(c, access, func(_ context.Context, cl *schemaclient.Client) error {
				return sc.run(c, cl, subject)
			})
		},
	}
	sc.out.Register(c)
	c.Flags().StringVar(&sc.set, "set", "", "the new "+sc.name)
	c.Flags().BoolVar(&sc.unset, "unset", false, "let the subject follow the registry again")
	completeFlag(c, "set", sc.values)
	return c
}

func (sc *settingCommand) check(c *cobra.Command, args []string) error {
	sc.set = strings.ToUpper(sc.set)
	switch given := c.Flags().Changed("set"); {
	case given && sc.unset:
		return errors.New("--set and --unset exclude each other")
	case given && !slices.Contains(sc.values, sc.set):
		return fmt.Errorf("--set %q: want one of %s", sc.set, strings.Join(sc.values, ", "))
	case sc.unset && len(args) == 0:
		return errors.New("--unset needs a subject")
	case !given && !sc.unset && len(args) == 1 && slices.Contains(sc.values, args[0]):
		return fmt.Errorf("%s is a %s, and not a subject: use --set %[1]s", args[0], sc.name)
	}
	return checkSubject(c, args)
}

func (sc *settingCommand) run(c *cobra.Command, cl *schemaclient.Client, subject string) (err error) {
	ctx := c.Context()
	switch {
	case sc.set != "":
		err = cl.Set(ctx, sc.setting, subject, sc.set)
	case sc.unset:
		err = cl.Unset(ctx, sc.setting, subject)
	}
	value := sc.set
	if err == nil && value == "" {
		value, err = cl.Own(ctx, sc.setting, subject)
	}
	inherited := value == ""
	if err == nil && inherited {
		value, err = cl.InForce(ctx, sc.setting, subject)
	}
	if err != nil {
		return err
	}
	return sc.out.Print(c.OutOrStdout(), map[string]any{"subject": subject, sc.name: value, "inherited": inherited},
		"the %s of %s is %s%s", ui.Either(sc.setting == schemaclient.Level, "compatibility level", sc.name),
		cmp.Or(subject, "the registry"), value, ui.Either(inherited, " (inherited)", ""))
}
