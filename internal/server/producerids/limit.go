package producerids

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/recent"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/usage"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/replicas"
)

const setting = "node.max_producer_ids"

// Percentages of the limit (rules 5 and 7).
const (
	refuseFloodsFrom = 75
	evictFrom        = 90
	full             = 100
)

const (
	// A program floods if it makes floodBurst more ids than floodRate a second.
	floodRate, floodBurst = 20, 1000
	// maxFloodTable is the size of a table from which a flood is refused. Its checkpoints then have about 4 MB.
	maxFloodTable = 100_000
	// leastInterval bounds the rate of floods on a large node, so that they take little processor time.
	leastInterval = 2 * time.Millisecond
	// maxPause is the longest wait for a turn. It is below usage.MaxPause, so a client that waits goes on flooding.
	maxPause = 3 * time.Second
	// judgeAgain is how long a bad standing holds for a producer.
	judgeAgain = 10 * time.Second
)

// These errors wrap partition.ErrBusy, after which clients send the batch again.
var (
	errTooMany = fmt.Errorf("%w: this client has created too many producer ids (%s); reuse one producer",
		partition.ErrBusy, setting)
	errOvertakes = fmt.Errorf("%w: an earlier batch of this producer was refused (%s)", partition.ErrBusy, setting)
)

// Options of a Limit. All are needed.
type Options struct {
	// Self is used from the first request on.
	Self       *peers.Self
	Partitions *replicas.Partitions
	Usage      *usage.Node
	Max        int64
}

// Limit bounds the producer ids of a node.
type Limit struct {
	// Used is for partition.Opener.Producers.
	Used atomic.Int64

	opt     Options
	clients *usage.Tracker
	// interval is the time between two turns of floods (rule 4).
	interval time.Duration

	mu sync.Mutex
	// judged lets a producer count once, however many partitions it writes to.
	judged recent.Map[int64, judgement]
	// refused has the first batch of refused producers (rule 6).
	refused  recent.Map[producerKey, position]
	nextTurn time.Time
	others   map[ident.NodeID]report
}

type judgement struct {
	standing usage.Standing
	at       time.Time
}

type producerKey struct {
	group    ident.RaftGroupID
	producer int64
}

type position struct {
	epoch    int16
	sequence int32
}

// New returns a Limit. It frees no memory before Run.
func New(opt Options) *Limit {
	const (
		replicasPerLeader = 3
		lifetime          = partition.ShortExpiration + 2*removeEvery
	)
	l := &Limit{opt: opt, others: map[ident.NodeID]report{}}
	l.interval = max(2*replicasPerLeader*lifetime/time.Duration(opt.Max), leastInterval)
	l.clients = opt.Usage.Tracker(usage.Kind{
		Name: "producer_ids", Noun: "producer ids", Named: "in topic", Setting: setting,
		Use:  func() (int64, int64) { return l.Used.Load(), opt.Max },
		Rate: floodRate, Burst: floodBurst,
		Advice: func(usage.Holder) string {
			return "an application should keep one producer, and not make one for each request. If all these " +
				"producers are needed, lower producer.id.expiration.ms or raise " + setting
		},
	})
	return l
}

// Decision is the answer to a new producer.
type Decision struct {
	ShortLived bool
	// Pause is how long the response should wait, also after an error.
	Pause time.Duration
	Err   error
}

// Admit decides about a producer that a partition does not know.
func (l *Limit) Admit(client usage.Client, p partition.NewProducer) Decision {
	t, _ := l.opt.Self.Metadata.Image().TopicOf(p.RaftGroup)
	if t == nil {
		return Decision{} // it was just deleted
	}
	return l.decide(client, t.Name, p, l.fullest(p.RaftGroup))
}

// decide is Admit for a partition whose fullest node has used this percentage of its limit.
func (l *Limit) decide(client usage.Client, topic string, p partition.NewProducer, percent int64) Decision {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := producerKey{p.RaftGroup, p.ID}
	if first, ok := l.refused.Get(at); ok && first.epoch == p.Epoch && record.SequenceBefore(first.sequence, p.Sequence) {
		return Decision{Err: errOvertakes}
	}
	standing := l.judge(client, topic, p.ID)
	d := Decision{ShortLived: standing >= usage.Heavy}
	admitted := standing == usage.Modest || percent < full
	if standing == usage.Flooding {
		admitted = percent < refuseFloodsFrom && p.Others < maxFloodTable
		if admitted {
			d.Pause, admitted = l.takeTurn()
		}
	}
	if !admitted {
		l.refused.Put(at, position{p.Epoch, p.Sequence})
		l.clients.Record(client, topic, usage.Refused)
		return Decision{Pause: maxPause, Err: errTooMany}
	}
	l.refused.Delete(at)
	outcome := usage.Admitted
	if d.Pause > 0 {
		outcome = usage.Slowed
	}
	l.clients.Record(client, topic, outcome)
	return d
}

// judge returns the standing of a producer's client. A later flood of that client does not change a good one.
func (l *Limit) judge(client usage.Client, topic string, id int64) usage.Standing {
	j, ok := l.judged.Get(id)
	if !ok || (j.standing == usage.Flooding && time.Since(j.at) > judgeAgain) {
		j = judgement{l.clients.Judge(client, topic), time.Now()}
		l.judged.Put(id, j)
	}
	return j.standing
}

// takeTurn returns the time until the next turn of a flood; false if that is too long.
func (l *Limit) takeTurn() (time.Duration, bool) {
	now := time.Now()
	wait := max(l.nextTurn.Sub(now), 0)
	if wait > maxPause {
		return 0, false
	}
	l.nextTurn = now.Add(wait + l.interval)
	return wait, true
}
