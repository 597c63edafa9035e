package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/net/netutil"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/cluster/upgrade"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

// Source is the node whose state a Server shows. Package observe gathers most of it.
type Source interface {
	Diagnostics
	Permissions
	// Node returns the id of the node.
	Node() int32
	// Ready returns nil if the node serves and its Raft groups make progress. Otherwise the error has
	// the reason.
	Ready() error
	// CaughtUp returns nil if the replicas of a ready node have caught up. Otherwise the error has the reason.
	// final is false if some of them have only been left out, because their partitions have no majority now.
	CaughtUp(ctx context.Context) (final bool, err error)
	// Warnings returns problems of a node that serves nevertheless.
	Warnings() []string
	Cluster() api.Cluster
	// ClusterUpTo is Cluster, but leaves out the topics if they have more partitions than this.
	ClusterUpTo(partitions int) api.Cluster
	// WriteReplicaMetrics writes the series of single replicas in the text format of Prometheus.
	WriteReplicaMetrics(w io.Writer) error
	Replicas() api.Replicas
	Transfers() []api.Transfer
	// Denied returns the last requests of clients that the ACLs refuse.
	Denied() []audit.Refusal
	// StateOf returns the state of a node. Other nodes are asked over the connections between the nodes, which work
	// even if their admin addresses are not reachable.
	StateOf(ctx context.Context, node int32) (api.State, error)
	// Security returns how the node is protected.
	Security() api.Security
	// Health asks all nodes for their state and returns the verdict.
	Health(ctx context.Context) api.Health
	// Status is Health with the nodes and the transfers. Without allGroups, a problem names only its first Raft groups.
	Status(allGroups bool) api.Status
	// Overview asks all nodes for their state and returns a short form of it.
	Overview(ctx context.Context) api.Overview
	// History asks all nodes for the values of the last hour, or for those after a Unix time.
	History(ctx context.Context, since int64) api.History
	// Clients asks all nodes for their Kafka clients. It names the topics and groups that c may see; nil sees all.
	Clients(ctx context.Context, c *acl.Client, r adminapi.ListClients) (adminapi.ClientList, error)
	// SpeedUp tells all nodes not to slow down the recovery of replicas for producers, for so many seconds.
	SpeedUp(ctx context.Context, seconds int32) adminapi.SpeedUpResult
	// Complain passes the complaint of a probe on to the node that it is about.
	Complain(ctx context.Context, node int32, c api.Complaint) (api.ComplaintReceipt, error)
	// Kafka returns a client of the cluster that has the permissions of c. Requests to all nodes go through this one.
	Kafka(c *acl.Client) (*kgo.Client, error)
	// AskRegistry sends a GET request to the schema registry with the permissions of c, also without registry.listen.
	// The path and the query are escaped. The body is the registry's JSON, also that of an error.
	AskRegistry(ctx context.Context, c *acl.Client, path, query string) (status int, body []byte)
	// Registry returns the schema registry for changes. It fails without registry.listen.
	Registry() (Registry, error)
	// Sizes asks all nodes for the sizes of the partitions that they lead.
	Sizes(ctx context.Context) records.Sizes
	// TopicStorage asks all nodes where the records of a topic are.
	TopicStorage(ctx context.Context, topic string) (api.TopicStorage, error)
	// PendingGroups returns the consumer groups that this node coordinates and for which a producer's open transaction
	// has offsets.
	PendingGroups(producer int64) []string
	// Digest hashes the batches with offsets in [from, to); -1 means from the log start, to the
	// high watermark.
	Digest(topic string, partition int32, from, to int64) (api.Digest, error)
	Checkpoints() []api.Checkpoint
	// ObjectStore describes the object store as the node sees it, without a request to it. It is nil if there is none.
	ObjectStore() *api.ObjectStore
	// Backups lists the cluster's backups in the object store.
	Backups(ctx context.Context) api.BackupList
	// RestorePoints lists the restore points that can be restored from the object store.
	RestorePoints(ctx context.Context) (api.RestorePoints, error)
	// Forget removes the past of an existing or deleted topic from the object store. topic is its name or its id.
	Forget(ctx context.Context, topic string, dryRun bool) (api.Forgotten, error)
	// NoteDrill keeps the result of a drill on this node. The drill has failed if there is a problem.
	NoteDrill(restore time.Duration, problem string) (api.Drills, error)
	// NoteDamage keeps the report of a fault in the backups of these groups on this node. No groups stand for all.
	NoteDamage(groups []ident.RaftGroupID, problem string) (api.DamageReport, error)
	// TakeCheckpoint takes checkpoints of a topic's partition, of a topic (-1), or
	// of all Raft groups (""), here, and waits until they are durable. With upload it
	// also uploads those of the Raft groups that this node leads to the object store. The row of a checkpoint
	// has its error.
	TakeCheckpoint(ctx context.Context, topic string, partition int32, upload bool) ([]api.Checkpoint, error)
	// TakeCheckpoints is TakeCheckpoint on all nodes at the same time.
	TakeCheckpoints(ctx context.Context, topic string, partition int32, upload bool) (api.TakenCheckpoints, error)
	// Rebalance begins moves that give each node an equal number of replicas, as
	// many as may run at the same time. With dryRun it begins none.
	Rebalance(ctx context.Context, dryRun bool) (api.Rebalance, error)
	// Moves asks all nodes for their state and returns the changes of replicas that have not ended.
	Moves(ctx context.Context) api.Moves
	// Drain has the cluster give the node's replicas to other nodes. With cancel the node keeps those that it still
	// has, and takes new ones again. With dryRun nothing changes, as below.
	Drain(ctx context.Context, node int32, cancel, dryRun bool) (api.Plan, error)
	// SetMaintenance has the node hand over its leaderships. With cancel it may lead again.
	SetMaintenance(ctx context.Context, node int32, cancel, dryRun bool) (api.Leaderships, error)
	// Leaderships asks a node what it leads.
	Leaderships(ctx context.Context, node int32) (api.Leaderships, error)
	// MayStop asks all nodes for their state, and returns the harm that a stop of these nodes would do.
	MayStop(ctx context.Context, nodes []int32, allowFragile bool) (api.StopCheck, error)
	// Release ends the holds that a restore or recovery has put on these topics, or on all if there are no names.
	Release(ctx context.Context, topics []string, dryRun bool) (api.Release, error)
	// Upgrade asks all nodes for their release, and carries out a decision about the hold of the upgrade.
	Upgrade(ctx context.Context, decide upgrade.Decision, dryRun bool) (api.Upgrade, error)
	// RemoveNode removes a node without replicas from the cluster.
	RemoveNode(ctx context.Context, node int32) error
	// Disconnect closes the connections of a user on all nodes.
	Disconnect(ctx context.Context, user string) (api.Disconnected, error)
	// SetReplication gives each partition of the topic this number of replicas.
	SetReplication(ctx context.Context, topic string, factor int, dryRun bool) (api.Plan, error)
	// Compact starts to compact the partitions of the topic that this node leads, or one of them (-1: all). With wait
	// it returns after the passes.
	Compact(ctx context.Context, topic string, partition int32, wait bool) (api.Compactions, error)
	// Mirrors returns the cluster's mirrors, or an error while the node starts.
	Mirrors() (Mirrors, error)
	// Clone makes a new topic from the backups of another one, with the permissions of c.
	Clone(ctx context.Context, c *acl.Client, req api.CloneRequest) (api.Cloned, error)
	// Audit returns the audit log, which may be nil.
	Audit() *audit.Log
	// ConfirmAccess returns nil when the node's users and ACLs are as new as the cluster's were at the call.
	ConfirmAccess(ctx context.Context) error
	// LagHistory asks all nodes for the lag of a group in the last hour; with nil, for that of all groups in the last
	// five minutes.
	LagHistory(ctx context.Context, group *string) api.LagHistory
}

