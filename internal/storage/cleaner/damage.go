package cleaner

import (
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// damagedScrub is the kind of damage in records that the regular check of all records found.
const damagedScrub raftgroup.CorruptionKind = "scrub"

// damageIsRecent is the time for which the state of a node mentions damage. Within it, the check of all records has run
// again.
const damageIsRecent = 8 * 24 * time.Hour

// Damage counts damaged data that this node has found on its disk since it started.
type Damage struct {
	found *prometheus.CounterVec
	read  prometheus.Counter // bytes that the regular check has read
	wall  func() time.Time

	mu sync.Mutex
	// scrubbed is the replica whose records are being checked.
	scrubbed ident.ReplicaID
	count    int
	last     raftgroup.Corruption
	at       time.Time
}

// NewDamage registers counters that begin at 0 for each kind, so that the first damage is an increase.
func NewDamage(reg *prometheus.Registry, dir string, wall func() time.Time) *Damage {
	d := &Damage{wall: wall, found: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name:        "chronik_broker_damage_total",
		ConstLabels: prometheus.Labels{"dir": dir},
		Help: "Corrupt data that the node found in its data directory. kind: log, checkpoint or files of a replica; " +
			"records, found by the regular check (scrub), by a read, or in a transfer to another node.",
	}, []string{"kind"}), read: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chronik_broker_scrubbed_bytes_total", Help: "Bytes that the regular check of all records has read.",
	})}
	reg.MustRegister(d.found, d.read)
	for _, kind := range []raftgroup.CorruptionKind{
		raftgroup.CorruptLog, raftgroup.CorruptCheckpoint, raftgroup.CorruptFiles, damagedScrub, raftgroup.CorruptRead,
		raftgroup.CorruptTransfer,
	} {
		d.found.WithLabelValues(string(kind))
	}
	return d
}

// Add is raftgroup's Options.OnCorruption.
func (d *Damage) Add(found raftgroup.Corruption) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if found.Kind == raftgroup.CorruptRead && found.Replica == d.scrubbed {
		found.Kind = damagedScrub
	}
	d.found.WithLabelValues(string(found.Kind)).Inc()
	d.count++
	d.last, d.at = found, d.wall()
}

// AddLog is raftlog's Options.OnCorruption.
func (d *Damage) AddLog(err error) {
	d.Add(raftgroup.Corruption{Kind: raftgroup.CorruptLog, Name: "the Raft log", Err: err})
}

// AddIdentity counts a corrupt store.id.
func (d *Damage) AddIdentity(err error) {
	d.Add(raftgroup.Corruption{Kind: raftgroup.CorruptFiles, Name: "store.id", Err: err})
}

// scrubs sets the replica whose records are being checked, 0 for none.
func (d *Damage) scrubs(id ident.ReplicaID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.scrubbed = id
}

// Recent describes the damage for operators. It returns "" if there was none recently.
func (d *Damage) Recent() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == 0 || d.wall().Sub(d.at) > damageIsRecent {
		return ""
	}
	times := "once"
	if d.count > 1 {
		times = fmt.Sprintf("%d times", d.count)
	}
	return fmt.Sprintf("%s since its start, last at %s in %s: %v", times, d.at.UTC().Format(time.RFC3339), d.last.Name,
		d.last.Err)
}
