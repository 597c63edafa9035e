// Package security has the commands that check how a cluster is protected.
package security

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// Command returns 'chronik security' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{Use: "security", Short: "audit the encryption and authentication of a cluster"}
	b.Register(c)
	c.AddCommand(newCheck(&b), newToken(&b))
	return c
}

const securityCheckLong = "List the listeners and certificates of all nodes, and each way to the data that needs no " +
	"TLS or no authentication.\n\n" +
	"It also lists the clients that connected without TLS or without a user: they fail when a cluster requires both. " +
	"A node remembers them since its start. The exit code is 1 if a way is open, if there are such clients, or if a " +
	"node does not answer.\n\n" +
	"With OAuth, it also fails if the issuer or the audience is not set, if an unverified e-mail address is " +
	"accepted, or if it finds that an ACL misses the user or group that it denies. It cannot see the settings of the " +
	"identity provider, so it only warns of the risks that depend on them. Warnings leave the exit code at 0."

// renewal is how long before its end a certificate is reported.
const renewal = 30 * 24 * time.Hour

func newCheck(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	since := 24 * time.Hour
	c := &cobra.Command{
		Use:   "check",
		Short: "list unprotected ways to the data, and clients without TLS or a user; exit code 1 if there are any",
		Long:  securityCheckLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			r := examine(c.Context(), cl, time.Now().Add(-since))
			if l.AsJSON() {
				err = ui.PrintJSON(c.OutOrStdout(), r)
			} else {
				err = r.print(c.OutOrStdout(), time.Now())
			}
			return cmp.Or(err, r.verdict())
		},
	}
	ui.DurationVar(c.Flags(), &since, "since", since, "list the clients that connected in this time")
	l.Register(c)
	return c
}

// securityReport is the output of 'security check'.
type securityReport struct {
	// Unprotected has the ways to the data that need no TLS or no authentication, and other problems, with their nodes.
	Unprotected []finding `json:"unprotected"`
	// Ending has the certificates and CAs that end within 30 days.
	Ending []finding `json:"ending_certificates"`
	// Warnings has the errors that open no way to the data, and the risks that only the provider can rule out.
	Warnings []finding      `json:"warnings,omitempty"`
	Nodes    []api.Security `json:"nodes"`
}

type finding struct {
	Nodes []int32 `json:"nodes"`
	Text  string  `json:"text"`
}

const noAnswer = "the node does not answer"

// isAnswer reports whether the finding is about what a node has said.
func (f finding) isAnswer() bool { return !strings.HasPrefix(f.Text, noAnswer) }

// verdict returns the error with which the command ends, or nil.
func (r *securityReport) verdict() error {
	switch {
	case len(r.Unprotected)+r.clients() == 0:
		return nil
	case r.clients() == 0 && !slices.ContainsFunc(r.Unprotected, finding.isAnswer):
		return api.Errorf(connect.ErrSilentNodes, "it is unknown whether the nodes that do not answer are protected")
	}
	return errors.New("the cluster is not fully protected")
}

// examine asks all nodes. It leaves out clients that were last connected before since.
func examine(ctx context.Context, cl *api.Cluster, since time.Time) *securityReport {
	answers, errs := connect.AskEach(ctx, cl, adminapi.GetSecurity{})
	r := &securityReport{Unprotected: []finding{}, Ending: []finding{}, Nodes: []api.Security{}}
	for i, n := range cl.Nodes {
		if errs[i] != nil {
			r.Unprotected = add(r.Unprotected, n.ID, fmt.Sprintf("%s: %v", noAnswer, errs[i]))
			continue
		}
		s := answers[i]
		for _, text := range s.Unprotected() {
			r.Unprotected = add(r.Unprotected, n.ID, text)
		}
		if s.UnmatchedAllows > 0 {
			r.Warnings = add(r.Warnings, n.ID,
				api.NoGroupsClaim+": the ACLs that allow Group: principals match no client")
		}
		for _, cert := range s.Certificates {
			if cert.Error != "" {
				r.Unprotected = add(r.Unprotected, n.ID, "certificate: "+cert.Error)
			} else if time.Until(cert.Expires) < 0 {
				r.Unprotected = add(r.Unprotected, n.ID, "the certificate "+cert.File+" has expired")
			}
		}
		for _, text := range endings(&s, time.Now()) {
			r.Ending = add(r.Ending, n.ID, text)
		}
		s.InsecureClients = slices.DeleteFunc(s.InsecureClients, func(v api.InsecureClient) bool {
			return v.Seen.Before(since)
		})
		r.Nodes = append(r.Nodes, s)
	}
	r.addTokenWarnings()
	r.compareClaims()
	return r
}

