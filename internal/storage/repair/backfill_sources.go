package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/segment"
)

const (
	// listTimeout bounds the search for the backups of a partition.
	listTimeout = 10 * time.Second
	// storeRest is the time for which backfills do without an object store that has failed. Otherwise each of
	// thousands of replicas would wait for its timeout.
	storeRest = 30 * time.Second
)

var (
	errNotConnected = errors.New("not connected")
	errStoreRests   = errors.New("it has failed a moment ago")
)

// methodSuspect tells a node that its replica of a group has sent corrupt records. It checks and repairs them.
var methodSuspect = peers.Method[ident.RaftGroupID, struct{}]{Name: "repair.suspect", Timeout: 2 * time.Second}

func (s *Service) serveSuspect(_ context.Context, g ident.RaftGroupID) (struct{}, error) {
	if r := s.opt.Host.Replica(g); r != nil {
		r.Suspect()
	}
	return struct{}{}, nil
}

// Suspect tells a node that its replica of a group has sent corrupt records. If that is lost, its scrubber finds them.
func (s *Service) Suspect(ctx context.Context, node ident.NodeID, g ident.RaftGroupID) {
	_, _ = methodSuspect.Ask(ctx, s.opt.Self, node, g)
}

// streamSource is another node or a backup, during one attempt to backfill a replica. It implements segment.Source.
type streamSource struct {
	ctx  context.Context //nolint:containedctx // of the one attempt
	s    *Service
	opt  snapshot.StreamOptions
	name string
	// err is why it has failed last. silent: it gave no answer, so it is not asked for further segments.
	err    error
	silent bool
	// mayHave: it has failed for another reason than that it lacks the bytes. err then keeps that reason.
	mayHave bool
}

// Open implements segment.Source.
func (src *streamSource) Open(i segment.Info, from int64) (io.ReadCloser, error) {
	o := src.opt
	o.Name, o.From, o.Size = i.Name(), from, i.Size
	return src.s.opt.Receiver.OpenStream(src.ctx, o, src.s.opt.Sender)
}

// Failed implements segment.Source.
func (src *streamSource) Failed(err error) {
	if lacks := errors.Is(err, snapshot.ErrNoFile); !lacks || !src.mayHave {
		src.err, src.mayHave = err, !lacks
	}

	s, corrupt := src.s, errors.Is(err, segment.ErrCorrupt)
	switch {
	case corrupt:
		s.opt.Log.Warn("backfill has received corrupt records", "group", uint64(src.opt.Group), "from", src.name,
			"err", err)
		if src.opt.Backup == nil {
			s.Suspect(src.ctx, src.opt.Node, src.opt.Group)
		}
	case errors.Is(err, snapshot.ErrNoFile) || errors.Is(err, snapshot.ErrSource):
	case src.opt.Backup != nil:
		s.restStore(err)
		src.silent = true
	default:
		src.silent = true
	}
}

func (s *Service) restStore(err error) {
	s.opt.Log.Warn("backfills do not read from the object store for a while", "err", err)
	s.storeRestsUntil.Store(time.Now().Add(storeRest).UnixNano())
}

// streamSources are those of one attempt, the best first.
type streamSources []*streamSource

// backfillSources has the order of a snapshot's sources: the newest backup, nodes in this rack, followers, and the
// leader. All backups come last, for what no node has. bytes is how much the replica lacks.
func (s *Service) backfillSources(ctx context.Context, r *raftgroup.Replica, bytes int64) (all streamSources) {
	base := snapshot.StreamOptions{Group: r.Group(), Base: r.Dir(), Reserve: s.opt.DiskReserve}
	for _, node := range s.nodesWithCopies(r) {
		src := &streamSource{ctx: ctx, s: s, opt: base, name: fmt.Sprintf("node %d", node)}
		src.opt.Node = node
		if !s.opt.Sender.Connected(node) {
			src.err, src.silent, src.mayHave = errNotConnected, true, true
		}
		all = append(all, src)
	}

	backups, err := s.backupsOf(ctx, r.Group())
	if err != nil {
		all = append(all, &streamSource{name: storeName, err: err, silent: true, mayHave: true})
	}
	fromStore := func(read ReadFunc) *streamSource {
		src := &streamSource{ctx: ctx, s: s, opt: base, name: storeName}
		src.opt.Backup = read
		return src
	}
	if len(backups) > 0 && bytes >= snapshot.ChunkBytes { // for less, its requests take longer than a transfer
		all = slices.Insert(all, 0, fromStore(s.confirmed(r.Group(), backups[0])))
	}
	for _, read := range backups {
		all = append(all, fromStore(s.lastResort(r.Group(), read)))
	}
	return all
}

