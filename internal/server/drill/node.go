package drill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/task"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/broker"
)

// startNode starts the node on the restored data directory. The result ends when the node has stopped.
func (d *Drill) startNode(ctx context.Context, restored *restore.Report) (context.Context, error) {
	settings := map[string]string{
		"node.id": fmt.Sprint(restored.Node), "node.data_dir": restored.DataDir,
		"object_store.url":  "file:///",                            // the overlay takes its place
		"raftlog.max_bytes": "16MiB", "raftlog.file_bytes": "4MiB", // the node takes no records
	}
	ports := map[string]net.Listener{}
	for _, name := range []string{"kafka.listen", "raft.listen", "admin.listen"} {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp4", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		d.undo = append(d.undo, func() { _ = l.Close() }) // a node that has started closes it first
		settings[name], ports[l.Addr().String()] = l.Addr().String(), ownListener{l, os.Geteuid()}
	}
	cfg, err := config.Load(config.LoadOptions{Flags: settings})
	if err != nil {
		return nil, err
	}
	d.Bootstrap, d.Admin = cfg.Kafka.Listen, cfg.Admin.Listen
	d.node, err = broker.Start(ctx, broker.Options{
		Config: cfg, Log: slog.New(slog.DiscardHandler), Version: d.opt.Version, Bucket: d.overlay, Drill: true,
		Net: broker.Net{
			Listen: func(addr string) (net.Listener, error) { return ports[addr], nil },
			Dial: func(context.Context, string) (net.Conn, error) {
				return nil, errors.New("a drill does not connect")
			},
		},
	})
	if err != nil {
		return nil, fmt.Errorf("the restored node does not start: %w", err)
	}
	life, end := context.WithCancel(ctx)
	d.running.Go(func() {
		_ = d.Wait(ctx) // Run asks again
		end()
	})
	d.undo = append(d.undo, d.running.Wait, d.node.Stop)
	return life, d.awaitNode(life, restored)
}

// startTimeout limits the start of the node, which opens all restored partitions.
const startTimeout = 10 * time.Minute

// awaitNode waits until the node serves all partitions.
func (d *Drill) awaitNode(ctx context.Context, restored *restore.Report) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for range task.Every(ctx, 20*time.Millisecond) {
		err = d.node.Source().Ready()
		for i := 0; err == nil && i < len(restored.RaftGroups); i++ {
			g := &restored.RaftGroups[i]
			if p := d.node.Partition(g.ID()); p != nil && p.Awaiting() {
				err = fmt.Errorf("%s cannot read the backup of which it is a clone", g.RaftGroup)
			}
		}
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("the restored node is not ready: %w", errors.Join(err, ctx.Err()))
}