// compareClaims finds nodes that give one token different identities. An ACL that denies then holds only on some.
func (r *securityReport) compareClaims() {
	byKind := map[string][]finding{}
	for _, s := range r.Nodes {
		if s.Tokens == nil {
			continue
		}
		for kind, claims := range map[string]*api.IdentityClaims{"access": s.Tokens.Access, "ID": s.Tokens.SignOn} {
			if claims == nil {
				continue
			}
			byKind[kind] = add(byKind[kind], s.Node, fmt.Sprintf("the user and the groups of an %s token come from the "+
				"claims %q and %q, unlike on other nodes: give all nodes the same oauth settings",
				kind, claims.UserClaim, claims.GroupsClaim))
		}
	}

	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		if len(byKind[kind]) > 1 {
			r.Unprotected = append(r.Unprotected, byKind[kind]...)
		}
	}
}

func (r *securityReport) addTokenWarnings() {
	var unseen []finding
	for _, s := range r.Nodes {
		if s.Tokens == nil {
			continue
		}
		for _, f := range s.Tokens.Findings {
			if !f.Unsafe {
				r.Warnings = add(r.Warnings, s.Node, f.Text)
			}
		}
		for _, group := range s.Tokens.UnseenGroups {
			unseen = add(unseen, s.Node, fmt.Sprintf("it is unknown whether the ACLs that deny the group %q match "+
				"its members, because no token has named it yet; 'chronik security token' checks a member's token", group))
		}
	}

	// One token on any node shows that the provider has a group of this name.
	for _, f := range unseen {
		if len(f.Nodes) == len(r.Nodes) {
			r.Warnings = append(r.Warnings, f)
		}
	}
}

// endings names the certificates of a node that end soon, and its CA.
func endings(s *api.Security, now time.Time) []string {
	var all []string
	for _, f := range s.CertificateFiles {
		if left := f.Expires.Sub(now); !f.Expires.IsZero() && left > 0 && left < renewal {
			name := f.File + ui.Either(f.CA != "", " (the CA "+f.CA+")", "")
			all = append(all, fmt.Sprintf("%s ends on %s, in %s", name, f.Expires.Format(time.DateOnly),
				ui.Counted(int(left.Hours()/24), "day")))
		}
	}
	return all
}

// add adds a finding. Nodes with the same finding share one.
func add(all []finding, node int32, text string) []finding {
	for i := range all {
		if f := &all[i]; f.Text == text {
			f.Nodes = append(f.Nodes, node)
			return all
		}
	}
	return append(all, finding{[]int32{node}, text})
}

func (r *securityReport) clients() int {
	n := 0
	for _, s := range r.Nodes {
		n += len(s.InsecureClients)
	}
	return n
}

func (r *securityReport) print(w io.Writer, now time.Time) error {
	var listeners, certs, clients [][]string
	for _, s := range r.Nodes {
		node := fmt.Sprint(s.Node)
		for _, l := range s.Listeners {
			listeners = append(listeners, []string{node, l.Name, l.Address, l.Accepts})
		}
		for _, c := range s.Certificates {
			certs = append(certs, []string{node, c.File, expiry(c, now), ui.OrDash(strings.Join(c.Names, ","))})
		}
		for _, v := range s.InsecureClients {
			clients = append(clients, []string{
				node, v.Listener, ui.OrDash(v.Address), ui.OrDash(v.ClientID), ui.OrDash(v.User),
				ui.Either(v.TLS, "yes", "no"),
				v.Seen.Local().Format(time.DateTime),
			})
		}
	}
	err := ui.Table(w, []string{"NODE", "LISTENER", "ADDRESS", "ACCEPTS"}, listeners)
	if len(certs) > 0 {
		fmt.Fprintln(w)
		err = cmp.Or(err, ui.Table(w, []string{"NODE", "CERTIFICATE", "EXPIRES", "NAMES"}, certs))
	}
	if len(clients) > 0 {
		fmt.Fprintln(w, "\nClients without TLS or without a user:")
		err = cmp.Or(err, ui.Table(w,
			[]string{"NODE", "LISTENER", "ADDRESS", "CLIENT ID", "USER", "TLS", "LAST CONNECTED"}, clients))
	}
	printFindings(w, "Unprotected:", r.Unprotected)
	switch {
	case len(r.Unprotected)+len(clients) > 0:
	case len(r.Warnings) > 0:
		fmt.Fprintln(w, "\nThis check cannot tell whether the cluster is safe. Read the warnings.")
	default:
		fmt.Fprintln(w, "\nEvery endpoint needs TLS and authentication.")
	}
	printFindings(w, "Warnings:", r.Warnings)
	printFindings(w, "Replace these certificates. New connections fail when they end:", r.Ending)
	return err
}

func printFindings(w io.Writer, heading string, all []finding) {
	if len(all) > 0 {
		fmt.Fprintln(w, "\n"+heading)
	}
	for _, f := range all {
		ui.Printf(w, "- node %s: %s\n", ui.NodeList(f.Nodes), f.Text)
	}
}

func expiry(c api.Certificate, now time.Time) string {
	if c.Error != "" {
		return "-"
	}
	date := c.Expires.Format(time.DateOnly)
	if left := c.Expires.Sub(now); left < renewal {
		return fmt.Sprintf("%s (in %s)", date, ui.Counted(int(left.Hours()/24), "day"))
	}
	return date
}