// Server serves a Source over HTTP.
type Server struct {
	opt   Options
	guard guard
	http  *http.Server
	// operations are those of the admin API.
	operations []*adminapi.Operation
	// connections is the limit of open connections.
	connections int
	// operating has a token for each request that package operate answers.
	operating chan struct{}
	// pace is that of all searches.
	pace     *records.Pace
	caughtUp caughtUp
}

// Options of a Server.
type Options struct {
	Source  Source
	Metrics *prometheus.Registry
	Log     *slog.Logger
	// TLS is the configuration for connections with TLS. nil: there are none.
	TLS *tls.Config
	// User returns the name of the user in a client's certificate.
	User func(*x509.Certificate) string
	// Access decides about requests. nil: everything is allowed.
	Access Access
	// Unauthenticated returns an error if Kafka clients from an address need a login. Without Access, it decides about
	// requests for records and consumer groups. nil: none needs one.
	Unauthenticated func(from netip.Addr, tls bool) error
	// Cluster returns the id of the node's cluster, "" while it has none. nil: it never has one.
	Cluster func() string
	// ClusterName is the setting cluster.name.
	ClusterName string
	// Names are the host names of the node.
	Names []string
	// ReadOnly refuses the routes that need Alter on the cluster, or a superuser.
	ReadOnly bool
}

