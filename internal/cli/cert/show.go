package cert

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
	"chronik/internal/security/certs"
)

// shownCert is a row of 'chronik cert describe'.
type shownCert struct {
	Source  string    `json:"source"`
	Subject string    `json:"subject"`
	Issuer  string    `json:"issuer"`
	Names   []string  `json:"names"`
	Uses    []string  `json:"uses"`
	From    time.Time `json:"from"`
	Expires time.Time `json:"expires"`
	Serial  string    `json:"serial"`
}

func newShow() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	c := &cobra.Command{
		Use: "describe [FILE...]", Short: "show the certificates in files, or those that the nodes present to clients",
		RunE: func(c *cobra.Command, args []string) error {
			rows := []shownCert{}
			for _, name := range args {
				data, err := os.ReadFile(name)
				if err != nil {
					return err
				}
				all, err := certs.Parse(data)
				if err != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
				for _, cert := range all {
					rows = append(rows, describeCert(name, cert))
				}
			}
			if len(args) > 0 {
				return printCerts(c, &l, rows)
			}
			rows, err := presentedCerts(c, &b)
			if err != nil {
				return err
			}
			return printCerts(c, &l, rows)
		},
	}
	b.Register(c)
	l.Register(c)
	return c
}

// presentedCerts asks each node for its certificate. It prints which nodes present none.
func presentedCerts(c *cobra.Command, b *connect.Bootstrap) ([]shownCert, error) {
	var rows []shownCert
	var errs []error
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		rows, errs, err = certsOfNodes(ctx, cl)
		return err
	})
	if err == nil && len(rows) == 0 && len(errs) > 0 {
		return nil, kafkaerr.Join(errs)
	}
	for _, e := range errs {
		fmt.Fprintf(c.ErrOrStderr(), "chronik: %v\n", e)
	}
	return rows, err
}

// certsOfNodes asks each node for its certificate, at the address that clients use. errs has the nodes that present
// none.
func certsOfNodes(ctx context.Context, cl *operate.Cluster) (rows []shownCert, errs []error, err error) {
	rows = []shownCert{}
	md, err := cl.Nodes(ctx)
	if err != nil {
		return rows, nil, err
	}
	for _, br := range md.Brokers {
		addr := net.JoinHostPort(br.Host, fmt.Sprint(br.Port))
		chain, err := presentedChain(ctx, addr)
		if err != nil {
			errs = append(errs,
				fmt.Errorf("node %d presents no certificate at %s: %s", br.NodeID, addr, certs.Explain(err)))
			continue
		}
		rows = append(rows, describeCert(fmt.Sprintf("node %d", br.NodeID), chain[0]))
		if ca := certs.FirstToExpire(chain); ca != chain[0] {
			rows = append(rows, describeCert(fmt.Sprintf("CA of node %d", br.NodeID), ca))
		}
	}
	return rows, errs, nil
}

func presentedChain(ctx context.Context, addr string) ([]*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.AskTimeout)
	defer cancel()
	// the certificate is shown also if it is not valid; nothing is sent
	d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates, nil
}

func describeCert(source string, c *x509.Certificate) shownCert {
	v := shownCert{
		Source: source, Subject: c.Subject.String(), Issuer: c.Issuer.String(), Names: certs.Names(c), Uses: []string{},
		From: c.NotBefore.UTC(), Expires: c.NotAfter.UTC(), Serial: certs.Serial(c),
	}
	if c.IsCA {
		v.Uses = append(v.Uses, "ca")
	}
	for _, u := range c.ExtKeyUsage {
		switch u {
		case x509.ExtKeyUsageServerAuth:
			v.Uses = append(v.Uses, "server")
		case x509.ExtKeyUsageClientAuth:
			v.Uses = append(v.Uses, "client")
		case x509.ExtKeyUsageAny:
			v.Uses = append(v.Uses, "any")
		default: // the others have no effect here
		}
	}
	return v
}

func printCerts(c *cobra.Command, l *ui.Listing, rows []shownCert) error {
	var text [][]string
	for _, r := range rows {
		expires := r.Expires.Format(time.DateOnly)
		if time.Now().After(r.Expires) {
			expires += " (expired)"
		}
		text = append(text, []string{
			r.Source, r.Subject, ui.OrDash(strings.Join(r.Names, ",")), ui.OrDash(strings.Join(r.Uses, ",")), expires,
			r.Serial, r.Issuer, r.From.Format(time.DateOnly),
		})
	}
	return l.PrintWide(c.OutOrStdout(), map[string]any{"certificates": rows},
		[]string{"SOURCE", "SUBJECT", "NAMES", "USES", "EXPIRES", "SERIAL"}, []string{"ISSUER", "VALID FROM"}, text)
}
