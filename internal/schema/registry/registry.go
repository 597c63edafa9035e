package registry

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/partition"
)

// Topic has the state of the registry.
const Topic = api.SchemasTopic

// NewTopic returns the topic as the registry needs it (rule G16). topicDefault is cluster.replication_factor.
func NewTopic(topicDefault int16) metadata.NewTopic {
	return metadata.NewTopic{
		Name: Topic, ID: metadata.NewTopicID(), Partitions: 1,
		ReplicationFactor: availability.InternalFactor(topicDefault), ClampReplication: true,
		Configs: map[string]string{"cleanup.policy": "compact"},
	}
}

// Log has the methods of *partition.Partition that a Registry uses.
type Log interface {
	Leader() (ok bool, epoch int32)
	ReadIndex(ctx context.Context) error
	ReadCommitted(offset int64, maxBytes int) (partition.ReadResult, error)
	LogStartOffset() int64
	LastStable() int64
	HighWatermark() int64
	IsMirror() bool
	MirrorEnded() bool
	AppendOwn(batch []byte, epoch int32, done func(error))
	Watch(w *partition.Watcher)
	Unwatch(w *partition.Watcher)
}

// Cluster is the node as a Registry sees it.
type Cluster interface {
	// May reports whether a client may do something, and records a refusal. Sees does not record it.
	May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	// MayUseSubject is May for the topic that protects a subject.
	MayUseSubject(c *acl.Client, op acl.Operation, topic string, subject audit.SubjectUse) bool
	// Decide records nothing. Unlike the others, it also refuses in the ACL mode "audit".
	Decide(c *acl.Client, op acl.Operation, typ acl.Resource, name string) acl.Decision
	// HasTopic reports whether a topic exists.
	HasTopic(name string) bool
	// Confirm returns nil when the node's users and ACLs are current, and the client's credentials are still valid.
	Confirm(ctx context.Context, c *acl.Client) error
	// Changed writes to the audit log.
	Changed(c *acl.Client, change audit.Change)
	// Prepare makes the topic fit for the takeover, or returns the reason why it cannot be taken over.
	Prepare(ctx context.Context) error
	// Findings describes settings of the topic that endanger the schemas.
	Findings() []string
	// MaxRecord returns max.message.bytes of the topic.
	MaxRecord() int
	// IDFloor returns the highest id that an earlier, deleted topic has had.
	IDFloor() int32
}

// Options of a Registry. All are needed.
type Options struct {
	Cluster Cluster
	Wall    func() time.Time
	Log     *slog.Logger
	// Parse is formats.Parse. It is an option so that packages which only read the topic link no parser.
	Parse func(*schema.Source) (schema.Schema, error)
}

// Registry answers requests while its replica of the topic leads.
type Registry struct {
	opt     Options
	log     Log
	topicID string

	// writing is the lock of a write. It is held until the append has ended, also after the request (rule G1).
	writing lock
	// working has a token for each request that parses or compares (rule G14).
	working lock
	turns   turns
	gate    gate

	mu   sync.Mutex
	term *term // nil unless the replica leads

	wake  chan struct{}
	life  context.Context
	close context.CancelFunc
}

// New starts the registry of a replica. topicID is that of its topic.
func New(log Log, topicID string, opt Options) *Registry {
	r := newRegistry(log, topicID, opt)
	go r.follow()
	return r
}

// Empty returns the registry of a cluster without the topic. Its first write calls Cluster.Prepare, which must create
// the topic and return ErrAgain. It needs no Close.
func Empty(opt Options) *Registry { return newRegistry(noLog{}, "none", opt) }

func newRegistry(log Log, topicID string, opt Options) *Registry {
	r := &Registry{
		opt: opt, log: log, topicID: topicID, wake: make(chan struct{}, 1),
		writing: make(lock, 1), working: make(lock, max(1, runtime.GOMAXPROCS(0)/2)),
	}
	r.life, r.close = context.WithCancel(context.Background())
	return r
}

// Close ends the goroutines of the registry. It does not wait for them.
func (r *Registry) Close() { r.close() }

// follow keeps the view current, also without requests: compaction removes a tombstone after some time.
func (r *Registry) follow() {
	watcher := partition.NewWatcher(r.wakeUp)
	r.log.Watch(watcher)
	defer r.log.Unwatch(watcher)
	for {
		if t := r.leadership(); t != nil {
			_ = t.catchUp(r.life) // the next request reads again, and reports the error
		}
		select {
		case <-r.wake:
		case <-r.life.Done():
			return
		}
	}
}

func (r *Registry) wakeUp() { task.Nudge(r.wake) }

// leadership returns the present term, or nil if the replica does not lead. Each term has a new view (rule G4).
func (r *Registry) leadership() *term {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch leads, epoch := r.log.Leader(); {
	case !leads:
		r.term = nil
	case r.term == nil || r.term.epoch != epoch:
		r.term = newTerm(r, epoch)
	case r.term.start != r.log.LogStartOffset():
		r.term = newTerm(r, epoch)
		r.wakeUp()
	}
	return r.term
}

// forget drops a view that no longer fits the log.
func (r *Registry) forget(t *term) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.term == t {
		r.term = nil
	}
	r.wakeUp()
}

// Stats returns the number of versions, and the time in which the leader has read them. ok is false on other nodes.
func (r *Registry) Stats() (versions int, loadedIn time.Duration, ok bool) {
	t := r.leadership()
	if t == nil || !t.loaded.Load() {
		return 0, 0, false
	}
	return t.view.summary().versions, t.loadedIn, true
}

// noLog is the Log of a topic that does not exist.
type noLog struct{}

func (noLog) Leader() (bool, int32)                         { return true, 1 }
func (noLog) ReadIndex(context.Context) error               { return nil }
func (noLog) LogStartOffset() int64                         { return 0 }
func (noLog) LastStable() int64                             { return 0 }
func (noLog) HighWatermark() int64                          { return 0 }
func (noLog) IsMirror() bool                                { return false }
func (noLog) MirrorEnded() bool                             { return false }
func (noLog) AppendOwn(_ []byte, _ int32, done func(error)) { done(ErrAgain) }
func (noLog) Watch(*partition.Watcher)                      {}
func (noLog) Unwatch(*partition.Watcher)                    {}

func (noLog) ReadCommitted(int64, int) (partition.ReadResult, error) {
	return partition.ReadResult{}, nil
}
