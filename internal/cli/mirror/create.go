package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/quota"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

const mirrorCreateLong = "Create a mirror, and begin to copy the topics of its source. Topics that the source gets " +
	"later follow. Those whose names begin with `__` are never copied.\n\n" +
	"Every node first connects to the source. If one fails, nothing changes. For TLS and authentication, each node " +
	"needs a client properties file MIRROR.properties in the directory of its setting mirror.clients.\n\n" +
	"`--dry-run` also lists the topics and the consumer groups, and prints the source's ACLs and quotas as " +
	"commands. Read them before you run them."

func newCreate(b *connect.Bootstrap) *cobra.Command {
	var f mirrorFlags
	var dry, open, replace bool
	consent := ui.Consent{Verb: "deleted"}
	var out ui.Result
	c := &cobra.Command{
		Use: "create MIRROR --from HOST:PORT", Short: "begin to copy another cluster", Long: mirrorCreateLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			from, settings, err := f.settings(c)
			if err != nil {
				return err
			}
			if from == nil {
				return ui.Usagef("--from is missing: want addresses of the source's brokers")
			}
			m, err := Open(c.Context(), b, args[0])
			if err != nil {
				return err
			}
			send := func(dry bool) (api.MirrorPlan, error) {
				return ask(c.Context(), m, adminapi.CreateMirror{
					Mirror: m.name, From: from, MirrorSettings: settings, Open: open, Replace: replace, DryRun: dry,
				})
			}
			if replace && !dry && consent.Needed(c) {
				if err := confirmReplaced(c, b, &consent, m, send); err != nil {
					return err
				}
			}
			plan, err := send(dry)
			if err != nil {
				return err
			}
			m.warn(c.ErrOrStderr(), plan.Warnings)
			return cmp.Or(out.Print(c.OutOrStdout(), plan, "%s", planText(&plan, dry)), planError(&plan))
		},
	}
	f.register(c)
	out.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and show the topics, problems, ACLs and quotas")
	c.Flags().BoolVar(&open, "open", false,
		"let all clients read the mirrored topics, although the source authenticates")
	c.Flags().BoolVar(&replace, "replace", false,
		"delete topics of the same names here, with their records, unless groups read them")
	consent.Register(c)
	c.Flag("yes").Usage = "do not ask before --replace deletes topics"
	return c
}

func confirmReplaced(
	c *cobra.Command, b *connect.Bootstrap, consent *ui.Consent, m *Mirror,
	send func(dry bool) (api.MirrorPlan, error),
) error {
	show := func(plan api.MirrorPlan) (string, error) {
		var names []string
		for _, t := range plan.Topics {
			if t.Replaces {
				names = append(names, t.Topic)
			}
		}
		if len(names) == 0 || len(plan.Errors) > 0 {
			return "", nil
		}

		m.warn(c.ErrOrStderr(), plan.Warnings)
		ui.Printf(c.ErrOrStderr(), "these topics exist here: %s\n", strings.Join(names, ", "))
		return "delete them with " + b.RecordsOf(c, names...), nil
	}
	_, err := ui.Confirm(c, consent, func() (api.MirrorPlan, error) { return send(true) }, show)
	return err
}

// planError returns the errors of a plan.
func planError(plan *api.MirrorPlan) error {
	if len(plan.Errors) == 0 {
		return nil
	}
	err := errors.New("nothing was changed: " + strings.Join(plan.Errors, "; "))
	switch {
	case len(plan.Grants) > 0:
		return hint.With(err, "the kafka-acls commands above give the permissions"+
			ui.Either(plan.Software != "", "; --exclude leaves topics out", ""))
	case slices.ContainsFunc(plan.Nodes, func(a api.MirrorAttempt) bool { return a.Unusable }):
		return hint.With(err, "a tool such as MirrorMaker 2 can copy the records, with new offsets")
	case slices.ContainsFunc(plan.Nodes, func(a api.MirrorAttempt) bool { return a.Error != "" }):
		return hint.With(err, "for TLS and authentication, each node needs "+plan.Mirror+".properties in the "+
			"directory of its setting mirror.clients; --resolve helps if a broker's name is unknown to the nodes")
	}
	return err
}

func attemptsText(plan *api.MirrorPlan) string {
	var w strings.Builder
	for _, a := range plan.Nodes {
		if a.Error != "" {
			ui.Printf(&w, "node %d: %s\n", a.Node, a.Error)
			continue
		}
		ui.Printf(&w, "node %d: reaches %s of cluster %s, %s a client properties file\n", a.Node,
			ui.Counted(a.Brokers, "broker"),
			a.Cluster, ui.Either(a.Login, "with", "without"))
	}
	return w.String()
}

