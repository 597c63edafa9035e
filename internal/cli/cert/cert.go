// Package cert has the commands that create, show and revoke certificates.
package cert

import (
	"cmp"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/ui"
	"chronik/internal/security/certs"
)

// Command returns 'chronik cert' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "cert", Short: "create, show and revoke certificates", Args: cobra.NoArgs}
	c.AddCommand(newCA(), newNode(), newClient(), newShow(), newRevoke())
	return c
}

const day = 24 * time.Hour

// issueFlags are the flags of the commands that create certificates.
type issueFlags struct {
	ca, out string
	days    int
	force   bool
	r       ui.Result
}

func (f *issueFlags) register(c *cobra.Command, lifetime time.Duration) {
	c.Flags().StringVar(&f.out, "out", "", "the directory for the files")
	c.Flags().IntVar(&f.days, "days", int(lifetime/day), "days until the certificate expires")
	c.Flags().BoolVar(&f.force, "force", false, "replace existing files")
	f.r.Register(c)
}

func (f *issueFlags) registerCA(c *cobra.Command) {
	c.Flags().StringVar(&f.ca, "ca", "ca", "the directory with ca.crt and ca.key")
}

func (f *issueFlags) lifetime() (time.Duration, error) {
	if f.days < 1 || f.days > 36500 {
		return 0, ui.Usagef("--days %d: want 1 to 36500", f.days)
	}
	return time.Duration(f.days) * day, nil
}

// issued is the output of a command that has created certificates.
type issued struct {
	Files   []string  `json:"files"`
	Names   []string  `json:"names,omitempty"`
	User    string    `json:"user,omitempty"`
	Expires time.Time `json:"expires"`
	// Settings are those that the configuration lacks, as lines of TOML.
	Settings []string `json:"settings,omitempty"`
}

func newCA() *cobra.Command {
	var f issueFlags
	name := ""
	c := &cobra.Command{
		Use: "ca", Short: "create a certificate authority (CA), which signs the certificates of nodes and clients",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			lifetime, err := f.lifetime()
			if err != nil {
				return err
			}
			now := time.Now()
			name = cmp.Or(name, "Chronik CA "+now.Format(time.DateOnly))
			pair, err := certs.NewAuthority(name, now, lifetime)
			if err != nil {
				return err
			}
			files, err := f.write(cmp.Or(f.out, "ca"), file{"ca.crt", pair.Cert, 0o644},
				file{"ca.key", pair.Key, 0o600})
			if err != nil {
				return err
			}
			v := issued{Files: files, Expires: now.Add(lifetime).UTC()}
			return f.r.Print(c.OutOrStdout(), v,
				"%sKeep ca.key on this machine: its owner can join the cluster. Nodes and clients need only ca.crt.\n",
				ui.Lines(v.text()))
		},
	}
	f.register(c, certs.CALifetime)
	c.Flags().StringVar(&name, "name", "", "the name of the CA; default: Chronik CA and today's date")
	return c
}

func newNode() *cobra.Command {
	var f issueFlags
	s := ui.NodeSettings{NoCertificates: true}
	var names []string
	plaintext := false
	c := &cobra.Command{
		Use: "node", Short: "create the certificate of a node", Args: cobra.NoArgs,
		Long: "Create the certificate of a node.\n\nIts names come from the node's configuration: all addresses at " +
			"which clients and other nodes reach it. The command prints the settings that the configuration still " +
			"needs.",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			r := certs.Request{Node: cfg.Node.ID, Names: nodeNames(cfg, names)}
			pair, v, err := f.issue(r)
			if err != nil {
				return err
			}
			dir := cmp.Or(f.out, "node-"+cfg.Node.ID.String())
			if v.Files, err = f.write(dir, file{"node.crt", pair.Cert, 0o644}, file{"node.key", pair.Key, 0o600},
				file{"ca.crt", pair.ca, 0o644}); err != nil {
				return err
			}
			if v.Settings, err = missingSettings(cfg, dir, plaintext); err != nil {
				return err
			}
			text := v.text() + readableText(v.Files[1])
			if len(v.Settings) > 0 {
				text += "Add these lines at the top of the node's configuration, with the paths on its machine:\n\n" +
					strings.Join(v.Settings, "\n") + "\n"
			}
			return f.r.Print(c.OutOrStdout(), v, "%s", text)
		},
	}
	f.registerCA(c)
	f.register(c, certs.Lifetime)
	s.Register(c)
	c.Flags().StringSliceVar(&names, "name", nil, "a further host name or IP address, repeatable")
	c.Flags().BoolVar(&plaintext, "keep-plaintext", false,
		"print the settings for a running cluster: clients and nodes without TLS still connect")
	return c
}

func newClient() *cobra.Command {
	var f issueFlags
	c := &cobra.Command{
		Use: "client USER", Short: "create the certificate of a client", Args: cobra.ExactArgs(1),
		Long: "Create the certificate of a client.\n\nThe nodes accept it if `kafka.client_cert` is `optional` or " +
			"`required`. The file client.pem has the key and the certificate.",
		RunE: func(c *cobra.Command, args []string) error {
			user := strings.TrimSpace(args[0])
			if user == "" || len(user) > 64 {
				return ui.Usagef("USER %q: want 1 to 64 characters", args[0])
			}
			pair, v, err := f.issue(certs.Request{User: user})
			if err != nil {
				return err
			}
			v.User = "User:CN=" + user
			both := slices.Concat(pair.Key, pair.Cert)
			if v.Files, err = f.write(cmp.Or(f.out, user), file{"client.pem", both, 0o600},
				file{"ca.crt", pair.ca, 0o644}); err != nil {
				return err
			}
			return f.r.Print(c.OutOrStdout(), v, "%sACLs name this client %s, unless auth.principal changes that.\n",
				ui.Lines(v.text()), v.User)
		},
	}
	f.registerCA(c)
	f.register(c, certs.Lifetime)
	return c
}

