package layout

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

const (
	// spareTime is how much longer everything stays than a restore offers it (rule W3).
	spareTime = 24 * time.Hour
	// confirmEvery is the highest age of the confirmation of a leader that deletes. A new leader of release 0.5 relies
	// on it when it uses an old object again.
	confirmEvery = 10 * time.Second
)

// RemoteState has the remote segments of a confirmed leader.
type RemoteState struct {
	// Folders has the names of their folders.
	Folders []string
	// Index is at least that of the state.
	Index ident.Index
	// FirstOffset is the base offset of the first segment, remote or local.
	FirstOffset int64
}

// cleanOptions are the input of a cleaning pass.
type cleanOptions struct {
	// keep is how far back a restore reaches. count complete backups stay at any age.
	keep   time.Duration
	count  int
	led    Led
	groups RaftGroups
}

// cleaned is the result of a cleaning pass.
type cleaned struct {
	// backups, objects and segments are the numbers of removed ones. bytes is the size of the latter two.
	backups, objects, segments int
	bytes                      int64
	// newest is the highest index of a complete backup, 0 if there is none. It is known only if listed is true.
	newest ident.Index
	listed bool
}

// pass is the state of a cleaning pass.
type pass struct {
	cleanOptions
	cl *Claim
	listing
	state     RemoteState
	confirmed time.Time
	out       cleaned

	// due has the garbage lists whose time has come. waiting has the names on the others.
	due     []garbageList
	waiting names
	// current has the names that the state, the drafts and the newest backups need. needed also has those of the
	// other backups that were read. If one that stays cannot be read, needed is not complete: unsure.
	current, needed names
	unsure          bool
	// unread has the backups that stay and were not read. drop has the manifests that go.
	unread, drop []Ref
}

// clean removes old backups, writes a garbage list, and works off the old ones. It may run during an upload, and may be
// interrupted anywhere.
func (cl *Claim) clean(ctx context.Context, opt cleanOptions) (cleaned, error) {
	p := &pass{cleanOptions: opt, cl: cl, waiting: names{}, current: names{}, needed: names{}}
	for _, step := range []func(context.Context) error{
		p.list, p.confirm, p.readLists, p.readDrafts, p.thin, p.readKept, p.writeList, p.removeBackups, p.workOff,
		p.removeDamageMarks, p.removeClaims,
	} {
		if err := step(ctx); err != nil {
			return p.out, fmt.Errorf("clean the folder of group %d: %w", cl.group, err)
		}
	}
	return p.out, nil
}

// listing is the content of a group's folder. Names are relative to it.
type listing struct {
	terms         claims
	refs          []Ref // newest first
	there         map[Sum]int64
	drafts, lists []bucket.Object
	damageMarks   []string
	// folders has the objects of each remote segment, by the name of its folder.
	folders map[string][]bucket.Object
}

// list reads the group's folder with one listing.
func (p *pass) list(ctx context.Context) error {
	if err := p.cl.write(ctx); err != nil {
		return err
	}
	p.there, p.folders = map[Sum]int64{}, map[string][]bucket.Object{}
	if err := p.cl.c.b.List(ctx, p.cl.c.groupDir(p.cl.group), p.add); err != nil {
		return err
	}
	slices.SortFunc(p.refs, newer)
	return p.terms.check(p.cl)
}

// add sorts an object into the listing. It leaves out those with unknown names.
func (p *pass) add(o bucket.Object) error {
	dir, name, _ := strings.Cut(strings.TrimPrefix(o.Name, p.cl.c.groupDir(p.cl.group)), "/")
	switch dir + "/" {
	case termsDir:
		if term, ok := parseTerm(o); ok {
			return p.terms.add(p.cl, o, term)
		}
	case manifestsDir:
		if r, ok := parseRef(o); ok {
			r.RaftGroup = p.cl.group
			p.refs = append(p.refs, r)
		}
	case objectsDir:
		if sum, ok := parseSum(name); ok {
			p.there[sum] = listedSize(o)
		}
	case segmentsDir:
		if folder, _, ok := strings.Cut(name, "/"); ok {
			p.folders[segmentsDir+folder] = append(p.folders[segmentsDir+folder], o)
		}
	case damagedDir:
		p.damageMarks = append(p.damageMarks, o.Name)
	case draftsDir:
		p.drafts = append(p.drafts, o)
	case garbageDir:
		p.lists = append(p.lists, o)
	}
	return nil
}

// age returns the time since a date of the store (rule W1).
func (p *pass) age(date time.Time) time.Duration { return p.terms.now.Sub(date) }

// confirm gets the state of a confirmed leader (rule W2). It follows the listing, so the state knows of each old
// folder in it.
func (p *pass) confirm(ctx context.Context) (err error) {
	p.confirmed = time.Now()
	if p.state, err = p.groups.RemoteState(ctx, p.led); err != nil {
		return fmt.Errorf("%w: %w", errLocal, err)
	}
	p.current.addFolders(p.state.Folders)
	return nil
}

// readDrafts keeps the objects of all drafts.
func (p *pass) readDrafts(ctx context.Context) error {
	for _, o := range p.drafts {
		m, err := p.cl.c.readDraft(ctx, o)
		if err != nil {
			return err
		}
		if m == nil { // it may have been replaced since the listing
			p.unsure = true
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
		p.out.backups++
	}
	for _, o := range p.drafts {
		if p.age(o.Modified) <= spareTime {
			continue
		}
		if err := p.remove(ctx, o.Name); err != nil {
			return err
		}
	}
	return nil
}

// removeClaims is the last step, because the oldest claim shows the next leader when a pass has last ended.
func (p *pass) removeClaims(ctx context.Context) error {
	for _, name := range p.terms.lower {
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
		if err := p.groups.Confirm(ctx, p.led); err != nil {
			return fmt.Errorf("%w: %w", errLocal, err)
		}
	}
	return p.cl.c.b.Delete(ctx, name)
}
