package ui

import (
	"errors"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
)

// RegisterDir adds only the flags that select a data directory.
func (s *NodeSettings) RegisterDir(c *cobra.Command) {
	s.Values = map[string]*string{
		"data-dir": c.Flags().String("data-dir", "", "the node's data directory (node.data_dir)"),
	}
	c.Flags().StringVar(&s.File, "config", "", "the node's TOML file, which names the data directory")
}

// startFlags are the flags of start that have names of their own. Each one sets a setting.
var startFlags = []struct{ flag, setting, usage string }{
	{"node-id", "node.id", "id of this node, 1 or higher"},
	{"data-dir", "node.data_dir", "directory for all data"},
	{"kafka-addr", "kafka.listen", "address for Kafka clients, host:port"},
	{"raft-addr", "raft.listen", "address for other nodes, host:port"},
	{"admin-addr", "admin.listen", "address for health checks, metrics and status, host:port"},
	{"advertised-addr", "kafka.advertised", "address that Kafka clients use to reach this node, host:port"},
	{"peers", "cluster.peers", "all nodes of a new cluster: 1@host:9192,2@host:9193,3@host:9194"},
}

// NodeSettings holds the configuration flags of start and config.
type NodeSettings struct {
	File   string
	Values map[string]*string
	set    []string
	// NoCertificates: the settings may need certificates that do not exist yet.
	NoCertificates bool

	// loaded has the sources of the last Load.
	loaded config.LoadOptions
}

// Register adds the flags to c.
func (s *NodeSettings) Register(c *cobra.Command) {
	s.Values = map[string]*string{}
	c.Flags().StringVar(&s.File, "config", "", "configuration file (TOML)")
	for _, f := range startFlags {
		s.Values[f.flag] = c.Flags().String(f.flag, "", f.usage)
	}
	c.Flags().StringArrayVar(&s.set, "set", nil,
		"any setting as key=value, repeatable (docs/reference/node-settings.md)")
}

// Load merges the defaults, the file, the environment and the flags. Later ones take precedence.
func (s *NodeSettings) Load(c *cobra.Command) (*config.Config, error) {
	flags := map[string]string{}
	for _, f := range startFlags {
		if c.Flags().Changed(f.flag) {
			flags[f.setting] = *s.Values[f.flag]
		}
	}
	for _, kv := range s.set {
		k, v, ok := strings.Cut(kv, "=")
		if !ok {
			return nil, Usagef("--set %q: want key=value", kv)
		}
		flags[k] = v
	}
	s.loaded = config.LoadOptions{File: s.File, Env: os.Environ(), Flags: flags, NoCertificates: s.NoCertificates}
	cfg, err := config.Load(s.loaded)
	if fe := (*config.FlagError)(nil); errors.As(err, &fe) {
		return nil, Usagef("%w", err)
	}
	// For a topic, --config takes key=value.
	if err != nil && strings.Contains(s.File, "=") && c.Flag("set") != nil {
		if _, statErr := os.Stat(s.File); errors.Is(statErr, os.ErrNotExist) {
			return nil, hint.With(err, "--config names a TOML file here; for one setting, use --set key=value")
		}
	}
	return cfg, err
}

// Reloader returns a function that repeats the Load which has returned cfg. A pipe can be read only once, so its
// settings stay those of cfg.
func (s *NodeSettings) Reloader(cfg *config.Config) func() (*config.Config, error) {
	if info, err := os.Stat(s.File); err == nil && !info.Mode().IsRegular() {
		return func() (*config.Config, error) { return cfg, nil }
	}
	return func() (*config.Config, error) { return config.Load(s.loaded) }
}
