package observe

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/server/health"
	"chronik/internal/server/operate"
)

// named is a partition with the name of its topic.
type named struct {
	topic string
	p     *api.Partition
}

// namesOf returns the partition of each replica in the metadata.
func namesOf(cl *api.Cluster) map[uint64]named {
	n := len(cl.Internal)
	for i := range cl.Topics {
		n += len(cl.Topics[i].Partitions)
	}
	names := make(map[uint64]named, 3*n)
	add := func(topic string, ps []api.Partition) {
		for i := range ps {
			for _, r := range ps[i].Replicas {
				names[r.ReplicaID] = named{topic, &ps[i]}
			}
		}
	}
	add("", cl.Internal)
	for i := range cl.Topics {
		add(cl.Topics[i].Topic, cl.Topics[i].Partitions)
	}
	return names
}

// complete adds the ordinary replicas to the state. The metadata has their names.
func (b *brief) complete(names map[uint64]named) api.State {
	rs := &b.State.Replicas
	rs.Replicas = slices.Grow(rs.Replicas, len(b.Ordinary)/ordinaryFields)
	for at := 0; at < len(b.Ordinary); at += ordinaryFields {
		f := b.Ordinary[at : at+ordinaryFields]
		n, ok := names[f[0]]
		if !ok {
			continue // the metadata here is older or newer
		}
		role := "follower"
		if f[3] == 1 {
			role = "leader"
		}
		var tier *api.ReplicaTier
		if remote := b.Remote[f[0]]; remote > 0 {
			tier = &api.ReplicaTier{RemoteBytes: remote}
		}
		rs.Replicas = append(rs.Replicas, api.Replica{
			Topic:            n.topic,
			Partition:        n.p.Partition,
			RaftGroup:        n.p.RaftGroup,
			ReplicaID:        f[0],
			Role:             role,
			Term:             f[1],
			AppliedIndex:     f[2],
			LastIndex:        f[2],
			State:            "running",
			LogStartOffset:   int64(f[4]),
			HighWatermark:    int64(f[5]),
			LastStableOffset: int64(f[5]),
			SizeBytes:        int64(f[6]),
			Tier:             tier,
		})
	}
	return api.State(b.State)
}

// Sizes implements admin.Source.
func (v *View) Sizes(ctx context.Context) operate.Sizes {
	cl := v.Cluster()
	names := namesOf(&cl)
	states := task.Map(cl.Nodes, func(n api.Node) api.State {
		b, err := v.askBrief(ctx, n.ID, 0)
		if err != nil {
			return api.State{}
		}
		return b.complete(names)
	})
	sizes, terms := operate.Sizes{}, map[string]uint64{}
	for _, st := range states {
		for _, r := range st.Replicas.Replicas {
			if r.Role == "leader" && r.Term >= terms[r.RaftGroup] { // a former leader may not know of the next one yet
				terms[r.RaftGroup] = r.Term
				sizes[r.RaftGroup] = operate.Size{
					Start: r.LogStartOffset, End: r.HighWatermark, Stable: r.LastStableOffset, Bytes: r.SizeBytes,
					RemoteBytes: cmp.Or(r.Tier, &api.ReplicaTier{}).RemoteBytes,
				}
			}
		}
	}
	return sizes
}

// maxOverviewAge is the longest time for which an overview is used again.
const maxOverviewAge = 3 * time.Second

// maxVerdictAge is the longest time for which a verdict is used again. It is only a precaution, because a change of the
// situation ends the use.
const maxVerdictAge = time.Minute

// lastOverview is the last overview. It is used again for a hundred times as long as this node worked on it, so that
// open web consoles, however many, take at most about a hundredth of the node's time. The time to wait for other nodes
// does not count.
type lastOverview struct {
	mu    sync.Mutex
	it    api.Overview
	until time.Time
	// situation and tags are those of the verdict, and judged is its time.
	situation uint64
	tags      map[int32]uint64
	judged    time.Time
}

// Overview implements admin.Source.
func (v *View) Overview(ctx context.Context) api.Overview {
	last := &v.last
	last.mu.Lock()
	defer last.mu.Unlock()
	if time.Now().Before(last.until) {
		return last.it
	}
	ctx = context.WithoutCancel(ctx) // others may wait for it
	briefs := v.askBriefs(ctx, last.tags)
	began := time.Now()
	briefs[v.Node()] = briefAnswer{brief: v.briefSince(last.tags[v.Node()])}
	if now := v.situation(briefs); now == 0 || now != last.situation || began.Sub(last.judged) > maxVerdictAge {
		v.askAgain(ctx, briefs)
		began = time.Now()
		last.situation = v.situation(briefs) // before the verdict, so that a change during it is noticed next time
		last.it = v.judge(briefs)
		last.judged, last.tags = began, map[int32]uint64{}
		for node, a := range briefs {
			if a.err == nil {
				last.tags[node] = a.brief.Tag
			}
		}
	}
	v.refresh(&last.it, briefs)
	last.until = time.Now().Add(min(100*time.Since(began), maxOverviewAge))
	return last.it
}