// nodesWithCopies returns the other nodes that have a replica. Incomplete and joining ones may have the segment, too.
// If no complete one is connected, all other connected nodes follow, because a restored disk may have a former replica.
func (s *Service) nodesWithCopies(r *raftgroup.Replica) (nodes []ident.NodeID) {
	img := s.opt.Metadata.Image()
	p := img.Partition(r.Group())
	if p == nil {
		return nil
	}

	leader, rack := r.Status().LeaderNode, img.RackOf(s.opt.Node)
	cost := func(o metadata.Replica) (n int) {
		for _, worse := range []bool{
			!o.Flaws().HasAllRecords(), s.opt.Host.Fitness(o.Node).Demoted(), img.RackOf(o.Node) != rack,
			o.Node == leader,
		} {
			if n *= 2; worse {
				n++
			}
		}
		return n
	}
	for _, o := range slices.SortedStableFunc(slices.Values(p.Replicas), func(a, b metadata.Replica) int {
		return cmp.Compare(cost(a), cost(b))
	}) {
		if o.Node != s.opt.Node && !slices.Contains(nodes, o.Node) {
			nodes = append(nodes, o.Node)
		}
	}

	if slices.ContainsFunc(nodes, func(n ident.NodeID) bool { return isComplete(p, n) && s.opt.Sender.Connected(n) }) {
		return nodes
	}
	for _, n := range s.otherNodes() {
		if !slices.Contains(nodes, n) && s.opt.Sender.Connected(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

func (s *Service) backupsOf(ctx context.Context, g ident.RaftGroupID) ([]ReadFunc, error) {
	if time.Now().UnixNano() < s.storeRestsUntil.Load() {
		return nil, errStoreRests
	}
	limited, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	reads, err := s.opt.Backups(limited, g)
	if err != nil && ctx.Err() == nil {
		s.restStore(err)
	}
	return reads, err
}

// usable returns the sources for the next segment.
func (all streamSources) usable() (sources []segment.Source) {
	for _, src := range all {
		if !src.silent {
			sources = append(sources, src)
		}
	}
	return sources
}

// offsetsOf returns the offsets of segments from start on, with one range for adjacent ones.
func offsetsOf(newestFirst []segment.Info, start int64) (all []segment.Offsets) {
	for _, i := range slices.Backward(newestFirst) {
		if n := len(all); n > 0 && all[n-1].To == i.BaseOffset {
			all[n-1].To = i.NextOffset
		} else {
			all = append(all, segment.Offsets{From: i.BaseOffset, To: i.NextOffset})
		}
	}
	if start < all[0].To {
		all[0].From = max(all[0].From, start)
	}
	return all
}

// explain returns the error for offsets that no source has delivered. It keeps only the texts of the sources' errors,
// because this replica is not corrupt. p is nil if the partition is deleted.
func (all streamSources) explain(p *metadata.Partition, lacking []segment.Offsets) error {
	var reasons []string
	for _, src := range all {
		if errors.Is(src.err, snapshot.ErrNoFile) && !src.mayHave {
			reasons = append(reasons, src.name+" lacks them")
		} else if src.err != nil {
			reasons = append(reasons, src.name+": "+src.err.Error())
		}
	}
	err := fmt.Errorf("%w at %s (%s)", segment.ErrNoSource, offsetsText(lacking),
		strings.Join(slices.Compact(reasons), "; "))
	if p == nil {
		return err
	}
	return hint.With(err, all.advice(p, lacking[len(lacking)-1].To))
}

// advice tells the operator how to end the wait for records before an offset. It names each place that may still have
// them. It names a deletion only if all sources are sure that they lack the records (rule V11).
func (all streamSources) advice(p *metadata.Partition, before int64) string {
	const runbook = "docs/operate/runbooks.md#no-replica-is-complete"
	const keep = "keep all disks, because 'chronik cluster recover' may read what a node cannot send (see " +
		runbook + ")"

	var places []string
	for _, src := range all {
		if isComplete(p, src.opt.Node) && !errors.Is(src.err, errNotConnected) {
			return src.name + " has a complete replica: remove the cause of its failure, which its log may name; " + keep
		}
		if src.mayHave {
			places = append(places, src.name)
		}
	}
	if len(places) > 0 {
		return fmt.Sprintf("%s may still have these records, so remove the cause that the error names; %s",
			strings.Join(slices.Compact(places), " or "), keep)
	}

	// Only the operator knows what has become of a disk that is not in the cluster.
	for _, r := range p.Replicas {
		if r.Lost {
			places = append(places, fmt.Sprintf("the former disk of node %d", r.Node))
		}
	}
	command := fmt.Sprintf("'chronik topic delete-records %s --partition %d --before %d' ends the wait, and also "+
		"deletes all readable records before that offset (read %s first)", p.Topic, p.Partition, before, runbook)
	if len(places) == 0 {
		return "no replica and no backup has these records; " + command
	}
	return fmt.Sprintf("%s may still have these records, so bring that copy back; only if it is gone for good, %s",
		strings.Join(slices.Compact(places), " or "), command)
}
