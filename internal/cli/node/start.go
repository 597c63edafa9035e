// Package node has the commands for one node and its files: start, config and debug.
package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/cli/devnode"
	"chronik/internal/cli/ui"
	"chronik/internal/server/broker"
)

// Start returns the command that runs a node. version is the release that the node reports.
func Start(version string) *cobra.Command {
	s := ui.NodeSettings{OwnWarnings: true}
	c := &cobra.Command{
		Use:   "start",
		Short: "run one node; without settings it is a cluster of its own on 127.0.0.1:9092 with data in ./data",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			log, err := newLogger(cfg)
			if err != nil {
				return err
			}
			return runNode(c.Context(), cfg, log, version)
		},
	}
	s.Register(c)
	return c
}

// runNode runs the node until ctx ends. It returns an error if the node had to stop.
func runNode(ctx context.Context, cfg *config.Config, log *slog.Logger, version string) error {
	tuneCollector()
	for _, w := range cfg.Warnings() {
		log.Warn(w.Msg, "hint", w.Hint)
	}
	b, err := devnode.Start(ctx, broker.Options{
		Config: cfg, Log: log, Version: version, Memory: int64(memoryLimit(os.ReadFile)),
	})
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
