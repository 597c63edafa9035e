package layout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// WriteOptions are the options of a writer. Zero fields take the default in brackets. All writers of one
// archive must have the same Grace.
type WriteOptions struct {
	// Grace returns the least time for which an unused object stays. An upload may take half of it [1 h].
	Grace func() time.Duration
	// ObjectBytes is the maximal size of a new object, without its random end [16 MiB].
	ObjectBytes int
	// Pages reports whether all nodes can read a manifest with pages [false]. PageBytes is their size [128 KiB].
	Pages     func() bool
	PageBytes int
}

func (o *WriteOptions) complete() {
	if o.Grace == nil {
		o.Grace = func() time.Duration { return time.Hour }
	}
	if o.Pages == nil {
		o.Pages = func() bool { return false }
	}
	o.PageBytes = cmp.Or(o.PageBytes, defaultPageBytes)
	if o.ObjectBytes <= 0 || o.ObjectBytes > bucket.MaxObjectBytes-saltBytes {
		o.ObjectBytes = 16 << 20
	}
}

// longestUpload limits an upload if the grace time is long. It must be far below SpareTime (rule W8).
const longestUpload = 3 * time.Hour

// UploadLimit returns the time that an upload may take.
func (o WriteOptions) UploadLimit() time.Duration {
	o.complete()
	return min(o.Grace()/2, longestUpload)
}

// Claim is the knowledge of a leader about its group's folder. With it, an upload needs no listing.
type Claim struct {
	// The exported fields never change.
	Cluster   *Cluster
	RaftGroup ident.RaftGroupID
	Term      ident.Term
	Options   WriteOptions
	// SinceCleaning is the time from the last cleaning pass to the claim.
	SinceCleaning time.Duration

	node        ident.NodeID
	steadyAfter atomic.Uint64
	left        atomic.Int64

	mu sync.Mutex // one upload or refresh at a time
	// base is the newest backup, nil if there is none. lost has those of its objects that the store lacks.
	base    *Manifest
	baseRef Ref
	lost    map[Sum]bool
	// floor is the index below which no state is uploaded, because the past was forgotten.
	floor ident.Index
	// draft has the bytes that interrupted uploads have sent. It was stored at draftAt.
	draft   *Manifest
	draftAt time.Time
	before  predecessor
	// compared has the local files that continue those of base and draft. The value is the number of their first chunks
	// that this leader has read.
	compared map[string]int
}

// Claim claims the group for node, its leader in this term, and lists its backups. It returns ErrDeposed if there is
// a claim of a higher term.
func (c *Cluster) Claim(
	ctx context.Context, g ident.RaftGroupID, term ident.Term, node ident.NodeID, opt WriteOptions,
) (*Claim, error) {
	opt.complete()
	cl := &Claim{Cluster: c, RaftGroup: g, Term: term, Options: opt, node: node, compared: map[string]int{}}
	terms, there, err := cl.survey(ctx)
	if err == nil {
		cl.SinceCleaning = terms.now.Sub(terms.oldest)
		cl.before = predecessor{term: terms.previous, claimed: time.Now(), storeTime: terms.now}
		err = cl.adoptDraft(ctx, there)
	}
	if err != nil {
		return nil, err
	}
	return cl, nil
}

// Refresh lists the backups again, so that the next upload replaces lost objects.
func (cl *Claim) Refresh(ctx context.Context) error {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	_, _, err := cl.survey(ctx)
	return err
}

// survey writes the claim and finds the base. It returns the claims and the objects of the group.
func (cl *Claim) survey(ctx context.Context) (terms claims, there map[Sum]int64, err error) {
	if err := cl.write(ctx); err != nil {
		return terms, nil, err
	}
	err = cl.Cluster.claims(ctx, cl.RaftGroup, func(o bucket.Object, term ident.Term) error {
		return terms.add(cl, o, term)
	})
	if err == nil {
		err = terms.check(cl)
	}
	if err != nil {
		return terms, nil, err
	}
	refs, err := cl.Cluster.Backups(ctx, cl.RaftGroup)
	if err != nil {
		return terms, nil, err
	}
	if there, err = cl.Cluster.objects(ctx, cl.RaftGroup); err != nil {
		return terms, nil, err
	}
	if cl.draft != nil && len(LostObjects(cl.draft, there)) > 0 {
		cl.draft = nil
	}
	return terms, there, cl.findBase(ctx, refs, there)
}

// baseTries is the number of manifests in which a leader looks for a base.
const baseTries = 3

// findBase chooses the newest readable backup. It prefers a complete one of the same index, which is its repair.
func (cl *Claim) findBase(ctx context.Context, refs []Ref, there map[Sum]int64) error {
	var base *Manifest
	var ref Ref
	var lost map[Sum]bool
	for _, r := range refs[:min(len(refs), baseTries)] {
		if base != nil && (len(lost) == 0 || r.Index != ref.Index) {
			break
		}
		m, err := cl.Cluster.Manifest(ctx, r)
		if IsCorruption(err) {
			continue
		}
		if err != nil {
			return err
		}
		base, ref, lost = m, r, LostObjects(m, there)
	}
	if ref.Object != cl.baseRef.Object {
		cl.unsteady(max(ref.Index, cl.baseRef.Index))
		cl.base, cl.baseRef = base, ref
		clear(cl.compared)
	}
	cl.lost = lost
	return nil
}

// LostObjects returns the objects of m that are not in the listing, or have another listedSize there.
func LostObjects(m *Manifest, there map[Sum]int64) map[Sum]bool {
	lost := map[Sum]bool{}
	for _, o := range m.Objects {
		if there[o.Sum] != int64(o.Size) {
			lost[o.Sum] = true
		}
	}
	return lost
}

