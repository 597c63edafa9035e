// Package node has the commands for one node and its files: start, format, ready, advertise, config and debug.
package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/nodelog"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/devnode"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/stores"
	"chronik/internal/server/broker"
)

// Start returns the command that runs a node. version is the release that the node reports.
func Start(version string) *cobra.Command {
	var s ui.NodeSettings
	needsRack := false
	c := &cobra.Command{
		Use:   "start",
		Short: "run one node",
		Long: "Run one node. Without settings it is a single node on 127.0.0.1:9092 with data in ./data. On an empty " +
			"directory, it joins its cluster, or waits for 'chronik cluster init'. An address with port 0 gets a free " +
			"port. The node then prints its addresses as one line of JSON.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			if needsRack && cfg.Node.Rack == "" {
				return &hint.Error{
					Msg: "node.rack is empty, but --require-rack is given",
					Hint: "on Kubernetes, the pod lacks the label topology.kubernetes.io/zone: see " +
						"docs/operate/kubernetes.md#zones",
				}
			}
			if devcluster.IsNode() { // flags would stop the nodes of older releases
				cfg.FoundByDefault("from chronik dev")
				if err := cfg.SetClusterValue("cluster.name", cmp.Or(cfg.ClusterValues()["cluster.name"], "dev")); err != nil {
					return err
				}
			}
			queue := newLogQueue(cfg)
			err = runNode(c.Context(), cfg, s.Reloader(cfg), queue, version, c.OutOrStdout())
			if flushed := queue.Flush(); !flushed && err != nil {
				return &ui.ExitError{Code: 1} // the message would hang, too, and nobody would restart the node
			}
			return currentUser().explainDenied(err, cfg)
		},
	}
	s.Register(c)
	c.Flags().BoolVar(&needsRack, "require-rack", false, "do not start if node.rack is empty")
	return c
}

// warningsHere returns the warnings about a configuration on this machine.
func warningsHere(cfg *config.Config) []*hint.Error {
	all := slices.Concat(cfg.Warnings(), currentUser().rootWarnings(cfg), stores.Warnings(cfg.ObjectStore.URL))
	if have := int64(memoryLimit(os.ReadFile)); have > 0 && int64(cfg.Node.Memory) > have+have/10 {
		all = append(all, &hint.Error{
			Msg:  fmt.Sprintf("node.memory is %s, but this process can use only %d MiB", cfg.Node.Memory, have>>20),
			Hint: "give the node more memory, or lower node.memory",
		})
	}
	return all
}

// runNode runs the node until ctx ends. It returns an error if the node had to stop.
func runNode(
	ctx context.Context, cfg *config.Config, reload func() (*config.Config, error), queue *nodelog.Queue,
	version string, out io.Writer,
) error {
	var level slog.Level
	if err := level.UnmarshalText([]byte(cfg.Log.Level)); err != nil {
		return fmt.Errorf("log.level: %w", err)
	}
	logs := nodelog.New(level)
	common, audit := queue.Handlers()
	handler := nodelog.NewSummarizer(logs.Wrap(common), logs.Wrap(audit))
	defer handler.Close()
	log := slog.New(handler)
	free := cfg.HasFreePort()
	machine := thisMachine(cfg)
	cfg.FoundMemory(machine.Memory)
	cfg.FitMachine(machine)
	log.Info("sizes of this node", "memory", cfg.Budget().Total, "cores", machine.Cores,
		"raftlog.max_bytes", int64(cfg.Raftlog.MaxBytes), "snapshot.hold_bytes", int64(cfg.Snapshot.HoldBytes),
		"snapshot.max_concurrent", cfg.Snapshot.MaxConcurrent)
	tuneCollector(int64(cfg.Node.Memory))
	for _, w := range warningsHere(cfg) {
		log.Warn(w.Msg, "hint", w.Hint)
	}
	if !awaitFormat(ctx, cfg, log) {
		return nil
	}
	b, err := devnode.Start(ctx, broker.Options{
		Config: cfg, Reload: reload, Log: log, Logs: logs, DroppedLines: queue.Dropped, Version: version,
		Memory: int64(memoryLimit(os.ReadFile)),
	})
	if err != nil {
		return err
	}
	if free {
		if err := printAddresses(out, cfg); err != nil {
			b.Stop() // nobody would find the node
			return errors.Join(err, b.Wait(ctx))
		}
	}
	return b.Wait(ctx)
}

// printAddresses prints the addresses of a node that has opened its ports.
func printAddresses(out io.Writer, cfg *config.Config) error {
	line := struct {
		Kafka     string            `json:"kafka"`
		Raft      string            `json:"raft"`
		Admin     string            `json:"admin"`
		Registry  string            `json:"registry,omitempty"`
		Listeners map[string]string `json:"listeners,omitempty"`
	}{cfg.AdvertisedAddr(), cfg.Raft.Listen, cfg.AdminAddr(), cfg.Registry.Listen, map[string]string{}}
	for _, l := range cfg.Kafka.Listeners {
		line.Listeners[l.Name] = l.Advertised
	}
	return json.NewEncoder(out).Encode(line)
}

func newLogQueue(cfg *config.Config) *nodelog.Queue {
	node := []slog.Attr{slog.String("node", strconv.Itoa(int(cfg.Node.ID)))}
	return nodelog.NewQueue(os.Stderr, func(w io.Writer) slog.Handler {
		if cfg.Log.Format == "json" {
			return slog.NewJSONHandler(w, nil).WithAttrs(node)
		}
		return slog.NewTextHandler(w, nil).WithAttrs(node)
	})
}
