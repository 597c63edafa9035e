package share

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
)

// Options of Queues. All are needed.
type Options struct {
	// Send sends state updates to the leader of a coordinator shard, once. It returns an answer for each, or an error.
	Send        func(ctx context.Context, shard ident.RaftGroupID, updates []sharestate.Update) ([]sharestate.Answer, error)
	DeadLetters DeadLetters
	// SendWakeup has the other nodes call Wake with a member, soon or never. It must not block.
	SendWakeup func(MemberHash)
	// Wall returns the date, for share.auto.offset.reset. Locks do not use it.
	Wall func() time.Time
	// Reached returns the date that has surely come, for delays.
	Reached func() time.Time
	// Image returns the present metadata.
	Image func() *metadata.Image
	Log   *slog.Logger
}

// Partition has the methods of *partition.Partition that a queue uses.
type Partition interface {
	Leader() (ok bool, epoch int32)
	LeaderSince() time.Time
	HighWatermark() int64
	LastStable() int64
	LogStartOffset() int64
	LocalStartOffset() int64
	CleanOffset() int64
	Read(offset int64, maxBytes int) (partition.ReadResult, error)
	ReadCommitted(offset int64, maxBytes int) (partition.ReadResult, error)
	OffsetForTimestamp(ts int64) (partition.RecordAt, error)
	ReadIndex(ctx context.Context) error
	Watch(w *partition.Watcher)
	Unwatch(w *partition.Watcher)
}

// Queues has the queues of a node. All methods may be called from any goroutine.
type Queues struct {
	opt   Options
	began time.Time // the times of locks count from here
	life  context.Context
	end   context.CancelFunc

	mu       sync.Mutex
	queues   map[queueKey]*queue
	outboxes map[ident.RaftGroupID]*outbox
	checks   *time.Timer // runs check while there are queues; nil without
	holders  sharestate.Holder
	readers  map[MemberHash]map[*Reader]struct{} // the open ones
	searches sync.WaitGroup                      // of Reader.openLater
	writers  sync.WaitGroup                      // of queue.writeDeadLetters, queue.releaseLocks and queue.confirmAcks
	stopping bool

	starting      sync.Mutex     // orders the start of a goroutine in schedules and the end of life
	schedules     sync.WaitGroup // of queue.runSchedule
	scheduleBytes atomic.Int64
	scans         chan []sharestate.Record // the memory of each scan that may begin
	removed       atomic.Int64
	shownBegan    atomic.Int64 // the last result of beganDate

	keptBytes atomic.Int64 // the memory of the kept batches
	renewed   atomic.Int64

	delivered, expired atomic.Int64
	acknowledged       [sharestate.Exhausted + 1]atomic.Int64
}

type queueKey struct {
	group     string
	partition ident.RaftGroupID
	epoch     int32
}

// New returns Queues without a queue.
func New(opt Options) *Queues {
	life, end := context.WithCancel(context.Background())
	scans := make(chan []sharestate.Record, maxScans)
	for range maxScans {
		scans <- nil
	}
	return &Queues{
		opt: opt, scans: scans, began: time.Now(), life: life, end: end,
		queues: map[queueKey]*queue{}, outboxes: map[ident.RaftGroupID]*outbox{},
		readers: map[MemberHash]map[*Reader]struct{}{},
	}
}

// Stopping must be called before the node ends the connections of its clients. Their locks then cost no try.
func (qs *Queues) Stopping() {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.stopping = true
}

// Close ends the messages to shards and waits for them. Changes that are not stored are lost, like those of a node that
// dies.
func (qs *Queues) Close() {
	qs.starting.Lock()
	qs.end()
	qs.starting.Unlock()
	qs.schedules.Wait()
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.stopping = true
	if qs.checks != nil {
		qs.checks.Stop()
	}
	qs.searches.Wait()
	for _, o := range qs.outboxes {
		o.wait()
	}
	qs.writers.Wait()
}

func (qs *Queues) now() int64 { return int64(time.Since(qs.began)) }

// Source names the records that a Reader reads, and its client.
type Source struct {
	Group, Member string
	Shard         ident.RaftGroupID // of the group
	Of            *metadata.Partition
	Replica       Partition
}

