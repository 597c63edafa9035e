package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/security/acl"
)

const mirrorCreateLong = "Create a mirror, and begin to copy the topics of its source. Topics that the source gets " +
	"later follow. Those whose names begin with `__` are never copied.\n\n" +
	"Every node tries the source first. If one fails, nothing changes. For TLS and a login, each node needs a client " +
	"file MIRROR.properties in the directory of its setting mirror.clients.\n\n" +
	"`--dry-run` also lists the topics and the consumer groups, and prints the source's ACLs and quotas as " +
	"commands. Read them before you run them."

func newMirrorCreate(b *bootstrap) *cobra.Command {
	var f mirrorFlags
	var dry, open, replace, yes bool
	var out result
	c := &cobra.Command{
		Use: "create MIRROR --from HOST:PORT", Short: "begin to copy another cluster", Long: mirrorCreateLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			q, err := f.parameters(c)
			if err != nil {
				return err
			}
			if !q.Has("from") {
				return usagef("--from is missing: want addresses of the source's brokers")
			}
			m, err := b.mirror(c.Context(), args[0])
			if err != nil {
				return err
			}
			q.Set("open", strconv.FormatBool(open))
			q.Set("replace", strconv.FormatBool(replace))
			send := func(dry bool) (plan api.MirrorPlan, err error) {
				q.Set("dry_run", strconv.FormatBool(dry))
				err = m.post(c.Context(), "", q, &plan)
				return plan, err
			}
			if asks := replace && !dry && !yes; asks && isTerminalInput(c.InOrStdin()) {
				if err := confirmReplaced(c, m, send); err != nil {
					return err
				}
			}
			plan, err := send(dry)
			if err != nil {
				return err
			}
			m.warn(c.ErrOrStderr(), plan.Warnings)
			return firstErr(out.print(c.OutOrStdout(), plan, "%s", planText(&plan, dry)), planError(&plan))
		},
	}
	f.register(c)
	out.register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and show the topics, problems, ACLs and quotas")
	c.Flags().BoolVar(&open, "open", false, "let all clients read the copies, although the source has a login")
	c.Flags().BoolVar(&replace, "replace", false,
		"delete topics of the same names here, with their records; stop their consumers first")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask before --replace deletes topics")
	return c
}

func confirmReplaced(c *cobra.Command, m *mirrorOf, send func(dry bool) (api.MirrorPlan, error)) error {
	plan, err := send(true)
	var names []string
	for _, t := range plan.Topics {
		if t.Replaces {
			names = append(names, t.Topic)
		}
	}
	if err != nil || len(names) == 0 || len(plan.Errors) > 0 {
		return err
	}
	m.warn(c.ErrOrStderr(), plan.Warnings)
	fmt.Fprintf(c.ErrOrStderr(), "these topics exist here: %s\n", strings.Join(names, ", "))
	return confirm(c.Context(), c.InOrStdin(), c.ErrOrStderr())
}

// planError returns the errors of a plan.
func planError(plan *api.MirrorPlan) error {
	if len(plan.Errors) == 0 {
		return nil
	}
	err := errors.New("nothing was changed: " + strings.Join(plan.Errors, "; "))
	switch {
	case len(plan.Grants) > 0:
		return hint.With(err, "the kafka-acls commands above give the rights"+
			either(plan.Software != "", "; --exclude leaves topics out", ""))
	case slices.ContainsFunc(plan.Nodes, func(a api.MirrorAttempt) bool { return a.Unusable }):
		return hint.With(err, "a tool such as MirrorMaker 2 can copy the records, with new offsets")
	case slices.ContainsFunc(plan.Nodes, func(a api.MirrorAttempt) bool { return a.Error != "" }):
		return hint.With(err, "for TLS and a login, each node needs "+plan.Mirror+".properties in the directory of "+
			"its setting mirror.clients; --resolve helps if a broker's name is unknown to the nodes")
	}
	return err
}

func attemptsText(plan *api.MirrorPlan) string {
	var w strings.Builder
	for _, a := range plan.Nodes {
		if a.Error != "" {
			fmt.Fprintf(&w, "node %d: %s\n", a.Node, a.Error)
			continue
		}
		fmt.Fprintf(&w, "node %d: reaches %s of cluster %s, %s a client file\n", a.Node, counted(a.Brokers, "broker"),
			a.Cluster, either(a.Login, "with", "without"))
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
			t.Topic, fmt.Sprint(t.Partitions), either(t.Bytes > 0, either(t.Tiered, "about ", "")+size(t.Bytes), "-"),
			either(t.Replaces, "replaces the topic here", ""),
		})
		partitions += t.Partitions
	}
	if dry && len(rows) > 0 {
		w.WriteString("\n")
		_ = table(&w, []string{"TOPIC", "PARTITIONS", "SIZE", ""}, rows) // a Builder never fails
	}
	printSkipped(&w, plan.Skipped)
	for _, s := range plan.Settings {
		name := either(s.Name == api.ReplicationFactor, "the "+s.Name, shellWord(s.Name))
		fmt.Fprintf(&w, "differs: %s is %s in the source, and %s here: %s\n", name, shellWord(s.Source),
			either(s.Here != "", s.Here, "dropped"), someOf(s.Topics))
	}
	if dry {
		printPlannedGroups(&w, plan.Groups)
	}
	w.WriteString(grantsText(plan.Grants))
	printRights(&w, plan)
	what := fmt.Sprintf("%s with %s from %s", counted(len(plan.Topics), "topic"), counted(partitions, "partition"),
		plan.Software)
	switch {
	case plan.Done:
		fmt.Fprintf(&w, "created mirror %s: it copies %s\n", plan.Mirror, what)
		fmt.Fprintf(&w, "'chronik mirror status %s' shows how far it is\n", plan.Mirror)
	case len(plan.Errors) == 0:
		fmt.Fprintf(&w, "\nmirror %s would copy %s\n", plan.Mirror, what)
	}
	return w.String()
}

