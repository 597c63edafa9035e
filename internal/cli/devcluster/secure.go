package devcluster

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/security/certs"
	"chronik/internal/security/clientconfig"
)

// secureName is the directory below the cluster's that has certificates and client files.
const secureName = "secure"

// Admin is the name of the first superuser of a secure cluster.
const Admin = "admin"

// Secure reports whether the cluster uses TLS and logins.
func (c *Cluster) Secure() bool {
	_, err := os.Stat(c.securePath("ca.crt"))
	return err == nil
}

// AdminScheme returns the scheme of the URLs of admin addresses.
func (c *Cluster) AdminScheme() string {
	if c.Secure() {
		return "https"
	}
	return "http"
}

func (c *Cluster) securePath(name string) string { return filepath.Join(c.dir, secureName, name) }

// ClientFile returns the path of the administrator's client file.
func (c *Cluster) ClientFile() string { return c.securePath(Admin + ".properties") }

// SecureWarnings names the settings, each key=value, that do not work in a secure cluster.
func SecureWarnings(set []string) (warnings []string) {
	const mutualTLS = "; for mTLS, see docs/operate/security.md#mtls-with-acls"
	for _, s := range set {
		name, value, _ := strings.Cut(s, "=")
		switch name {
		case "kafka.security":
			if value != "sasl_ssl" {
				warnings = append(warnings, "--set "+s+" has no effect: a secure dev cluster uses sasl_ssl"+mutualTLS)
			}
		case "tls.cert", "tls.key", "tls.ca", "raft.tls", "admin.security", "auth.first_user":
			warnings = append(warnings, "--set "+name+" has no effect: a secure dev cluster chooses it itself")
		case "kafka.client_cert":
			if value == "required" {
				warnings = append(warnings, "--set "+s+" locks out the administrator, who has no certificate"+mutualTLS)
			}
		}
	}
	return warnings
}

// MakeSecure makes the nodes use TLS, logins and certificates. The first call creates a CA and the administrator's
// password. Later calls keep both, and only renew the certificates of the nodes.
//
// The client file is written last: if it exists, the files before it are complete.
func (c *Cluster) MakeSecure() error {
	if err := os.MkdirAll(c.securePath(""), 0o700); err != nil {
		return err
	}
	ca, err := c.authority()
	if err != nil {
		return err
	}
	now := time.Now()
	for i := range c.Nodes {
		n := &c.Nodes[i]
		pair, err := ca.Issue(certs.Request{
			Node:  ident.NodeID(n.ID),
			Names: []string{"localhost", "127.0.0.1", "::1"},
			From:  now,
			Until: now.Add(certs.Lifetime),
		})
		if err != nil {
			return err
		}
		name := fmt.Sprintf("node-%d", n.ID)
		if err := errors.Join(c.writeSecure(name+".crt", pair.Cert), c.writeSecure(name+".key", pair.Key)); err != nil {
			return err
		}
		for _, s := range []string{
			"tls.cert=" + c.securePath(name+".crt"), "tls.key=" + c.securePath(name+".key"),
			"tls.ca=" + c.securePath("ca.crt"),
			"kafka.security=sasl_ssl", "raft.tls=required", "admin.security=users",
			"auth.first_user=" + c.securePath("first-user"),
		} {
			n.Argv = append(n.Argv, "--set", s)
		}
		if c.published { // the certificate lacks the container's address, which the node would advertise
			n.Argv = append(n.Argv, "--set", "kafka.advertised="+n.Kafka)
		}
	}
	return c.writeAdmin()
}

// authority returns the CA of the cluster. It creates one if there is none.
func (c *Cluster) authority() (*certs.Authority, error) {
	cert, err := os.ReadFile(c.securePath("ca.crt"))
	if err == nil {
		key, err := os.ReadFile(c.securePath("ca.key"))
		if err != nil {
			return nil, err
		}
		return certs.ReadAuthority(cert, key)
	}
	if !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	pair, err := certs.NewAuthority("chronik dev", time.Now(), certs.CALifetime)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(c.writeSecure("ca.key", pair.Key), c.writeSecure("ca.crt", pair.Cert)); err != nil {
		return nil, err
	}
	return certs.ReadAuthority(pair.Cert, pair.Key)
}

// writeAdmin writes the first user's password for the nodes, and the client file with it. It keeps a client file, whose
// password the cluster knows, and only changes its addresses.
func (c *Cluster) writeAdmin() error {
	f := &clientconfig.File{Mechanism: clientconfig.ScramSHA512, User: Admin, Password: rand.Text()}
	if _, err := os.Stat(c.ClientFile()); err == nil {
		if f, err = clientconfig.Read(c.ClientFile()); err != nil {
			return err
		}
	}
	f.Bootstrap, f.TLS, f.CA = c.Bootstrap(), &tls.Config{MinVersion: tls.VersionTLS12}, c.securePath("ca.crt")
	var text strings.Builder
	if err := f.Print(&text, "java"); err != nil {
		return err
	}
	if urls := c.RegistryURLs(); urls != "" {
		fmt.Fprintf(&text, "schema.registry.url=%s\n", urls)
	}
	return errors.Join(c.writeSecure("first-user", []byte(f.User+":"+f.Password+"\n")),
		c.writeSecure(filepath.Base(c.ClientFile()), []byte(text.String())))
}

// writeSecure replaces a file atomically: a node may read it at the same time.
func (c *Cluster) writeSecure(name string, data []byte) error {
	return vfs.ReplaceFile(c.securePath(name), data, 0o600, nil)
}