// Open returns a Reader for the present leadership of a partition. wake is called when a Take that has found nothing
// should be repeated. It must not block.
func (qs *Queues) Open(s Source, wake func()) (*Reader, error) {
	leads, epoch := s.Replica.Leader()
	if !leads {
		return nil, partition.ErrNotLeader
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.queueOf(s, epoch)
	qs.holders++
	q.readers.Add(1)

	r := &Reader{q: q, holder: qs.holders, member: s.Member, hash: hashMember(s.Group, s.Member), wake: wake}
	if qs.readers[r.hash] == nil {
		qs.readers[r.hash] = map[*Reader]struct{}{}
	}
	qs.readers[r.hash][r] = struct{}{}

	q.mu.Lock()
	defer q.mu.Unlock()
	q.members[r.holder] = s.Member
	return r, nil
}

// queueOf returns the queue of a source in a leadership. It makes one if there is none. The lock is held.
func (qs *Queues) queueOf(s Source, epoch int32) *queue {
	key := queueKey{s.Group, s.Of.RaftGroup, epoch}
	q := qs.queues[key]
	if q == nil {
		if qs.outboxes[s.Shard] == nil {
			qs.outboxes[s.Shard] = &outbox{all: qs, shard: s.Shard}
		}
		q = &queue{queueKey: key, all: qs, of: s.Of, replica: s.Replica, outbox: qs.outboxes[s.Shard]}
		q.members, q.absent = map[sharestate.Holder]string{}, map[*Reader]struct{}{}
		q.watcher = partition.NewWatcher(q.partitionChanged)
		s.Replica.Watch(q.watcher)
		qs.queues[key] = q
	}
	if qs.checks == nil && qs.life.Err() == nil {
		qs.checks = time.AfterFunc(checkEvery, qs.check)
	}
	return q
}

func (qs *Queues) list() []*queue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return slices.Collect(maps.Values(qs.queues))
}

// checkEvery is how late a lock may end.
const checkEvery = 500 * time.Millisecond

// check ends the locks whose time is up, removes unused queues, and logs the records that have failed.
func (qs *Queues) check() {
	var logs []failedRecords
	qs.mu.Lock()
	for key, q := range qs.queues {
		lost, unused := q.check()
		if lost.rejected.records+lost.exhausted.records+lost.removed > 0 {
			logs = append(logs, lost)
		}
		if unused {
			q.replica.Unwatch(q.watcher)
			delete(qs.queues, key)
		}
	}
	if len(qs.queues) > 0 && qs.life.Err() == nil {
		qs.checks.Reset(checkEvery)
	} else {
		qs.checks = nil
	}
	qs.mu.Unlock()
	for _, l := range logs {
		l.log(qs.opt.Log)
	}
}

// Collect writes the metrics of the queues.
func (qs *Queues) Collect(ch chan<- prometheus.Metric) {
	var inFlight, blocked int64
	for _, q := range qs.list() {
		n, _ := q.blockedDeadLetters()
		inFlight, blocked = inFlight+q.inFlight(), blocked+n
	}
	metric.Gauge(ch, "chronik_share_blocked_dead_letters",
		"Dead-letter records that this leader has been unable to write for 10 s or more. 'chronik "+
			"status' has the reason.",
		blocked)
	metric.Gauge(ch, "chronik_share_records_in_work",
		"Records of this leader that share groups have received and not finished.", inFlight)
	metric.Gauge(ch, "chronik_share_schedule_bytes",
		"Memory of this leader for records that wait for a time or for their key. The limit is 128 MiB.",
		qs.scheduleBytes.Load())
	metric.Counter(ch, "chronik_share_removed_jobs_total",
		"Records of this leader that were removed while they waited for a share group. Its log names the group.",
		qs.removed.Load())
	metric.Counter(ch, "chronik_share_deliveries_total", "Records that this leader has locked for share groups.",
		qs.delivered.Load())
	metric.Counter(ch, "chronik_share_renewed_locks_total", "Renewals of locks, counted for each record.",
		qs.renewed.Load())
	metric.Counter(ch, "chronik_share_expired_locks_total",
		"Records that a member has not acknowledged within share.record.lock.duration.ms.", qs.expired.Load())
	for i, name := range []string{"accepted", "released", "rejected", "exhausted"} {
		metric.Counter(ch, "chronik_share_outcomes_total{outcome}",
			"Ends of deliveries: accepted, released, rejected, or exhausted if the last delivery attempt has failed.",
			qs.acknowledged[int(sharestate.Accept)+i].Load(), name)
	}
}