func printPlannedGroups(w io.Writer, groups []api.PlannedGroup) {
	for _, g := range groups {
		text := fmt.Sprintf("%s, %s, lag %d: %s", counted(g.Members, "member"), counted(g.Offsets, "offset"), g.Lag,
			someOf(g.Topics))
		fmt.Fprintf(w, "group %s: %s\n", shellWord(g.Group), either(g.Problem != "", g.Problem, text))
	}
}

func grantsText(grants []string) string {
	if len(grants) == 0 {
		return ""
	}
	return "\n# The mirror's user lacks these rights in the source. For a login, add --command-config.\n" +
		strings.Join(grants, "\n") + "\n"
}

func printSkipped(w io.Writer, skipped []api.SkippedTopic) {
	for _, t := range skipped {
		fmt.Fprintf(w, "not copied: %s: %s\n", t.Topic, t.Reason)
	}
}

// printRights prints the ACLs and quotas of a source as commands.
func printRights(w io.Writer, plan *api.MirrorPlan) {
	if len(plan.ACLs) > 0 {
		users := map[string]bool{}
		for _, a := range plan.ACLs {
			if name, ok := strings.CutPrefix(a.Principal, acl.UserPrefix); ok && name != acl.Wildcard {
				users[shellWord(name)] = true
			}
		}
		names := strings.Join(slices.Sorted(maps.Keys(users)), " ")
		fmt.Fprintln(w, "\n# The ACLs of the source. Those for '*' and for prefixes also hold for other topics here.")
		fmt.Fprintf(w, "# Their users need 'chronik user create': %s\n", orDash(names))
	}
	var commands []string
	for _, a := range plan.ACLs {
		commands = append(commands, aclCommand(a)+"\n")
	}
	slices.Sort(commands) // those of one user stand together
	fmt.Fprint(w, strings.Join(commands, ""))
	if len(plan.Quotas) > 0 {
		fmt.Fprintln(w, "\n# The quotas of the source")
	}
	for _, q := range plan.Quotas {
		fmt.Fprintln(w, quotaCommand(q))
	}
}

// aclCommand returns the command that adds an ACL, or a comment if Chronik has no such ACL.
func aclCommand(a api.ACL) string {
	resource := map[string]string{
		acl.Topic.String():           " --topic ",
		acl.Group.String():           " --group ",
		acl.TransactionalID.String(): " --transactional-id ",
	}[a.Resource]
	user, isUser := strings.CutPrefix(a.Principal, acl.UserPrefix)
	text := "chronik acl add --user " + shellWord(user) + " --operation " + shellWord(a.Operation)
	switch {
	case !isUser || resource == "" && a.Resource != acl.Cluster.String():
		words := []string{a.Permission, a.Principal, a.Operation, a.Resource, a.Name}
		return fmt.Sprintf("# not possible here: %+q", words)
	case resource == "":
		text += " --cluster"
	default:
		text += resource + shellWord(a.Name)
	}
	text += either(a.Pattern == acl.Prefixed.String(), " --prefix", "")
	text += either(a.Name != acl.Wildcard && strings.Contains(a.Name, "*"), " --literal", "")
	text += either(a.Host != acl.Wildcard, " --host "+shellWord(a.Host), "")
	return text + either(a.Permission == acl.Deny.String(), " --deny", "")
}

func quotaCommand(q api.Quota) string {
	text := "chronik quota set"
	for _, who := range [][2]string{{"user", q.User}, {"client-id", q.ClientID}, {"ip", q.IP}} {
		text += either(who[1] != "", " --"+who[0]+" "+shellWord(who[1]), "")
	}
	for _, l := range quotaLimits {
		if n, ok := q.Limits[l.name]; ok {
			text += " --" + l.flag + " " + strconv.FormatFloat(n, 'f', -1, 64)
		}
	}
	return text
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.:=,@/-]*$`)

// shellWord returns text as one word of a shell, on one line.
func shellWord(text string) string {
	switch {
	case plainWord.MatchString(text):
		return text
	case !strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }):
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}
	var w strings.Builder
	for _, b := range []byte(text) {
		fmt.Fprintf(&w, `\x%02x`, b)
	}
	return "$'" + w.String() + "'"
}
