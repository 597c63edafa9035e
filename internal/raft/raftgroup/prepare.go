package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/raft/fetch"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// A prepared file is a new data file, for example an output of compaction, that the state does not use yet. The leader
// writes it, a majority of the voters fetches it (Prepare), and then an entry names it. Each replica uses it at the
// index of that entry.
//
// A file that lies in the prepared directory under its own name is complete, durable, and was checked by this process:
//
//   - The leader's state machine writes it and syncs it.
//   - A follower gets it by Receiver.FetchFile.
//   - If no peer delivers it, the state machine may write it again (RebuildFunc).
//   - A start renames every prepared file to NAME.part. When an entry needs the file, FetchFile hashes these bytes
//     and fetches only those that are wrong.
//
// An entry may come to a replica that has no such file, because a majority is enough. Its Apply returns a MissingFile.
// Then only this group pauses on this node, as it does when the disk is full. A leader hands over, the replica reports
// to its leader that it waits, and any peer may send the file. If the raftlog runs short of space meanwhile, the
// replica takes no more entries, and a snapshot brings the file.

const (
	// prepareRetry is the time between two requests to a follower that failed, and the least time between two attempts
	// to fetch a file.
	prepareRetry = time.Second
	// prepareTries is the number of failures in a row after which Prepare gives a follower up.
	prepareTries = 5
	// fetchedLasts is how long a replica remembers that it has fetched a file, in case that its answer was lost.
	fetchedLasts = time.Minute
)

// RebuildFunc is called when no peer has delivered the file for which a replica waits. It returns nil if it has rebuilt
// the file, and replicastate.ErrMissedCompaction if another replica has all records, so that this one may be replaced.
// After other errors, the replica keeps waiting.
type RebuildFunc func(ctx context.Context, id ident.ReplicaID, f *MissingFile) error

// preparedFiles is the raft worker's state about prepared files.
type preparedFiles struct {
	*raftCore

	// byName has the latest fetch of each file.
	byName map[string]*fileFetch
	// reported: the leader was informed that this replica waits for a file, or may have to.
	reported bool
	// removed has the time at which each file was last removed on request.
	removed map[string]time.Time
}

// droppedLately reports whether a file was removed a moment ago. A request to fetch it may be older than the one to
// remove it.
func (r *preparedFiles) droppedLately(name string) bool {
	at, ok := r.removed[name]
	return ok && time.Since(at) < prepareRetry
}

func (r *preparedFiles) noteDropped(name string) {
	maps.DeleteFunc(r.removed, func(old string, _ time.Time) bool { return !r.droppedLately(old) })
	if r.removed == nil {
		r.removed = map[string]time.Time{}
	}
	r.removed[name] = time.Now()
}

// fileFetch is a fetch of a prepared file.
type fileFetch struct {
	cancel context.CancelFunc
	done   chan struct{} // closed at the end
	// err and ended are set before done is closed.
	err   error
	ended time.Time
}

func (f *fileFetch) running() bool {
	select {
	case <-f.done:
		return false
	default:
		return true
	}
}

// fetch begins to fetch a file into the prepared directory. If that fails, orElse has the last word, unless it is nil.
// If a fetch of this file runs, or ended a moment ago, it returns that one. nil means that the replica is closed.
func (r *preparedFiles) fetch(
	f snapshot.ManifestFile, nodes []ident.NodeID, p fetch.Priority, orElse func(context.Context, error) error,
) *fileFetch {
	if r.ended() || r.dying.Load() {
		return nil
	}
	maps.DeleteFunc(r.byName, func(_ string, old *fileFetch) bool {
		return !old.running() && time.Since(old.ended) > fetchedLasts
	})
	if ff := r.byName[f.Name]; ff != nil &&
		(ff.running() || ff.err == nil || time.Since(ff.ended) < prepareRetry) {
		return ff
	}
	if r.byName == nil {
		r.byName = make(map[string]*fileFetch)
	}
	ctx, cancel := context.WithCancel(r.h.ctx)
	ff := &fileFetch{cancel: cancel, done: make(chan struct{})}
	r.byName[f.Name] = ff
	want := snapshot.FileFetch{
		Group:    r.spec.Group,
		File:     f,
		Base:     r.dir.Path(),
		Live:     r.gen,
		Nodes:    nodes,
		Reserve:  r.h.opt.DiskReserve,
		Priority: p,
	}
	r.tasks.Go(func() {
		if ff.err = r.dir.Anchor(); ff.err == nil {
			ff.err = r.h.opt.Receiver.FetchFile(ctx, want, r.h.opt.Sender)
			if ff.err != nil && ctx.Err() == nil && orElse != nil {
				ff.err = orElse(ctx, ff.err)
			}
		}
		if ff.err != nil && ctx.Err() == nil {
			r.log.Warn("file not fetched", "file", f.Name, "bytes", f.Size, "err", ff.err)
		}
		cancel()
		ff.ended = time.Now()
		close(ff.done)
		if r.waitsForFile.Load() {
			r.toApply.resume()
		}
	})
	return ff
}

