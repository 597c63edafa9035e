package cleaner

import (
	"context"
	"fmt"
	"path"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
)

// confirmEvery is the highest age of the confirmation of a leader that deletes. So a deposed one stops soon.
const confirmEvery = 10 * time.Second

// RemoteState has the remote segments of a confirmed leader.
type RemoteState struct {
	// Folders has the names of their folders.
	Folders []string
	// Index is at least that of the state.
	Index ident.Index
	// FirstOffset is the base offset of the first segment, remote or local.
	FirstOffset int64
	// HasHadRecords: no later entry begins the partition as a clone.
	HasHadRecords bool
}

// Leader is the leader of the group whose folder is cleaned.
type Leader interface {
	// Confirm returns nil if no other node has begun to lead the group before the call.
	Confirm(ctx context.Context) error
	// RemoteState returns the remote segments after a majority has confirmed the leader.
	RemoteState(ctx context.Context) (RemoteState, error)
	// RemoteFolders returns the folders of the remote segments in the blob of a partition.
	RemoteFolders(blob []byte) ([]string, error)
}

// Options are the input of a cleaning pass.
type Options struct {
	// Keep is how far back a restore reaches. Count complete backups stay at any age.
	Keep   time.Duration
	Count  int
	Leader Leader
	// Removes, if set, reports whether the older blob may have records that the newer one has lost. Such a backup does
	// not stay for Count.
	Removes func(older, newer []byte) bool
}

// Result is the result of a cleaning pass.
type Result struct {
	// Backups, Objects and Segments are the numbers of removed ones. Bytes is the size of the latter two.
	Backups, Objects, Segments int
	Bytes                      int64
	// Newest is the highest index of a complete backup, 0 if there is none. It is known only if Listed is true.
	Newest ident.Index
	Listed bool
}

// pass is the state of a cleaning pass.
type pass struct {
	Options
	cl *layout.Claim
	layout.Listing
	state     RemoteState
	confirmed time.Time
	out       Result

	// due has the garbage lists whose time has come. waiting has the names on the others.
	due     []layout.GarbageList
	waiting names
	// current has the names that the state, the drafts and the newest backups need. needed also has those of the
	// other backups that were read. If one that stays cannot be read, needed is incomplete.
	current, needed names
	incomplete      bool
	// newest is the newest complete backup, and newestBlob its state once that was read.
	newest     *layout.Manifest
	newestBlob []byte
	// unread has the backups that stay and were not read. drop has the manifests that go.
	unread, drop []layout.Ref
}

// Clean removes old backups, writes a garbage list, and works off the old ones. It may run during an upload, and may be
// interrupted anywhere.
func Clean(ctx context.Context, cl *layout.Claim, opt Options) (Result, error) {
	p := &pass{Options: opt, cl: cl, waiting: names{}, current: names{}, needed: names{}}
	for _, step := range []func(context.Context) error{
		p.list, p.confirm, p.readLists, p.readDrafts, p.thin, p.readKept, p.writeList, p.removeBackups, p.removeDue,
		p.removeCorruptionMarks, p.removeClaims,
	} {
		if err := step(ctx); err != nil {
			return p.out, fmt.Errorf("clean the folder of group %d: %w", cl.RaftGroup, err)
		}
	}
	return p.out, nil
}

func (p *pass) list(ctx context.Context) (err error) {
	p.Listing, err = p.cl.List(ctx)
	return err
}

// age returns the time since a date of the store (rule W1).
func (p *pass) age(date time.Time) time.Duration { return p.Now.Sub(date) }

// confirm gets the state of a confirmed leader (rule W2). It follows the listing, so the state knows of each old
// folder in it.
func (p *pass) confirm(ctx context.Context) (err error) {
	p.confirmed = time.Now()
	if p.state, err = p.Leader.RemoteState(ctx); err != nil {
		return fmt.Errorf("%w: %w", layout.ErrLocal, err)
	}
	p.current.addFolders(p.state.Folders)
	return nil
}

// readDrafts keeps the objects of all drafts.
func (p *pass) readDrafts(ctx context.Context) error {
	for _, o := range p.Drafts {
		m, err := p.cl.Cluster.ReadDraft(ctx, o)
		if err != nil {
			return err
		}
		if m == nil { // it may have been replaced since the listing
			p.incomplete = true
			continue
		}
		p.current.addObjects(m)
	}
	return nil
}

// removeBackups removes the manifests that go, and old drafts.
func (p *pass) removeBackups(ctx context.Context) error {
	for _, r := range p.drop {
		if err := p.remove(ctx, r.Object); err != nil {
			return err
		}
		p.out.Backups++
	}
	for _, o := range p.Drafts {
		if p.age(o.Modified) <= layout.SpareTime {
			continue
		}
		if err := p.remove(ctx, o.Name); err != nil {
			return err
		}
	}
	return nil
}

// removeCorruptionMarks removes the marks of objects that are gone.
func (p *pass) removeCorruptionMarks(ctx context.Context) error {
	for _, name := range p.CorruptionMarks {
		if sum, _ := layout.ParseSum(path.Base(name)); p.Objects[sum] != 0 {
			continue
		}
		if err := p.remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// removeClaims is the last step, because the oldest claim shows the next leader when a pass has last ended.
func (p *pass) removeClaims(ctx context.Context) error {
	for _, name := range p.OldClaims {
		if err := p.remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes an object of the listing, so it never leaves the group's folder (rule W6).
func (p *pass) remove(ctx context.Context, name string) error {
	if time.Since(p.confirmed) >= confirmEvery {
		p.confirmed = time.Now()
		if err := p.Leader.Confirm(ctx); err != nil {
			return fmt.Errorf("%w: %w", layout.ErrLocal, err)
		}
	}
	return p.cl.Cluster.Bucket().Delete(ctx, name)
}
