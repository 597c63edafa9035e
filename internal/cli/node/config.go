package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/backup"
	"chronik/internal/server/auth"
)

// Config returns the command 'chronik config'.
func Config() *cobra.Command {
	c := &cobra.Command{Use: "config", Short: "print or check the configuration", Args: cobra.NoArgs}
	var printed ui.NodeSettings
	var l ui.Listing
	show := &cobra.Command{
		Use: "print", Short: "print the effective configuration as TOML, with the origin of each value",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := printed.Load(c)
			if err != nil {
				return err
			}
			cfg.FitMachine(thisMachine(cfg))
			if !l.AsJSON() && !l.Wide() {
				return cfg.Print(c.OutOrStdout())
			}
			var rows [][]string
			for _, s := range cfg.List() {
				rows = append(rows, []string{s.Name, ui.OrDash(s.Value), s.Origin, s.Env})
			}
			return l.Print(c.OutOrStdout(), cfg.List(), []string{"SETTING", "VALUE", "ORIGIN", "ENVIRONMENT"}, rows)
		},
	}
	printed.Register(show)
	l.Register(show)
	reference := &cobra.Command{
		Use: "reference", Short: "print the reference of all node settings", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := c.OutOrStdout().Write([]byte(config.Reference()))
			return err
		},
	}
	c.AddCommand(show, newConfigCheck(), reference)
	return c
}

func newConfigCheck() *cobra.Command {
	var s ui.NodeSettings
	var r ui.Result
	try := false
	c := &cobra.Command{
		Use: "check", Short: "check the configuration without starting a node", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			if _, err := backup.OpenBucket(cfg.ObjectStore.URL, nil); err != nil {
				return err
			}
			warning, err := auth.CheckCertificates(cfg)
			if err != nil {
				return err
			}
			all := append(warningsHere(cfg), emptyDiskWarnings(cfg)...)
			if refusal := identity.CheckOwner(vfs.Default, cfg); refusal != nil {
				all = append(all, refusal)
			}
			if warning != "" {
				all = append(all, &hint.Error{
					Msg: "tls.cert: " + warning, Hint: "'chronik cert describe FILE' shows who signed a certificate",
				})
			}
			if err := auth.CheckFirstUser(cfg.Auth.FirstUser); err != nil {
				all = append(all, &hint.Error{
					Msg:  "auth.first_user: " + err.Error(),
					Hint: "correct the file, or remove the setting if the cluster has a superuser",
				})
			}
			warnings := []map[string]string{}
			for _, w := range all {
				fmt.Fprintf(c.ErrOrStderr(), "chronik: warning: %s\nchronik: hint: %s\n", w.Msg, w.Hint)
				warnings = append(warnings, map[string]string{"message": w.Msg, "hint": w.Hint})
			}
			if try {
				if err := currentUser().checkFiles(cfg); err != nil {
					return err
				}
				if err := tryConfig(c.Context(), cfg, net.DefaultResolver.LookupHost); err != nil {
					return err
				}
			}
			return r.Print(c.OutOrStdout(), map[string]any{"ok": true, "warnings": warnings}, "ok")
		},
	}
	s.Register(c)
	r.Register(c)
	c.Flags().BoolVar(&try, "try", false, "also try them here, while the node does not run: write to the data "+
		"directory, check the permissions of its files, listen on the ports, look up the peers")
	return c
}

// tryConfig uses the settings that depend on this machine. It leaves nothing behind.
func tryConfig(ctx context.Context, cfg *config.Config, lookup func(context.Context, string) ([]string, error)) error {
	var errs []error
	if err := tryDirectory(cfg.Node.DataDir); err != nil {
		errs = append(errs, fmt.Errorf("node.data_dir: %w", err))
	}
	if dir := cfg.Raftlog.Dir; dir != "" {
		if _, err := os.Stat(dir); err != nil {
			errs = append(errs, fmt.Errorf("raftlog.dir: %w; mount its disk, and make the directory", err))
		} else if err := tryDirectory(dir); err != nil {
			errs = append(errs, fmt.Errorf("raftlog.dir: %w", err))
		}
	}
	addrs := [][2]string{
		{"kafka.listen", cfg.Kafka.Listen}, {"raft.listen", cfg.Raft.Listen}, {"admin.listen", cfg.Admin.Listen},
	}
	for _, l := range cfg.Kafka.Listeners {
		addrs = append(addrs, [2]string{"kafka.listeners", l.Listen})
	}
	for _, l := range addrs {
		listener, err := net.Listen("tcp", l[1])
		if err == nil {
			err = listener.Close()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", l[0], err))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, p := range cfg.Cluster.Peers {
		host, _, _ := net.SplitHostPort(p.Addr) // valid after Load
		if _, err := lookup(ctx, host); err != nil {
			errs = append(errs, fmt.Errorf("cluster.peers: node %d: %w", p.ID, err))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return hint.With(kafkaerr.Join(errs), "run this on the node's host, as its user, while the node is stopped")
}

// tryDirectory writes a file to the directory, or to the nearest one above it that exists.
func tryDirectory(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	for {
		f, err := os.CreateTemp(dir, "chronik-check-")
		switch {
		case err == nil:
			return errors.Join(f.Close(), os.Remove(f.Name()))
		case !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir):
			return err
		}
		dir = filepath.Dir(dir)
	}
}