// signed is a new certificate with that of its CA.
type signed struct {
	certs.Pair
	ca []byte
}

// issue lets the CA sign a new certificate.
func (f *issueFlags) issue(r certs.Request) (signed, issued, error) {
	lifetime, err := f.lifetime()
	if err != nil {
		return signed{}, issued{}, err
	}
	crt, err := os.ReadFile(filepath.Join(f.ca, "ca.crt"))
	var key []byte
	if err == nil {
		key, err = os.ReadFile(filepath.Join(f.ca, "ca.key"))
	}
	if err != nil {
		return signed{}, issued{}, hint.With(err, "--ca names the directory of the CA; 'chronik cert ca' creates one")
	}
	ca, err := certs.ReadAuthority(crt, key)
	if err != nil {
		return signed{}, issued{}, fmt.Errorf("CA in %s: %w", f.ca, err)
	}
	r.From = time.Now()
	r.Until = r.From.Add(lifetime)
	pair, err := ca.Issue(r)
	if err != nil {
		return signed{}, issued{}, hint.With(err, "'chronik cert ca' creates a new CA")
	}
	v := issued{Names: r.Names, Expires: r.Until.UTC()}
	if v.Expires.After(ca.Expires()) {
		v.Expires = ca.Expires()
	}
	return signed{pair, crt}, v, nil
}

// file is a file to write.
type file struct {
	name string
	data []byte
	mode fs.FileMode
}

// write writes all files, or none if one exists and --force is not given. It returns their paths.
func (f *issueFlags) write(dir string, files ...file) ([]string, error) {
	if err := makeDir(dir); err != nil {
		return nil, err
	}
	var paths []string
	for _, n := range files {
		path := filepath.Join(dir, n.name)
		if _, err := os.Lstat(path); err == nil && !f.force {
			return nil, hint.With(fmt.Errorf("%s exists", path),
				"--out names another directory; --force replaces the files")
		}
		paths = append(paths, path)
	}
	for i, n := range files {
		setOwner := func(f *os.File) error { return inheritOwner(f, paths[i]) }
		if err := vfs.ReplaceFile(paths[i], n.data, n.mode, setOwner); err != nil {
			return nil, err
		}
	}
	return paths, nil
}

func (v *issued) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "created %s, valid until %s\n", strings.Join(v.Files, ", "), v.Expires.Format(time.DateOnly))
	if len(v.Names) > 0 {
		fmt.Fprintf(&b, "names: %s\n", strings.Join(v.Names, ", "))
	}
	return b.String()
}

// localNames are the usual names of the loopback interface.
var localNames = []string{"localhost", "127.0.0.1", "::1"}

// nodeNames returns the hosts of all addresses at which the node is reached, and more.
func nodeNames(cfg *config.Config, more []string) []string {
	var addrs []string
	for _, l := range cfg.AllListeners() {
		addrs = append(addrs, l.Advertised, l.Listen)
	}
	addrs = append(addrs, cfg.Raft.Listen, cfg.AdminAddr(), cfg.Admin.Listen)
	for _, p := range cfg.Cluster.Peers {
		if p.ID == cfg.Node.ID {
			addrs = append(addrs, p.Addr)
		}
	}
	var names []string
	add := func(name string) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for _, name := range more {
		add(name)
	}
	local := false
	for _, addr := range addrs {
		host, _, _ := net.SplitHostPort(addr) // valid after Load
		ip := net.ParseIP(host)
		if host == "" || ip.IsUnspecified() || slices.Contains(localNames, host) {
			local = true // an address of all interfaces includes the loopback interface
			continue
		}
		local = local || ip.IsLoopback()
		add(host)
	}
	if local {
		for _, name := range localNames {
			add(name)
		}
	}
	return names
}

// missingSettings returns the settings for the files in dir that the configuration does not set yet, as lines of TOML.
// With plaintext, clients and nodes without TLS still connect.
func missingSettings(cfg *config.Config, dir string, plaintext bool) ([]string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	wanted := [][2]string{
		{"tls.cert", filepath.Join(dir, "node.crt")},
		{"tls.key", filepath.Join(dir, "node.key")},
		{"tls.ca", filepath.Join(dir, "ca.crt")},
	}
	if plaintext {
		wanted = append(wanted, [2]string{"kafka.security", "plaintext+sasl_ssl"}, [2]string{"raft.tls", "optional"})
	} else {
		wanted = append(wanted, [2]string{"kafka.security", "sasl_ssl"}, [2]string{"raft.tls", "required"},
			[2]string{"admin.security", "users"})
	}
	var lines []string
	for _, s := range cfg.List() {
		i := slices.IndexFunc(wanted, func(w [2]string) bool { return w[0] == s.Name })
		if i >= 0 && s.Origin == "default" {
			lines = append(lines, fmt.Sprintf("%s = %q", s.Name, wanted[i][1]))
		}
	}
	return lines, nil
}