// cancel ends the fetches of prepared files when the replica closes.
func (r *preparedFiles) cancel() {
	for _, ff := range r.byName {
		ff.cancel()
	}
}

// prepareFor answers a leader that asks for a file: see snapshot.Preparer.
func (r *Replica) prepareFor(ctx context.Context, req snapshot.PrepareRequest) (ready bool, err error) {
	begun := make(chan *fileFetch, 1)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.files.droppedLately(req.File.Name) {
			begun <- nil // the leader asks again if it still wants the file
			return
		}
		begun <- r.files.fetch(req.File, []ident.NodeID{req.Node}, fetch.PriorityLearner, nil)
	})
	var ff *fileFetch
	select {
	case ff = <-begun:
	case <-ctx.Done():
		return false, nil
	}
	if ff == nil {
		return false, errNotServing
	}
	select {
	case <-ff.done:
		return ff.err == nil, ff.err
	case <-ctx.Done():
		return false, nil
	}
}

// needFile fetches the file for which Apply waits. Apply tries again when the fetch ends. A leader hands over, since it
// cannot serve meanwhile.
func (r *shared) needFile(missing MissingFile, index ident.Index) {
	f := missing.File
	missing.Index = index
	r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) {
		if r.ended() || r.state == StateHalted {
			return
		}
		if r.role == raft.StateLeader {
			r.handover.transfer(0)
		}
		r.files.reportWait(o)
		if old := r.files.byName[f.Name]; old != nil && !old.running() {
			if errors.Is(old.err, replicastate.ErrMissedCompaction) {
				r.failApply(old.err)
				return
			}
			if old.err == nil {
				delete(r.files.byName, f.Name) // it was removed meanwhile
			}
		}
		nodes, all := r.files.otherNodes()
		r.files.fetch(f.manifest(), nodes, fetch.PriorityClients, func(ctx context.Context, err error) error {
			if len(nodes) == 0 && !all { // this node is starting, or cut off
				return err
			}
			return r.withoutPeers(ctx, &missing, all, err)
		})
	})
}

// withoutPeers follows a failed fetch of the file for which Apply waits. all means that all other nodes were asked. If
// none has the file although one has all records, a later pass has replaced it. Then only a new replica can catch up,
// by a snapshot, so this one halts. Otherwise this one may have the last copy (rule V12).
func (r *shared) withoutPeers(ctx context.Context, f *MissingFile, all bool, fetchErr error) error {
	err := replicastate.ErrMissedCompaction
	if rebuild := r.h.opt.Rebuild; rebuild != nil {
		err = rebuild(ctx, r.spec.Replica, f)
	}

	nowhere := all && errors.Is(fetchErr, snapshot.ErrNoFile)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, replicastate.ErrMissedCompaction) && !nowhere:
		return fetchErr
	}
	return fmt.Errorf("%w: %w", err, fetchErr)
}

// otherNodes returns the connected nodes of the other members. all means that no node is missing.
func (r *preparedFiles) otherNodes() (nodes []ident.NodeID, all bool) {
	all = true
	for _, m := range r.membership().Members() {
		switch {
		case m.Node == r.h.opt.Node || slices.Contains(nodes, m.Node):
		case r.h.monitor.Reachable(m.Node):
			nodes = append(nodes, m.Node)
		default:
			all = false
		}
	}
	return nodes, all
}

// expect takes the entries that a replica is about to store. When it has the log, the leader makes a learner a voter,
// and counts a voter as in sync. So a learner, and a voter that catches up after its start, reports before it
// acknowledges an entry for which it may lack the file (rule S2).
func (r *preparedFiles) expect(o *raftwire.Outbox, es []*pb.Entry) {
	if r.separator == nil || len(es) == 0 || r.role == raft.StateLeader {
		return
	}

	at, votes := min(r.unpreparedAt.Load(), es[0].GetIndex()-1), r.votes() // the entries from there on are replaced
	for _, e := range es {
		if (!votes || e.GetIndex() <= r.replayTo.Load()) && r.alone(e) {
			at = e.GetIndex()
		}
	}
	r.unpreparedAt.Store(at)
	r.reportWait(o)
}

