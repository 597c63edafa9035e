package cleaner

import (
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// corruptScrub is the kind of corruption in records that the regular check of all records found.
const corruptScrub raftgroup.CorruptionKind = "scrub"

// corruptionIsRecent is the time for which the state of a node mentions corruption. Within it, the check of all records
// has run again.
const corruptionIsRecent = 8 * 24 * time.Hour

// Corruption counts corrupt data that this node has found on its disk since it started.
type Corruption struct {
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

// NewCorruption registers counters that begin at 0 for each kind, so that the first corruption is an increase.
func NewCorruption(reg *prometheus.Registry, dir string, wall func() time.Time) *Corruption {
	d := &Corruption{wall: wall, found: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name:        "chronik_broker_damage_total",
		ConstLabels: prometheus.Labels{"dir": dir},
		Help: "Corrupt data that the node found in its data directory. kind: log, checkpoint or files of a replica; " +
			"records, found by the regular check (scrub), by a read, or in a transfer to another node.",
	}, []string{"kind"}), read: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chronik_broker_scrubbed_bytes_total", Help: "Bytes that the regular check of all records has read.",
	})}
	reg.MustRegister(d.found, d.read)
	for _, kind := range []raftgroup.CorruptionKind{
		raftgroup.CorruptLog, raftgroup.CorruptCheckpoint, raftgroup.CorruptFiles, corruptScrub, raftgroup.CorruptRead,
		raftgroup.CorruptTransfer,
	} {
		d.found.WithLabelValues(string(kind))
	}
	return d
}

// Add is raftgroup's Options.OnCorruption.
func (d *Corruption) Add(found raftgroup.Corruption) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if found.Kind == raftgroup.CorruptRead && found.Replica == d.scrubbed {
		found.Kind = corruptScrub
	}
	d.found.WithLabelValues(string(found.Kind)).Inc()
	d.count++
	d.last, d.at = found, d.wall()
}

// AddLog is raftlog's Options.OnCorruption.
func (d *Corruption) AddLog(err error) {
	d.Add(raftgroup.Corruption{Kind: raftgroup.CorruptLog, Name: "the Raft log", Err: err})
}

// AddIdentity counts a corrupt store.id.
func (d *Corruption) AddIdentity(err error) {
	d.Add(raftgroup.Corruption{Kind: raftgroup.CorruptFiles, Name: "store.id", Err: err})
}

// scrubs sets the replica whose records are being checked, 0 for none.
func (d *Corruption) scrubs(id ident.ReplicaID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.scrubbed = id
}

// Recent describes the corruption for operators. It returns "" if there was none recently.
func (d *Corruption) Recent() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == 0 || d.wall().Sub(d.at) > corruptionIsRecent {
		return ""
	}
	times := "once"
	if d.count > 1 {
		times = fmt.Sprintf("%d times", d.count)
	}
	return fmt.Sprintf("%s since its start, last at %s in %s: %v", times, d.at.UTC().Format(time.RFC3339), d.last.Name,
		d.last.Err)
}
