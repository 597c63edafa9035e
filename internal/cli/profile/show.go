package profile

import (
	"cmp"
	"crypto/x509"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/security/clientconfig"
)

// row is a profile in the output.
type row struct {
	Name      string `json:"name"`
	Current   bool   `json:"current"`
	Bootstrap string `json:"bootstrap"`
	Client    string `json:"client"`
	Registry  string `json:"registry"`
}

func rowOf(name string, p connect.Profile, current bool) row {
	return row{Name: name, Current: current, Bootstrap: p.Bootstrap, Client: p.Client, Registry: p.Registry}
}

func newList() *cobra.Command {
	var l ui.Listing
	c := &cobra.Command{
		Use: "list", Short: "list the profiles", Args: cobra.NoArgs, Example: "  chronik profile list",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, _ []string) error {
			all, err := connect.ReadProfiles()
			if err != nil {
				return err
			}
			list, table := []row{}, [][]string(nil)
			for _, name := range all.Names() {
				p, err := all.Get(name) // a profile that is not valid may have a secret, so it is shown empty
				if err != nil {
					ui.Warn(c.ErrOrStderr(), err.Error())
				}
				r := rowOf(name, p, name == all.Current)
				list = append(list, r)
				table = append(table, []string{
					ui.Either(r.Current, "*", ""), name,
					ui.OrDash(r.Bootstrap), ui.OrDash(r.Client), ui.OrDash(r.Registry),
				})
			}
			if all.Current != "" {
				warnOfEnvironment(c, all.Current)
			}
			return l.Print(c.OutOrStdout(), list, []string{"CURRENT", "NAME", "BOOTSTRAP", "CLIENT", "REGISTRY"}, table)
		},
	}
	l.Register(c)
	return c
}

// description is a profile with the settings of its client properties file that are not secret.
type description struct {
	row
	File              string `json:"file"`
	TLS               bool   `json:"tls"`
	ClientCertificate bool   `json:"client_certificate"`
	CertificateFile   string `json:"certificate_file,omitempty"`
	Subject           string `json:"certificate_subject,omitempty"`
	Mechanism         string `json:"sasl_mechanism"`
	User              string `json:"user"`
}

func newDescribe() *cobra.Command {
	var out ui.Result
	c := &cobra.Command{
		Use: "describe [PROFILE]", Short: "show a profile, without its secrets", Args: cobra.MaximumNArgs(1),
		Long:    "Show a profile, without its secrets. The default is that of CHRONIK_PROFILE, then the current one.",
		Example: "  chronik profile describe prod", ValidArgsFunction: completeName,
		RunE: func(c *cobra.Command, args []string) error {
			d, err := describe(args)
			if err != nil {
				return err
			}
			if d.Client != "" {
				ui.Warn(c.ErrOrStderr(), d.addSecurity()...)
			}
			return out.Print(c.OutOrStdout(), d, "%s", d.text())
		},
	}
	out.Register(c)
	return c
}

func describe(args []string) (*description, error) {
	all, err := connect.ReadProfiles()
	if err != nil {
		return nil, err
	}
	name, err := connect.DefaultProfile()
	switch {
	case len(args) > 0:
		name = args[0]
	case err != nil:
		return nil, err
	case name == "":
		return nil, hint.With(errors.New("no profile is current"), "name one; 'chronik profile list' shows them")
	}
	p, err := all.Get(name)
	return &description{row: rowOf(name, p, name == all.Current), File: all.Path}, err
}

func (d *description) addSecurity() (warnings []string) {
	file, err := clientconfig.ReadStored(d.Client)
	if err != nil {
		return []string{err.Error()}
	}

	d.TLS, d.Mechanism, d.User = file.TLS != nil, file.Mechanism, file.User
	d.ClientCertificate = d.TLS && len(file.TLS.Certificates) > 0
	if d.ClientCertificate {
		leaf, err := x509.ParseCertificate(file.TLS.Certificates[0].Certificate[0])
		if err != nil {
			return append(file.Warnings, err.Error())
		}
		d.CertificateFile, d.Subject = cmp.Or(file.Certificate, file.Path), leaf.Subject.String()
	}
	return file.Warnings
}

func (d *description) text() string {
	var b strings.Builder
	for _, line := range [][2]string{
		{"name:", d.Name + ui.Either(d.Current, " (current)", "")},
		{"bootstrap:", d.Bootstrap},
		{"registry:", cmp.Or(d.Registry, "that of the client properties file, or else the cluster's own")},
		{"client:", d.Client},
		{"tls:", ui.Either(d.ClientCertificate, "mTLS as "+d.Subject+", from "+d.CertificateFile,
			ui.Either(d.TLS, "yes", "no"))},
		{"sasl:", d.Mechanism},
		{"user:", d.User},
		{"stored in:", d.File},
	} {
		ui.Printf(&b, "%-11s%s\n", line[0], ui.OrDash(line[1]))
	}
	return b.String()
}