// applyMayWait reports whether Apply waits for a file or for disk space, or may have to at an entry in the log.
func (r *shared) applyMayWait() bool {
	return r.waitsForFile.Load() || r.waitsForSpace.Load() || r.unpreparedAt.Load() > r.applied.Load()
}

// reportWait informs the leader when a wait of Apply begins or ends. A halted replica has a report of its own.
func (r *preparedFiles) reportWait(o *raftwire.Outbox) {
	lacks := r.applyMayWait()
	if lacks == r.reported || r.state == StateHalted {
		return
	}
	r.reported = lacks
	if lacks {
		r.sendStatus(o, raftwire.FileMissing, 0)
	} else {
		r.sendStatus(o, raftwire.FilePresent, 0)
	}
}

// needsSnapshot reports whether the replica takes no more entries: Apply waits for a file, and the raftlog needs the
// room of the entries before it. The leader then sends a snapshot, which has the file.
func (r *preparedFiles) needsSnapshot() bool { return r.waitsForFile.Load() && r.pressure.active() }

// noteNamedFile takes the entry that was just applied.
func (a *applySide) noteNamedFile(data []byte) {
	if name := a.separator.FileOf(data); name != "" {
		if a.namedAt == nil {
			a.namedAt = map[string]ident.Index{}
		}
		a.namedAt[name] = a.index
	}
}

// noteGoneFiles takes the capture of a checkpoint, after which the files that it lacks are removed.
func (a *applySide) noteGoneFiles(c Capture) {
	if len(a.namedAt) == 0 {
		return
	}
	kept := map[string]ident.Index{}
	for _, f := range c.Files() {
		if at, ok := a.namedAt[f.Name]; ok {
			kept[f.Name] = at
			delete(a.namedAt, f.Name)
		}
	}

	for _, at := range a.namedAt {
		a.namesGoneFile.Store(max(a.namesGoneFile.Load(), uint64(at)))
	}
	a.namedAt = kept
}

// manifest returns f as package snapshot describes files.
func (f PreparedFile) manifest() snapshot.ManifestFile {
	m := snapshot.ManifestFile{Name: f.Name, Size: f.Size}
	for i := range f.Chunks {
		m.Hashes = append(m.Hashes, f.Chunks[i][:]...)
	}
	return m
}

// Prepare returns nil when a majority of the voters, this leader included, has the file on disk, each checked chunk by
// chunk and synced. So has every learner that has caught up, since it may become a voter soon. Only the leader calls
// it. It holds no transfer slot while it waits. It fails if a majority cannot have the file.
func (r *Replica) Prepare(ctx context.Context, f PreparedFile) error {
	if err := r.checkOwnFile(f); err != nil {
		return fmt.Errorf("prepare %s: %w", f.Name, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.h.ctx, cancel)()
	p := preparation{
		req:     snapshot.PrepareRequest{Group: r.spec.Group, Node: r.h.opt.Node, File: f.manifest()},
		answers: make(chan prepared),
	}
	p.asked = map[ident.ReplicaID]error{r.spec.Replica: nil}
	look := time.NewTicker(prepareRetry) // the members may change
	defer look.Stop()
	for {
		view, err := r.leaderView(ctx)
		if err != nil {
			return fmt.Errorf("prepare %s: %w", f.Name, err)
		}
		if done, err := p.judge(view); done || err != nil {
			return err
		}
		for _, m := range view.followers {
			if _, ok := p.asked[m.Replica]; !ok {
				p.asked[m.Replica] = errAsked
				go r.askToPrepare(ctx, &p, m)
			}
		}
		select {
		case a := <-p.answers:
			p.asked[a.by] = a.err
		case <-look.C:
		case <-ctx.Done():
		}
	}
}

// checkOwnFile checks that the leader has the file, and makes its name durable.
func (r *Replica) checkOwnFile(f PreparedFile) error {
	fs, dir := r.h.opt.FS, checkpoint.PreparedDir(r.dir.Path())
	st, err := fs.Stat(path.Join(dir, f.Name))
	if err != nil {
		return err
	}
	if m := f.manifest(); st.Size() != f.Size || len(f.Chunks) != m.Chunks() {
		return fmt.Errorf("%w: the file has %d bytes, the request says %d and has %d hashes", ErrCorrupt, st.Size(),
			f.Size, len(f.Chunks))
	}
	if err := r.dir.Anchor(); err != nil {
		return err
	}
	return errors.Join(vfs.SyncDir(fs, dir), vfs.SyncDir(fs, r.dir.Path()))
}

// preparation is one call of Prepare.
type preparation struct {
	req snapshot.PrepareRequest
	// asked has each replica that was asked: nil if it has the file, errAsked while it has not answered, or why it is
	// given up.
	asked   map[ident.ReplicaID]error
	answers chan prepared
}

// prepared is the last answer of a replica.
type prepared struct {
	by  ident.ReplicaID
	err error
}

var errAsked = errors.New("no response yet")

// askToPrepare asks a follower until it has the file, or has failed too often.
func (r *Replica) askToPrepare(ctx context.Context, p *preparation, f Follower) {
	answer := func(err error) {
		select {
		case p.answers <- prepared{f.Replica, err}:
		case <-ctx.Done():
		}
	}
	for failures := 0; ctx.Err() == nil; {
		ready, err := snapshot.AskPrepare(ctx, r.h.opt.Sender, f.Node, p.req)
		switch {
		case ready:
			answer(nil)
			return
		case err == nil:
			failures = 0
			continue // it has waited for a while
		}
		failures++
		if failures == prepareTries {
			answer(fmt.Errorf("node %d: %w", f.Node, err))
			return
		}
		select {
		case <-time.After(prepareRetry):
		case <-ctx.Done():
		}
	}
}

// groupView is a leader's view of its group.
type groupView struct {
	mem       *etcdraft.Membership
	followers []Follower
}

// leaderView returns the membership and the followers, if this replica leads.
func (r *Replica) leaderView(ctx context.Context) (v groupView, err error) {
	views := make(chan *groupView, 1)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.ended() || r.role != raft.StateLeader {
			views <- nil
			return
		}
		views <- &groupView{mem: r.membership(), followers: r.followers()}
	})
	select {
	case v := <-views:
		if v == nil {
			return groupView{}, ErrNotLeader
		}
		return *v, nil
	case <-ctx.Done():
		return v, ctx.Err()
	}
}