func planText(plan *api.MirrorPlan, dry bool) string {
	var w strings.Builder
	w.WriteString(attemptsText(plan))
	var rows [][]string
	partitions := 0
	for _, t := range plan.Topics {
		rows = append(rows, []string{
			t.Topic, fmt.Sprint(t.Partitions), ui.Either(t.Bytes > 0,
				ui.Either(t.Tiered, "about ", "")+ui.Size(t.Bytes), "-"),
			ui.Either(t.Replaces, "replaces the topic here", ""),
		})
		partitions += t.Partitions
	}
	if dry && len(rows) > 0 {
		w.WriteString("\n")
		_ = ui.Table(&w, []string{"TOPIC", "PARTITIONS", "SIZE", ""}, rows) // a Builder never fails
	}
	for _, t := range plan.Topics {
		if t.Replaces && plan.Done {
			ui.Printf(&w, "replaced the topic %s here, with its records\n", t.Topic)
		}
	}
	printSkipped(&w, plan.Skipped)
	for _, s := range plan.Settings {
		name := ui.Either(s.Name == api.ReplicationFactor, "the "+s.Name, ui.ShellWord(s.Name))
		ui.Printf(&w, "differs: %s is %s in the source, and %s here: %s\n", name, ui.ShellWord(s.Source),
			ui.Either(s.Here != "", s.Here, "dropped"), ui.SomeOf(s.Topics))
	}
	if dry {
		printPlannedGroups(&w, plan.Groups)
	}
	w.WriteString(grantsText(plan.Grants))
	printPermissions(&w, plan)
	what := fmt.Sprintf("%s with %s from %s", ui.Counted(len(plan.Topics), "topic"),
		ui.Counted(partitions, "partition"),
		plan.Software)
	switch {
	case plan.Done:
		ui.Printf(&w, "created mirror %s: it copies %s\n", plan.Mirror, what)
		ui.Printf(&w, "'chronik mirror status %s' shows how far it is\n", plan.Mirror)
	case len(plan.Errors) == 0:
		ui.Printf(&w, "\nmirror %s would copy %s\n", plan.Mirror, what)
	}
	return w.String()
}

func printPlannedGroups(w io.Writer, groups []api.PlannedGroup) {
	for _, g := range groups {
		text := fmt.Sprintf("%s, %s, lag %d: %s", ui.Counted(g.Members, "member"), ui.Counted(g.Offsets, "offset"),
			g.Lag,
			ui.SomeOf(g.Topics))
		ui.Printf(w, "group %s: %s\n", ui.ShellWord(g.Group), ui.Either(g.Problem != "", g.Problem, text))
	}
}

func grantsText(grants []string) string {
	if len(grants) == 0 {
		return ""
	}
	return "\n# The mirror's user lacks these permissions in the source. To authenticate, add --command-config.\n" +
		strings.Join(grants, "\n") + "\n"
}

func printSkipped(w io.Writer, skipped []api.SkippedTopic) {
	for _, t := range skipped {
		ui.Printf(w, "not copied: %s: %s\n", t.Topic, t.Reason)
	}
}

// printPermissions prints the ACLs and quotas of a source as commands.
func printPermissions(w io.Writer, plan *api.MirrorPlan) {
	if len(plan.ACLs) > 0 {
		fmt.Fprintln(w, "\n# The ACLs of the source. Those for '*' and for prefixes also apply to other topics here.")
	}
	if names := missingUsers(plan); len(names) > 0 {
		ui.Printf(w, "# These users need 'chronik user import' or 'chronik user create': %s\n", strings.Join(names, " "))
	}
	isForGroup := func(a api.ACL) bool { return strings.HasPrefix(a.Principal, acl.GroupPrefix) }
	if slices.ContainsFunc(plan.ACLs, isForGroup) {
		fmt.Fprintln(w, "# Those for Group: principals apply to clients with tokens, and need the setting oauth.groups.")
	}
	for _, line := range aclCommands(plan.ACLs) {
		fmt.Fprintln(w, line)
	}
	if len(plan.Quotas) > 0 {
		fmt.Fprintln(w, "\n# The quotas of the source")
	}
	for _, q := range plan.Quotas {
		fmt.Fprintln(w, quota.SetCommand(q))
	}
}

// missingUsers returns the users of the source's ACLs that do not exist here, as words of a shell.
func missingUsers(plan *api.MirrorPlan) []string {
	users := map[string]bool{}
	for _, a := range plan.ACLs {
		if name := acl.UserName(a.Principal); acl.NeedsUser(a.Principal) && !slices.Contains(plan.ExistingUsers, name) {
			users[ui.ShellWord(name)] = true
		}
	}
	return slices.Sorted(maps.Keys(users))
}

// aclCommands returns the commands that add ACLs, after a comment for each one that Chronik cannot have.
func aclCommands(rows []api.ACL) (lines []string) {
	var possible []acl.ACL
	for _, row := range rows {
		a := acl.FromWords(row)
		exists := a.Resource >= acl.Topic && a.Resource <= acl.TransactionalID &&
			(a.Operation == acl.All || slices.Contains(acl.Operations(a.Resource), a.Operation))
		if acl.CheckPrincipal(a.Principal) != nil || !exists {
			words := []string{row.Permission, row.Principal, row.Operation, row.Resource, row.Name}
			lines = append(lines, fmt.Sprintf("# not possible here: %+q", words))
			continue
		}
		possible = append(possible, a)
	}
	lines = append(lines, acl.AddCommands(possible, ui.ShellWord)...)
	slices.Sort(lines) // those of one user stand together
	return lines
}

// CreateSingle creates a mirror of the topic that has the mirror's name.
func (m *Mirror) CreateSingle(ctx context.Context, from string) error {
	settings := adminapi.MirrorSettings{Topics: []string{m.name}, Groups: []string{""}, MaxRate: new(int64(0))}
	plan, err := ask(ctx, m, adminapi.CreateMirror{Mirror: m.name, From: config.List(from), MirrorSettings: settings})
	if err != nil || plan.Done {
		return err
	}
	return errors.Join(planError(&plan), errors.New(attemptsText(&plan)))
}

// Delete deletes the mirror without a question.
func (m *Mirror) Delete(ctx context.Context) error {
	_, err := ask(ctx, m, adminapi.DeleteMirror{Mirror: m.name})
	return err
}
