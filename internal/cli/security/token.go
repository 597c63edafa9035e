package security

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const tokenLong = "Ask each node how it would judge an OAuth token. The answer has the user, its groups and the ACLs " +
	"that apply, or the reason for the refusal. FILE has the token, and `-` is the standard input.\n\n" +
	"The command authenticates as you, and sends the token to the admin address of each node. The exit code is 1 " +
	"unless all nodes accept it with the same result. It is also 1 if an ACL was evidently to deny the user, and " +
	"does not."

const (
	// tokenTimeout outlasts a node's requests to the issuer.
	tokenTimeout = 20 * time.Second
	// maxTokenFile is more than any node accepts.
	maxTokenFile = 128 << 10
)

// verdict is the answer of all nodes that agree.
type verdict struct {
	Nodes []int32 `json:"nodes"`
	// Error is the reason why these nodes have given no verdict.
	Error string `json:"error,omitempty"`
	api.TokenVerdict
}

func newToken(b *connect.Bootstrap) *cobra.Command {
	var r ui.Result
	var console bool
	c := &cobra.Command{
		Use: "token FILE", Short: "explain how the cluster would judge an OAuth token", Long: tokenLong,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			token, err := readToken(c.InOrStdin(), args[0])
			if err != nil {
				return err
			}
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}

			all := askVerdicts(c.Context(), cl, token, console)
			var texts []string
			for i := range all {
				texts = append(texts, all[i].text())
			}
			return cmp.Or(r.Print(c.OutOrStdout(), all, "%s", strings.Join(texts, "\n")), conclude(all))
		},
	}
	c.Flags().BoolVar(&console, "console", false, "judge an ID token of single sign-on, and not an access token")
	r.Register(c)
	return c
}

// readToken does not cite the name of the file, because it may be the token itself.
func readToken(in io.Reader, name string) (string, error) {
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return "", ui.Usagef("want a file with the token, or - for the standard input: %v", errors.Unwrap(err))
		}
		defer func() { _ = file.Close() }()
		in = file
	}

	b, err := io.ReadAll(io.LimitReader(textfile.NewReader(in, textfile.Auto), maxTokenFile))
	token := strings.TrimPrefix(strings.TrimSpace(string(b)), "Bearer ")
	if err == nil && (token == "" || strings.ContainsAny(token, `{"`)) {
		err = ui.Usagef("the input must be a token alone, such as the value of access_token without its quotes")
	}
	return token, err
}

func askVerdicts(ctx context.Context, cl *api.Cluster, token string, console bool) (all []verdict) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()

	body, _ := json.Marshal(adminapi.GivenToken{Token: token}) // a string cannot fail
	each := make([]verdict, len(cl.Nodes))
	connect.AtOnce(cl, func(i int) {
		v, err := connect.Ask(ctx, cl.Nodes[i], adminapi.ExplainToken{Console: console, Body: bytes.NewReader(body)})
		if err != nil {
			each[i].Error = err.Error()
			return
		}
		each[i].TokenVerdict = v
	})

	for i, v := range each {
		at := slices.IndexFunc(all, func(other verdict) bool {
			return other.Error == v.Error && reflect.DeepEqual(other.TokenVerdict, v.TokenVerdict)
		})
		if at < 0 {
			at, all = len(all), append(all, v)
		}
		all[at].Nodes = append(all[at].Nodes, cl.Nodes[i].ID)
	}
	return all
}

func conclude(all []verdict) error {
	switch {
	case len(all) == 0 || slices.ContainsFunc(all, func(v verdict) bool { return v.Error != "" }):
		return errors.New("not all nodes have judged the token")
	case len(all) > 1:
		return errors.New("the nodes judge the token differently: give them the same settings")
	case !all[0].Accepted:
		return errors.New("the token is refused")
	case all[0].Unsafe:
		return errors.New("an ACL that denies misses the user of this token: read the warnings")
	}
	return nil
}

func (v *verdict) text() string {
	w := &strings.Builder{}
	switch nodes := ui.NodeList(v.Nodes); {
	case v.Error != "":
		return ui.Sprintf("node %s: no verdict: %s\n", nodes, v.Error)
	case !v.Accepted:
		ui.Printf(w, "node %s: refused: %s\n", nodes, v.Reason)
	default:
		ui.Printf(w, "node %s: accepted until %s\n", nodes, v.Until.Format(time.RFC3339))
		ui.Printf(w, "user: %s%s\n", v.User, ui.Either(v.Superuser, " (a superuser: no ACL is checked)", ""))
		ui.Printf(w, "groups: %s\n", listOr(v.Groups, ui.Either(v.GroupsUnknown, "unknown", "none")))
	}

	var claims []string
	for _, name := range slices.Sorted(maps.Keys(v.Claims)) {
		claims = append(claims, name+": "+v.Claims[name])
	}
	printList(w, "ACLs that apply:", v.ACLs)
	printList(w, ui.Either(v.Accepted, "Claims:", "Claims, not verified:"), claims)
	printList(w, "Settings:", []string{
		"issuer: " + listOr(v.Expected.Issuers, "any"),
		"audience: " + listOr(v.Expected.Audiences, "any") + ", in the claim " + v.Expected.AudienceClaim,
		"user claim: " + v.Expected.UserClaim,
		"groups claim: " + cmp.Or(v.Expected.GroupsClaim, "none"),
	})
	printList(w, "Warnings:", v.Warnings)
	return w.String()
}

func listOr(all []string, empty string) string { return cmp.Or(strings.Join(all, ", "), empty) }

func printList(w io.Writer, heading string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintln(w, "\n"+heading)
	}
	for _, line := range lines {
		ui.Printf(w, "- %s\n", line)
	}
}