// judge reports whether enough replicas have the file. It returns an error if that cannot happen any more.
func (p *preparation) judge(v groupView) (done bool, err error) {
	has := func(id ident.ReplicaID) bool { e, ok := p.asked[id]; return ok && e == nil }
	mayHave := func(id ident.ReplicaID) bool { e, ok := p.asked[id]; return !ok || e == nil || errors.Is(e, errAsked) }
	if !v.mem.HasMajority(mayHave) {
		var why []error
		for _, m := range v.mem.Members() {
			if !mayHave(m.Replica) {
				why = append(why, p.asked[m.Replica])
			}
		}
		return false, fmt.Errorf("prepare %s: no majority can have the file: %w", p.req.File.Name, errors.Join(why...))
	}
	for _, f := range v.followers {
		if f.Learner && f.KeepsUp() && mayHave(f.Replica) && !has(f.Replica) {
			return false, nil
		}
	}
	return v.mem.HasMajority(has), nil
}

// ReleasePrepared removes a prepared file that no entry names, here and on the followers. It must not be called after a
// proposal that names the file and whose outcome is unknown. A follower that does not hear of it keeps the file until
// an entry replaces one of the file's inputs.
func (r *Replica) ReleasePrepared(name string) {
	r.dropFile(name)
	for _, m := range r.status.Load().Members {
		if m.Node == r.h.opt.Node || !r.h.monitor.Reachable(m.Node) {
			continue
		}
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
			if r.ended() {
				return
			}
			r.tasks.Go(func() {
				ctx, cancel := context.WithTimeout(r.h.ctx, 5*time.Second)
				defer cancel()
				if err := snapshot.AskRelease(ctx, r.h.opt.Sender, m.Node, r.spec.Group, name); err != nil {
					r.log.Debug("prepared file not released", "file", name, "peer", m.Node, "err", err)
				}
			})
		})
	}
}

// dropFile removes a prepared file of this replica. It ends a fetch of the file before.
func (r *Replica) dropFile(name string) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.ended() {
			return
		}
		ff := r.files.byName[name]
		delete(r.files.byName, name)
		r.files.noteDropped(name)
		r.tasks.Go(func() {
			if ff != nil {
				ff.cancel()
				<-ff.done
			}
			if err := checkpoint.RemovePrepared(r.h.opt.FS, r.dir.Path(), name); err != nil {
				r.log.Warn("prepared file not removed", "file", name, "err", err)
			}
		})
	})
}
