package cert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/certs"
)

const certRevokeLong = "Revoke certificates, for example after a key was stolen.\n\n" +
	"Every node then refuses them and closes their connections. This cannot be undone. " +
	"Replace the files of a node with `chronik cert node` before you revoke its certificate. " +
	"If the key of the CA was stolen, change to another CA instead. " + ui.ConsentLong

func newRevoke() *cobra.Command {
	var b connect.Bootstrap
	var r ui.Result
	var q ui.Consent
	c := &cobra.Command{
		Use: "revoke FILE|SERIAL...", Short: "revoke certificates, for example after a key was stolen",
		Long: certRevokeLong, Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var serials []string
			for _, arg := range args {
				s, err := serialOf(arg)
				if err != nil {
					return err
				}
				serials = append(serials, s)
			}
			err := b.Operate(c, func(_ context.Context, cl *operate.Cluster) error {
				warnInUse(c, cl, serials)
				return nil
			})
			if err == nil {
				err = q.Get(c, "revoke "+strings.Join(serials, ", ")+" permanently")
			}
			if err != nil {
				return err
			}
			var before []string
			err = b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				settings, _ := cl.Settings(ctx) // only for the text
				before = strings.Split(settings["revoked.certificates"], ",")
				return cl.AlterSetting(ctx, kadm.AppendConfig, "revoked.certificates", strings.Join(serials, ","))
			})
			if err != nil {
				return err
			}
			isNew := slices.ContainsFunc(serials, func(s string) bool { return !slices.Contains(before, s) })
			return r.Print(c.OutOrStdout(), map[string]any{"revoked": serials},
				ui.Either(isNew, "revoked %s", "already revoked: %s"), strings.Join(serials, ", "))
		},
	}
	b.Register(c)
	r.Register(c)
	q.Register(c)
	return c
}

// warnInUse warns about the nodes that still use one of the certificates: the other nodes refuse their connections from
// now on.
func warnInUse(c *cobra.Command, cl *operate.Cluster, serials []string) {
	rows, _, err := certsOfNodes(c.Context(), cl)
	if err != nil {
		return // the revocation fails with the same error
	}
	for _, r := range rows {
		if slices.Contains(serials, r.Serial) {
			fmt.Fprintf(c.ErrOrStderr(),
				"chronik: warning: %s still uses the certificate %s: replace its files now with 'chronik cert node'\n",
				r.Source, r.Serial)
		}
	}
}

var serialNumber = regexp.MustCompile(`^[0-9A-Fa-f]+(:[0-9A-Fa-f]+)*$`)

// serialOf returns the serial number of the first certificate in a file. If there is no such file, the argument is the
// serial number itself, as 'chronik cert describe' or openssl prints it.
func serialOf(arg string) (string, error) {
	data, err := os.ReadFile(arg)
	if errors.Is(err, fs.ErrNotExist) && serialNumber.MatchString(arg) {
		s := strings.TrimLeft(strings.ToLower(strings.ReplaceAll(arg, ":", "")), "0")
		return cmp.Or(s, "0"), nil
	}
	if err != nil {
		return "", hint.With(err,
			"name a file with a certificate, or the serial number that 'chronik cert describe' prints")
	}
	all, err := certs.Parse(data)
	if err != nil {
		return "", fmt.Errorf("%s: %w", arg, err)
	}
	return certs.Serial(all[0]), nil
}
