package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/server/broker"
)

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

// settings holds the configuration flags of start and config.
type settings struct {
	file   string
	values map[string]*string
	set    []string
	// noCertificates: the settings may need certificates that do not exist yet.
	noCertificates bool
}

func (s *settings) register(c *cobra.Command) {
	s.values = map[string]*string{}
	c.Flags().StringVar(&s.file, "config", "", "configuration file (TOML)")
	for _, f := range startFlags {
		s.values[f.flag] = c.Flags().String(f.flag, "", f.usage)
	}
	c.Flags().StringArrayVar(&s.set, "set", nil, "any setting as key=value, repeatable (docs/configuration.md)")
}

// load merges the defaults, the file, the environment and the flags. Later ones take precedence.
func (s *settings) load(c *cobra.Command) (*config.Config, error) {
	flags := map[string]string{}
	for _, f := range startFlags {
		if c.Flags().Changed(f.flag) {
			flags[f.setting] = *s.values[f.flag]
		}
	}
	for _, kv := range s.set {
		k, v, ok := strings.Cut(kv, "=")
		if !ok {
			return nil, usagef("--set %q: want key=value", kv)
		}
		flags[k] = v
	}
	cfg, err := config.Load(config.LoadOptions{
		File: s.file, Env: os.Environ(), Flags: flags, NoCertificates: s.noCertificates,
	})
	if fe := (*config.FlagError)(nil); errors.As(err, &fe) {
		return nil, &usageError{err}
	}
	return cfg, err
}

func newStart() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use:   "start",
		Short: "run one node; without settings it is a cluster of its own on 127.0.0.1:9092 with data in ./data",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.load(c)
			if err != nil {
				return err
			}
			log, err := newLogger(cfg)
			if err != nil {
				return err
			}
			return runNode(c.Context(), cfg, log)
		},
	}
	s.register(c)
	return c
}

// runNode runs the node until ctx ends. It returns an error if the node had to stop.
func runNode(ctx context.Context, cfg *config.Config, log *slog.Logger) error {
	tuneCollector()
	for _, w := range cfg.Warnings() {
		log.Warn(w.Msg, "hint", w.Hint)
	}
	b, err := broker.Start(ctx, broker.Options{Config: cfg, Log: log, Version: version})
	if err != nil {
		return err
	}
	return b.Wait(ctx)
}

func newLogger(cfg *config.Config) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.Log.Level)); err != nil {
		return nil, fmt.Errorf("log.level: %w", err)
	}
	opts := &slog.HandlerOptions{Level: level}
	var h slog.Handler = slog.NewTextHandler(os.Stderr, opts)
	if cfg.Log.Format == "json" {
		h = slog.NewJSONHandler(os.Stderr, opts)
	}
	return slog.New(h).With("node", strconv.Itoa(int(cfg.Node.ID))), nil
}