// NewServer returns a server that does nothing before Serve.
func NewServer(opt Options) *Server {
	s := newGuarded(opt, acl.AdminListener, maxConnections)
	s.operating = make(chan struct{}, maxOperating)
	s.operations = Operations()
	s.pace = records.NewPace()
	s.http.Handler = withoutWriteTimeout(addressed(opt.Source.Node(), opt.Cluster, sameOrigin(opt.Names, s.router())))
	return s
}

func newGuarded(opt Options, listener string, connections int) *Server {
	return &Server{
		opt:         opt,
		guard:       guard{listener, opt.Access, opt.User, opt.Unauthenticated, opt.Names, opt.ReadOnly},
		connections: connections,
		http: &http.Server{
			ReadHeaderTimeout: 5 * time.Second,
			MaxHeaderBytes:    64 << 10,
			IdleTimeout:       time.Minute,
			ErrorLog:          log.New(httpErrors{opt.Log}, "", 0),
		},
	}
}

// writeWait is how long a client may read nothing of a response.
const writeWait = time.Minute

// withoutWriteTimeout sets no limit for the time to make a response, because an upload or a digest may take
// hours. It limits only how long each write waits for the client.
func withoutWriteTimeout(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rc := http.NewResponseController(w)
		h.ServeHTTP(&writer{w, rc}, r)
		_ = rc.SetWriteDeadline(time.Now().Add(writeWait)) // for the buffered bytes; a test's recorder has no deadline
	})
}

type writer struct {
	http.ResponseWriter
	rc *http.ResponseController
}

func (w *writer) Write(b []byte) (int, error) {
	_ = w.rc.SetWriteDeadline(time.Now().Add(writeWait))
	return w.ResponseWriter.Write(b)
}

func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// maxConnections limits the open connections, because a node needs its file descriptors for its log
// and its clients. Further connections wait until another one ends, at most a minute after its last
// request.
const maxConnections = 256

// Serve answers on l until Close.
func (s *Server) Serve(l net.Listener) error {
	limited := netutil.LimitListener(l, s.connections)
	if s.opt.TLS != nil {
		limited = newBoth(limited, s.opt.TLS)
	}
	if err := s.http.Serve(limited); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("admin: serve %s: %w", l.Addr(), err)
	}
	return nil
}

// Close stops accepting and waits for the current responses until ctx ends.
func (s *Server) Close(ctx context.Context) error {
	if err := s.http.Shutdown(ctx); err != nil {
		return s.http.Close()
	}
	return nil
}