// Avoid makes the next upload send the bytes of these objects again.
func (cl *Claim) Avoid(objects map[Sum]bool) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.draft != nil && slices.ContainsFunc(cl.draft.Objects, func(o Object) bool { return objects[o.Sum] }) {
		cl.draft = nil
	}
	if cl.base == nil {
		return
	}
	for _, o := range cl.base.Objects {
		if objects[o.Sum] {
			cl.lost[o.Sum] = true
		}
	}
}

// ForgetBase makes the next upload send all bytes. If an earlier call has done so and no upload has succeeded since,
// the next one continues the draft. No state below the index floor is uploaded any more.
func (cl *Claim) ForgetBase(floor ident.Index) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.base != nil || cl.floor == 0 {
		cl.base, cl.draft = nil, nil
	}
	cl.floor = floor
	cl.unsteady(cl.floor)
}

// SteadyAfter returns the index after which each backup of this term names only new objects, and those of the one
// before.
func (cl *Claim) SteadyAfter() ident.Index { return ident.Index(cl.steadyAfter.Load()) }

// Left returns the bytes that the running upload has yet to send or to find in the store, 0 if none runs.
func (cl *Claim) Left() int64 { return cl.left.Load() }

// unsteady records that a backup up to this index may name old objects that the one before it does not name.
func (cl *Claim) unsteady(index ident.Index) {
	cl.steadyAfter.Store(max(cl.steadyAfter.Load(), uint64(index)))
}

// Base returns the newest readable backup, which may be that of an earlier leader. It is zero if there is none.
func (cl *Claim) Base() Ref {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return cl.baseRef
}

// OwnBackup is the newest complete backup that a leader has uploaded.
type OwnBackup struct {
	Ref
	// At is its time. Empty: it is of a partition that never had a record.
	At    time.Time
	Empty bool
	// Manifest is never changed.
	Manifest *Manifest
}

// Shows reports whether the backup has the state at an index, and is not later than at.
func (n OwnBackup) Shows(index ident.Index, at time.Time) bool {
	return n.Index != 0 && n.Index == index && !n.At.After(at)
}

// Newest returns the base if it is complete and of this term, otherwise the zero value.
func (cl *Claim) Newest() OwnBackup {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.base == nil || len(cl.lost) > 0 || cl.base.LeaderTerm != cl.Term {
		return OwnBackup{}
	}
	return OwnBackup{cl.baseRef, cl.base.CreatedAt, cl.base.NextOffset == 0, cl.base}
}

// write stores the claim. Its date in the next listing is the present time of the store (rule W1).
func (cl *Claim) write(ctx context.Context) error {
	return cl.Cluster.b.Put(ctx, cl.name(TermsDir, cl.Term), []byte("node "+cl.node.String()+"\n"))
}

// name returns the name of the claim or the draft of a term.
func (cl *Claim) name(dir string, term ident.Term) string {
	return fmt.Sprintf("%s%s%016x", cl.Cluster.GroupDir(cl.RaftGroup), dir, uint64(term))
}

// claims sums up the claims in a listing that follows a leader's write of its own.
type claims struct {
	// now is the date of the own claim. oldest is the first date of any claim. A cleaning pass renews the own claim and
	// removes the others, so oldest is the date of the last pass.
	now, oldest time.Time
	// lower has the claims of earlier leaders. previous is their highest term.
	lower    []string
	previous ident.Term
}

// add returns ErrDeposed for a claim of a higher term.
func (c *claims) add(cl *Claim, o bucket.Object, term ident.Term) error {
	switch {
	case term > cl.Term:
		return fmt.Errorf("object store %s: %s: %w (this one's is %d)", cl.Cluster.b, o.Name, ErrDeposed, cl.Term)
	case term < cl.Term:
		c.lower, c.previous = append(c.lower, o.Name), max(c.previous, term)
	default:
		c.now = o.Modified
	}
	if c.oldest.IsZero() || o.Modified.Before(c.oldest) {
		c.oldest = o.Modified
	}
	return nil
}

// check returns an error if the listing lacks the own claim.
func (c *claims) check(cl *Claim) error {
	if c.now.IsZero() {
		return fmt.Errorf("object store %s: %s was written, but is not listed", cl.Cluster.b, cl.name(TermsDir, cl.Term))
	}
	return nil
}

// claims calls fn for every claim of the group. It returns the first error of fn.
func (c *Cluster) claims(
	ctx context.Context, g ident.RaftGroupID, fn func(o bucket.Object, term ident.Term) error,
) error {
	return c.b.List(ctx, c.GroupDir(g)+TermsDir, func(o bucket.Object) error {
		if term, ok := parseTerm(o); ok {
			return fn(o, term)
		}
		return nil
	})
}

// parseTerm returns the term of a claim.
func parseTerm(o bucket.Object) (ident.Term, bool) {
	term, err := strconv.ParseUint(o.Name[strings.LastIndexByte(o.Name, '/')+1:], 16, 64)
	return ident.Term(term), err == nil
}

// HighestTerm returns the highest term in which a leader claimed the group or uploaded a backup, readable
// or not. It is 0 if there is none.
func (c *Cluster) HighestTerm(ctx context.Context, g ident.RaftGroupID) (highest ident.Term, err error) {
	refs, err := c.Backups(ctx, g)
	if err != nil {
		return 0, err
	}
	for _, r := range refs {
		highest = max(highest, r.LeaderTerm)
	}
	err = c.claims(ctx, g, func(_ bucket.Object, term ident.Term) error {
		highest = max(highest, term)
		return nil
	})
	return highest, err
}

// RaiseFloor lets no state below an index be uploaded any more.
func (cl *Claim) RaiseFloor(floor ident.Index) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.floor = max(cl.floor, floor)
}
