package health

import (
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/replicastate"
)

// Figures are the few numbers that a verdict needs about each replica of a node. They take a small part of the memory
// and the time that an api.Replica takes.
type Figures struct {
	Rows    []Row
	Leaders []Leader
	// conditions has each Condition of the rows once.
	conditions map[Condition]*Condition
}

// Condition is the part of an api.Replica that is the same for thousands of replicas.
type Condition struct {
	Role, State, Reason string
	Causes              replicastate.Causes
}

// Row is one replica.
type Row struct {
	*Condition
	ReplicaID, AppliedIndex uint64
	// SizeBytes may be 0 for a complete replica that follows a leader.
	SizeBytes int64
}

// Leader is a replica that leads. It also has a Row.
type Leader struct {
	RaftGroup       string
	Term, LastIndex uint64
	// Internal is set unless the partition belongs to a topic of the users.
	Internal bool
	// Start, End and Stable are the first offset, the high watermark and the last stable offset.
	Start, End, Stable     int64
	SizeBytes, RemoteBytes int64
	// Followers has only the learners, and the voters that lack entries.
	Followers []Follower
}

// Follower is a replica in the view of its leader.
type Follower struct {
	ReplicaID uint64
	api.Progress
}

// FiguresOf returns the figures of replicas.
func FiguresOf(replicas []api.Replica) *Figures {
	f := &Figures{Rows: make([]Row, 0, len(replicas))}
	for i := range replicas {
		f.Add(&replicas[i])
	}
	return f
}

// Add adds a replica. It keeps no reference to r.
func (f *Figures) Add(r *api.Replica) {
	c := f.condition(conditionOfReplica(r))
	f.Rows = append(f.Rows, Row{c, r.ReplicaID, r.AppliedIndex, r.SizeBytes})
	if r.Role != "leader" {
		return
	}
	l := Leader{
		RaftGroup: r.RaftGroup, Term: r.Term, LastIndex: r.LastIndex, Internal: isInternal(r.Topic),
		Start: r.LogStartOffset, End: r.HighWatermark, Stable: r.LastStableOffset,
		SizeBytes: r.SizeBytes + r.MissingBytes + r.DroppedBytes, // that of the partition
	}
	if r.Tier != nil {
		l.RemoteBytes = r.Tier.RemoteBytes
	}
	for _, follower := range r.Followers {
		if follower.Learner || follower.LagEntries > 0 {
			l.Followers = append(l.Followers, Follower{follower.ReplicaID, follower.Progress})
		}
	}
	f.Leaders = append(f.Leaders, l)
}

func (f *Figures) condition(c Condition) *Condition {
	if f.conditions == nil {
		f.conditions = map[Condition]*Condition{}
	}
	known := f.conditions[c]
	if known == nil {
		known = new(c)
		f.conditions[c] = known
	}
	return known
}

// NeedsDetails reports whether a View needs more of a replica than its Figures.
func NeedsDetails(r *api.Replica) bool {
	waits := r.OldestTransaction != nil || r.MirrorWaits != "" || r.FutureRecordMs != 0 || r.RefusesWrites
	return waits || !r.Tier.IsQuiet() || Compacts(r)
}

// Compacts reports whether the replica leads a partition whose compaction runs or has failed.
func Compacts(r *api.Replica) bool {
	c := r.Compaction
	return c != nil && r.Role == "leader" && (c.State == api.CompactionRunning || c.State == api.CompactionFailed)
}

// leadership is a Leader with its node.
type leadership struct {
	*Leader
	node int32
}

// addFigures indexes the figures of all nodes. A former leader that was cut off may still report its old role. The
// highest term counts.
func (v *View) addFigures(answers []Answer) {
	v.rows = make(map[uint64]*Row, min(len(answers), 3)*len(v.groups))
	v.led = make(map[string]leadership, len(v.groups))
	for i, a := range answers {
		if a.State == nil {
			continue
		}
		for j := range a.Figures.Rows {
			v.rows[a.Figures.Rows[j].ReplicaID] = &a.Figures.Rows[j]
		}
		for j := range a.Figures.Leaders {
			l := &a.Figures.Leaders[j]
			if was, ok := v.led[l.RaftGroup]; !ok || l.Term > was.Term {
				v.led[l.RaftGroup] = leadership{l, v.Cluster.Nodes[i].ID}
			}
		}
	}
	v.progress = map[uint64]api.Progress{}
	for _, l := range v.led {
		for _, f := range l.Followers {
			if row := v.rows[f.ReplicaID]; row != nil {
				v.progress[f.ReplicaID] = progressNow(l.LastIndex, row.AppliedIndex, f.Progress)
			}
		}
	}
}

// Lagging returns the number of replicas that receive a snapshot or lack many entries, and the size of these entries.
func (v *View) Lagging() (replicas int, bytes int64) {
	for _, t := range v.Transfers {
		if slices.Contains(v.Missing, t.Target) { // only its source reports it
			replicas++
		}
	}
	for id, row := range v.rows {
		switch p := v.progress[id]; {
		case row.State == stateReceiving:
			replicas++
		case row.State == stateRunning && row.Role != "leader" && p.LagEntries >= behindEntries:
			replicas++
			bytes += p.LagBytes
		}
	}
	return replicas, bytes
}