// situation returns a number that stays the same while the answers, the metadata, the leaders and the connections do.
// It is 0 if that is not known.
func (v *View) situation(briefs map[int32]briefAnswer) uint64 {
	img := v.opt.Metadata.Image()
	var b []byte
	b = binary.BigEndian.AppendUint64(b, uint64(img.Index))
	for _, n := range img.Brokers() {
		a := briefs[int32(n.Node)]
		alive := uint64(0)
		if v.opt.Controller.Alive(n.Node) {
			alive = 1
		}
		b = binary.BigEndian.AppendUint64(b, alive)
		switch {
		case a.err != nil:
			b = append(b, a.err.Error()...)
		case a.brief == nil || a.brief.Tag == 0:
			return 0
		default:
			b = binary.BigEndian.AppendUint64(b, a.brief.Tag)
		}
	}
	for p := range img.RaftGroups() {
		l := v.opt.Leaders.Get(p.RaftGroup)
		b = binary.BigEndian.AppendUint64(b, uint64(l.Node))
		b = binary.BigEndian.AppendUint64(b, uint64(l.Term))
	}
	return max(1, maphash.Bytes(tagSeed, b))
}

// judge makes an overview from complete answers. refresh adds the missing parts.
func (v *View) judge(briefs map[int32]briefAnswer) api.Overview {
	cl := v.knownCluster()
	names := namesOf(&cl)
	answers := make([]health.Answer, len(cl.Nodes))
	for i, n := range cl.Nodes {
		switch a := briefs[n.ID]; {
		case a.err != nil:
			answers[i].Err = a.err
		case a.brief != nil: // else the node was added a moment ago
			answers[i].State = new(a.brief.complete(names))
		}
	}
	h := health.Look(&cl, answers)
	out := api.Overview{
		ClusterID: cl.ClusterID, Node: v.Node(), Healthy: h.Healthy, Summary: h.Summary,
		Problems: []api.ShortProblem{}, Topics: len(cl.Topics), CatchingUp: returning(h), BackupState: h.Backup,
	}
	for _, t := range cl.Topics {
		out.Partitions += len(t.Partitions)
	}
	for _, p := range h.Problems {
		short := api.ShortProblem{Problem: p, RaftGroupCount: len(p.RaftGroups)}
		short.RaftGroups = p.RaftGroups[:min(len(p.RaftGroups), maxShownGroups)]
		out.Problems = append(out.Problems, short)
	}
	for i, n := range h.Nodes {
		at := h.Cluster.Nodes[i]
		out.Nodes = append(out.Nodes, api.NodeOverview{
			NodeHealth: n, Kafka: at.Kafka, Admin: api.Reachable(at.Admin, at.Kafka), Rack: at.Rack,
		})
	}
	return out
}

// refresh sets the parts of the overview that change without a new situation.
func (v *View) refresh(o *api.Overview, briefs map[int32]briefAnswer) {
	o.Time, o.Lag = v.opt.Wall().UTC(), []api.GroupLag{}
	o.Nodes = slices.Clone(o.Nodes) // a request may still read the old ones
	for i := range o.Nodes {
		if b := briefs[o.Nodes[i].Node].brief; b != nil {
			o.Nodes[i].Disk = b.State.Replicas.Disk
			o.Lag = append(o.Lag, b.Lag...)
		}
	}
	o.Lag = consumerlag.Worst(o.Lag)
	o.Backup = backupOf(o.Nodes, briefs)
}

const (
	maxShownGroups    = 10
	maxShownTransfers = 20
)

// returning sums up the replicas that are not up to date.
func returning(h *health.View) api.CatchingUp {
	out := api.CatchingUp{Transfers: h.Transfers[:min(len(h.Transfers), maxShownTransfers)]}
	for i := range h.Replicas {
		switch r := &h.Replicas[i]; {
		case r.State == "receiving-snapshot":
			out.Replicas++
		case r.State == "running" && r.Role != "leader" && r.Progress != nil && r.LagEntries >= manyEntries:
			out.Replicas++
			out.LagBytes += r.LagBytes
		}
	}
	for _, t := range h.Transfers {
		out.BytesDone += t.BytesDone
		out.BytesTotal += t.BytesTotal
		out.BytesPerSecond += t.BytesPerSecond
		out.SecondsLeft = max(out.SecondsLeft, t.SecondsLeft)
	}
	return out
}

// backupOf sums up the object store in the view of all nodes; nil if none of them has one.
func backupOf(nodes []api.NodeOverview, briefs map[int32]briefAnswer) *api.BackupSummary {
	out := &api.BackupSummary{}
	last := int64(0)
	for i := range nodes {
		b := briefs[nodes[i].Node].brief
		if b == nil {
			out.Silent = append(out.Silent, nodes[i].Node)
			continue
		}
		st := b.State.Replicas.ObjectStore
		if st == nil {
			continue
		}
		out.URL = st.URL
		out.Problem = cmp.Or(out.Problem, st.Problem)
		if st.Backup != nil {
			out.Problem = cmp.Or(out.Problem, st.Backup.Problem)
		}
		out.Behind += st.Behind
		out.Absent = append(out.Absent, st.Absent...)
		last = max(last, b.LastUpload)
	}
	if out.URL == "" {
		return nil
	}
	slices.Sort(out.Absent)
	out.Absent = slices.Compact(out.Absent)
	out.Complete = out.Problem == "" && out.Behind == 0 && len(out.Absent)+len(out.Silent) == 0
	if last > 0 {
		out.Last = time.Unix(last, 0).UTC()
	}
	return out
}
