package broker

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/config"
	"chronik/internal/base/nodelog"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/server/admin"
	"chronik/internal/server/auth"
	"chronik/internal/server/kafka"
	"chronik/internal/server/lifecycle"
	"chronik/internal/server/traffic"
	"chronik/internal/server/wire"
)

// Options of a Broker.
type Options struct {
	Config  *config.Config
	Log     *slog.Logger
	Version string
	// Reload reads the settings as the next start would. If it is nil, the node does not rehearse that start.
	Reload func() (*config.Config, error)
	// Logs has the level and the recent lines of Log. It may be nil.
	Logs *nodelog.Log
	// DroppedLines returns the number of lines that Log could not write. It may be nil.
	DroppedLines func() int
	// Memory is the memory of the machine or the container in bytes, or 0 if it is unknown.
	Memory int64
	// OpenFiles replaces the process's limit of open files in the shares of the node, for simulations. It may be 0.
	OpenFiles int
	// FS has the data directory. nil means the operating system's file system.
	FS vfs.FS
	// Bucket replaces the object store that object_store.url names, for simulations. It may be nil.
	Bucket bucket.Bucket
	// Drill makes the node of a drill. It makes no backups, its mirrors do not run, and its admin address changes
	// nothing.
	Drill bool
	// MayMove lets the node take new addresses without a confirmation, for 'chronik dev'. No setting leads here.
	MayMove bool
	// Net connects the node with clients and peers. The zero value means the operating system's TCP.
	Net Net
	// Wall returns the date. It is for times that are stored or compared on other nodes too. nil means time.Now. It
	// may step. All waiting uses time.Now, which does not step.
	Wall func() time.Time
	// OffsetsSweep is the time between two searches for expired offsets. 0 means 10 minutes. It is for tests.
	OffsetsSweep time.Duration
	// Raft changes the options of the Raft groups, for simulations. It may be nil.
	Raft func(*raftgroup.Options)
	// Inject makes Kafka requests fail, for 'chronik dev'. It may be nil. No setting leads here.
	Inject kafka.InjectFunc
}

// Net has the network functions that a simulation replaces. Each may be nil.
type Net struct {
	Listen func(addr string) (net.Listener, error)
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	// Receive can wrap the node's Handler, to lose, delay or repeat frames.
	Receive func(transport.Handler) transport.Handler
	// Send can wrap the Sender of the node's groups, to watch frames as they leave.
	Send func(transport.Sender) transport.Sender
}

func (n Net) listen(addr string) (net.Listener, error) {
	if n.Listen != nil {
		return n.Listen(addr)
	}
	return net.Listen("tcp", addr)
}

func (n Net) receive(h transport.Handler) transport.Handler {
	if n.Receive != nil {
		return n.Receive(h)
	}
	return h
}

func (n Net) send(s transport.Sender) transport.Sender {
	if n.Send != nil {
		return n.Send(s)
	}
	return s
}

// process has what outlives a node that gets a new identity. Components may use all of it.
type process struct {
	// opt has no nil in FS and Wall.
	opt       Options
	certs     *auth.Certificates
	metrics   metrics
	traffic   traffic.Traffic
	scheduler *scheduling
	// freeRaftPort is set if raft.listen had port 0.
	freeRaftPort bool
	// serveAdmin serves the admin API on a further address, until the process ends.
	serveAdmin func(net.Listener)
}

// simulated reports whether the node runs on a simulated disk, and so must not depend on its real process.
func (p *process) simulated() bool { return p.opt.FS != vfs.Default }

// Broker is a running node.
type Broker struct {
	process
	reg   *prometheus.Registry
	admin *admin.Server
	// schemas serves registry.listen.
	schemas *admin.Server
	// clients describes the addresses for Kafka clients, in the order of config.AllListeners.
	clients []*wire.Listener

	// current is the node that runs, or the last one. It is nil until the first one is open.
	current atomic.Pointer[openNode]
	// tasks has the goroutines that outlive a node.
	tasks  *lifecycle.Group
	cancel context.CancelFunc
	done   chan struct{} // closed when the node has stopped, and all goroutines have ended
	err    error         // the reason, nil for a clean stop; set before done is closed
}

// Stop begins a clean stop. Wait returns when it is complete.
func (b *Broker) Stop() { b.cancel() }

// Wait returns when the node has stopped and its goroutines have ended: nil after a clean stop. When ctx ends the node
// is stopped.
func (b *Broker) Wait(ctx context.Context) error {
	select {
	case <-b.done:
	case <-ctx.Done():
		b.cancel()
		<-b.done
	}
	return b.err
}
