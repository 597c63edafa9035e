package acl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

const aclExplainLong = "Show whether a user has access, and which ACL decides. The flags are those of `chronik acl " +
	"create`. Nodes decide in the same way.\n\n" +
	"The cluster does not know the groups of a user, so name each one with `--principal Group:NAME`. The answer is " +
	"for a member of all of them.\n\n" +
	"Access to a topic includes only the schemas of its own subjects. If the cluster has schemas, a note says so, " +
	"and names the other subjects that the user was refused.\n\n" +
	"The exit code is 1 if any of the named access is refused."

// explained is the decision about one permission.
type explained struct {
	Principal string   `json:"principal"`
	Operation string   `json:"operation"`
	Resource  string   `json:"resource"`
	Name      string   `json:"name"`
	Allowed   bool     `json:"allowed"`
	Superuser bool     `json:"superuser"`
	By        *string  `json:"by"` // the ACL; null if none matches
	Groups    []string `json:"groups,omitempty"`
}

func newExplain(b *connect.Bootstrap) *cobra.Command {
	var f accessFlags
	var r ui.Result
	c := &cobra.Command{
		Use: "explain", Short: "show whether a user has access, and why", Long: aclExplainLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			asked, err := f.questions()
			if err != nil {
				return err
			}
			var all []acl.ACL
			var settings map[string]string
			err = b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				var aerr, serr error
				all, aerr = cl.ACLs(ctx)
				settings, serr = cl.Settings(ctx)
				if aerr == nil {
					ui.Note(c.ErrOrStderr(), f.unknownUsers(ctx, cl)...)
				}
				return cmp.Or(aerr, serr)
			})
			if err != nil {
				return err
			}
			rules := acl.New(all, strings.Split(settings[operate.Superusers], ";"))
			err = explainAccess(c, &r, rules, cmp.Or(settings[operate.ACLMode], "off"), asked)
			explainSchemas(c, b, rules, asked)
			return err
		},
	}
	f.register(c)
	for _, name := range []string{"deny", "prefix", "literal"} {
		_ = c.Flags().MarkHidden(name) // the question is about one name
	}
	r.Register(c)
	return c
}

// questions returns a question for each user and permission of the flags. Each user is a member of all named groups.
// Without a user, the questions are about any member of them.
func (f *accessFlags) questions() ([]acl.Question, error) {
	named, err := f.acls()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, a := range named {
		names = slices.AppendSeq(names, acl.PrincipalOf(a.Principal).Groups.All())
	}
	groups, err := acl.NewGroups(names...)
	if err != nil {
		return nil, ui.Usagef("--principal: %w", err)
	}

	var all []acl.Question
	for _, a := range named {
		// Without a user, the first group stands for all.
		if a.IsForGroup() && (a.Principal != named[0].Principal || slices.ContainsFunc(named, isForUser)) {
			continue
		}
		q := acl.Question{
			Principal: acl.PrincipalOf(a.Principal), Operation: a.Operation, Resource: a.Resource, Name: a.Name,
		}
		q.Principal.Groups = groups
		q.Host, _ = netip.ParseAddr(a.Host)
		all = append(all, q)
	}
	return all, nil
}

func isForUser(a acl.ACL) bool { return !a.IsForGroup() }

func explainAccess(c *cobra.Command, r *ui.Result, rules *acl.Rules, mode string, asked []acl.Question) error {
	list, text, refused := []explained{}, "", 0
	for _, q := range asked {
		d := rules.Decide(q)
		row := explained{
			Principal: cmp.Or(q.Principal.Name, q.Principal.String()),
			Groups:    slices.Collect(q.Principal.Groups.All()),
			Operation: q.Operation.String(),
			Resource:  q.Resource.String(),
			Name:      q.Name,
			Allowed:   d.Allowed,
			Superuser: d.Superuser,
		}
		word, reason := "allowed", "superuser"
		if d.By != nil {
			by := d.By.String()
			row.By, reason = &by, by
		} else if !d.Superuser {
			reason = "no ACL allows it"
		}
		if !d.Allowed {
			word = "refused"
			refused++
		}
		text += ui.Sprintf("%s: %s %v %v %s (%s)\n", word, q.Principal.String(), q.Operation, q.Resource, q.Name,
			reason)
		list = append(list, row)
	}
	if err := r.Print(c.OutOrStdout(), list, "%s", text); err != nil {
		return err
	}
	noteGroupDenies(c.ErrOrStderr(), rules, asked)
	if slices.ContainsFunc(list, isDeniedByName) {
		fmt.Fprintln(c.ErrOrStderr(), "chronik: the answer is for exactly this name; with a token, a user often has an "+
			"id instead, which 'chronik security token' shows")
	}
	if mode != "on" {
		fmt.Fprintf(c.ErrOrStderr(), "chronik: the ACL mode is %s: refusals have no effect\n", mode)
	}
	if refused > 0 {
		advice := "'chronik acl create' with the same flags allows them"
		if slices.ContainsFunc(list, func(row explained) bool { return !row.Allowed && row.By != nil }) {
			advice = "an ACL that denies wins over all others; 'chronik acl delete --deny' removes it"
		}
		return hint.With(fmt.Errorf("%d of %s of access %s refused", refused, ui.Counted(len(asked), "kind"),
			ui.Either(refused == 1, "is", "are")), advice)
	}
	return nil
}

func isDeniedByName(row explained) bool { return !row.Allowed && row.By != nil && len(row.Groups) == 0 }

// noteGroupDenies names an ACL that makes an answer depend on groups that the question has not named.
func noteGroupDenies(w io.Writer, rules *acl.Rules, asked []acl.Question) {
	for _, q := range asked {
		if q.Principal.Groups != "" || !rules.Decide(q).Allowed {
			continue
		}
		q.Principal.Groups = acl.UnknownGroups
		if d := rules.Decide(q); !d.Allowed {
			ui.Printf(w, "chronik: the answer is for a user without groups; '%s' refuses the members of that group, "+
				"and each token without a groups claim\n", d.By.String())
			return
		}
	}
}
