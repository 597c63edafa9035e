package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

// Register puts this node's addresses into the metadata, if they are not there. Its Image has been current: if the
// Image has another data directory for this node, a successor has joined. The replica here may still have been a voter
// at that time, with a leader. It is removed, hears no leader any more, and must not register over its successor.
func (m *Member) Register(ctx context.Context) error {
	cmd, err := m.Registration()
	if err != nil {
		return err
	}
	if err := m.askFormerPeers(ctx); err != nil {
		return err
	}
	for {
		img := m.opt.Metadata.Image()
		cmd.ClusterID, cmd.Previous = img.ClusterID, img.DirectoryIDOf(m.opt.Node)
		if !cmd.Previous.IsZero() && cmd.Previous != cmd.DirectoryID {
			return m.replacedError("the metadata replica here", cmd.Previous)
		}
		if b := img.Broker(m.opt.Node); b != nil && sameRegistration(b, cmd) {
			return nil
		}
		if _, err := m.opt.Controller.Submit(ctx, cmd); err == nil {
			return nil
		} else if ctx.Err() != nil {
			return ctx.Err()
		} else if errors.Is(err, metadata.ErrRemoved) {
			return m.removedError()
		} else {
			m.opt.Log.Warn("not registered yet", "err", err)
		}
		if err := m.checkReplaced(ctx); err != nil { // refused because of a successor that the Image here never shows
			return err
		}
		if !task.Sleep(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// dropOldListeners removes the further listeners that a node had in the cluster from which release 0.6.0 has restored
// this one. A registration keeps the listeners, so clients would see them until the node has published its own.
func (m *Member) dropOldListeners(ctx context.Context, img *metadata.Image, node ident.NodeID) error {
	if b := img.Broker(node); b == nil || len(b.Listeners) == 0 || img.JoinedBroker(node) != nil {
		return nil
	}
	_, err := m.opt.Controller.Submit(ctx, &metadata.SetListeners{Node: node})
	return err
}

// advertised are the addresses that clients get for a node.
type advertised struct{ kafka, admin string }

// Advertise registers other addresses than those of the settings. An empty admin address means that of the settings.
func (m *Member) Advertise(ctx context.Context, kafka, admin string) error {
	m.advertised.Store(&advertised{kafka, admin})
	return m.Register(ctx)
}

// Registration returns the command that registers this node in the metadata.
func (m *Member) Registration() (*metadata.RegisterBroker, error) {
	late := cmp.Or(m.advertised.Load(), &advertised{})
	host, port, err := net.SplitHostPort(cmp.Or(late.kafka, m.opt.Config.AdvertisedAddr()))
	if err != nil {
		return nil, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("kafka.advertised: %w", err)
	}
	return &metadata.RegisterBroker{
		Node: m.opt.Node, DirectoryID: m.opt.DataDir.ID(), KafkaHost: host, KafkaPort: int32(n),
		RaftAddr: m.raftAddr(), AdminAddr: cmp.Or(late.admin, m.opt.Config.AdminAddr()), Rack: m.opt.Config.Node.Rack,
	}, nil
}

// raftAddr returns the address for the other nodes: this node's entry among the peers, or the address where it
// listens.
func (m *Member) raftAddr() string {
	for _, p := range m.opt.Config.Cluster.Peers {
		if p.ID == m.opt.Node {
			return p.Addr
		}
	}
	return m.opt.Config.Raft.Listen
}

func sameRegistration(b *metadata.Broker, c *metadata.RegisterBroker) bool {
	known := *c
	known.DirectoryID = b.DirectoryID
	known.KafkaHost = b.KafkaHost
	known.KafkaPort = b.KafkaPort
	known.RaftAddr = b.RaftAddr
	known.AdminAddr = b.AdminAddr
	known.Rack = b.Rack
	return known == *c
}
