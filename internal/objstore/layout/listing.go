package layout

import (
	"context"
	"slices"
	"strings"
	"time"

	"chronik/internal/objstore/bucket"
)

// Listing is the content of a group's folder.
type Listing struct {
	// Now is the time of the store (rule W1).
	Now time.Time
	// Backups has the newest one first.
	Backups []Ref
	// Objects has the size of each object. It is negative for one in an archive class.
	Objects map[Sum]int64
	// Segments has the objects of each remote segment, by the name of its folder within that of the group.
	Segments             map[string][]bucket.Object
	Drafts, GarbageLists []bucket.Object
	// OldClaims has the names of the claims of earlier leaders.
	OldClaims, CorruptionMarks []string

	terms claims
}

// List writes the claim again, and reads the group's folder with one listing. It returns ErrDeposed if there is a claim
// of a higher term.
func (cl *Claim) List(ctx context.Context) (Listing, error) {
	l := Listing{Objects: map[Sum]int64{}, Segments: map[string][]bucket.Object{}}
	if err := cl.write(ctx); err != nil {
		return l, err
	}
	err := cl.Cluster.b.List(ctx, cl.Cluster.GroupDir(cl.RaftGroup), func(o bucket.Object) error { return l.add(cl, o) })
	if err != nil {
		return l, err
	}
	slices.SortFunc(l.Backups, newer)
	l.Now, l.OldClaims = l.terms.now, l.terms.lower
	return l, l.terms.check(cl)
}

// add sorts an object into the listing. It leaves out those with unknown names.
func (l *Listing) add(cl *Claim, o bucket.Object) error {
	dir, name, _ := strings.Cut(strings.TrimPrefix(o.Name, cl.Cluster.GroupDir(cl.RaftGroup)), "/")
	switch dir + "/" {
	case TermsDir:
		if term, ok := parseTerm(o); ok {
			return l.terms.add(cl, o, term)
		}
	case ManifestsDir:
		if r, ok := parseRef(o); ok {
			r.RaftGroup = cl.RaftGroup
			l.Backups = append(l.Backups, r)
		}
	case ObjectsDir:
		if sum, ok := ParseSum(name); ok {
			l.Objects[sum] = listedSize(o)
		}
	case SegmentsDir:
		if folder, _, ok := strings.Cut(name, "/"); ok {
			l.Segments[SegmentsDir+folder] = append(l.Segments[SegmentsDir+folder], o)
		}
	case corruptDir:
		l.CorruptionMarks = append(l.CorruptionMarks, o.Name)
	case draftsDir:
		l.Drafts = append(l.Drafts, o)
	case GarbageDir:
		l.GarbageLists = append(l.GarbageLists, o)
	}
	return nil
}
