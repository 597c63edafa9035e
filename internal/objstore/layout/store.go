package layout

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

var (
	// ErrNoBackup reports that a group has no readable backup in the object store.
	ErrNoBackup = errors.New("no backup")
	// ErrIncomplete reports that an object of a backup is missing, or in an archive class. In the second case, the
	// error also wraps bucket.ErrArchived.
	ErrIncomplete = errors.New("backup is incomplete")
	// ErrDeposed reports that a leader of a higher term has claimed the group.
	ErrDeposed = errors.New("a leader of a higher term has claimed the group")
	// ErrExists reports that the directory of a download exists already.
	ErrExists = errors.New("directory exists")
)

// Parts of the names in the object store.
const (
	nodesDir     = "nodes/"
	TopicsDir    = "topics/"
	groupsDir    = "groups/"
	ManifestsDir = "manifests/"
	ObjectsDir   = "objects/"
	SegmentsDir  = "segments/"
	GarbageDir   = "waste/"
	TermsDir     = "terms/"
	refHashBytes = 8
)

// Store is an object store with backups of any number of clusters.
type Store struct{ b bucket.Bucket }

// New returns the archive in bucket b.
func New(b bucket.Bucket) *Store { return &Store{b: b} }

// String is the object store's URL.
func (a *Store) String() string { return a.b.String() }

// Clusters lists the clusters that have backups in the archive.
func (a *Store) Clusters(ctx context.Context) ([]string, error) { return a.folders(ctx, validCluster) }

// folders lists the folders for which keep returns true. With versioning, MinIO also lists those whose objects are all
// deleted. They are left out, unless there is nothing to choose from.
func (a *Store) folders(ctx context.Context, keep func(name string) bool) (used []string, _ error) {
	names, err := a.b.Dirs(ctx, "")
	names = slices.DeleteFunc(names, func(n string) bool { return !keep(n) })
	if err != nil || len(names) < 2 {
		return names, err
	}

	errUsed := errors.New("the folder has an object")
	for _, name := range names {
		err := a.b.List(ctx, name+"/", func(bucket.Object) error { return errUsed })
		if err != nil { // the folder of another cluster may be closed to the caller
			used = append(used, name)
		}
	}
	return used, context.Cause(ctx)
}

// Cluster returns the backups in a folder, or in that of an ExactName. It need not have any. A name from an operator
// needs Resolve.
func (a *Store) Cluster(id string) (*Cluster, error) {
	if !validCluster(FolderOf(id)) {
		return nil, fmt.Errorf("cluster id %.60q: want letters, digits, - and _", id)
	}
	return &Cluster{b: a.b, id: FolderOf(id)}, nil
}

// validCluster accepts the ids of NewClusterID (22 characters of base64) and similar ones, also with the suffix of a
// history.
func validCluster(name string) bool {
	const allowed = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	id, suffix, hasSuffix := strings.Cut(name, ".")
	return id != "" && (!hasSuffix || isFolderSuffix(suffix)) && len(name) <= 64 && strings.Trim(id, allowed) == ""
}

// Cluster is one cluster's part of an archive. Safe for concurrent use.
type Cluster struct {
	b  bucket.Bucket
	id string
	// name is set by Resolve.
	name string
	// unchecked is set by Unchecked.
	unchecked bool
}

// ID is the name of the folder. It is the cluster's id, unless the cluster has moved to another folder.
func (c *Cluster) ID() string { return c.id }

// Name stands for this folder in a command.
func (c *Cluster) Name() string { return cmp.Or(c.name, c.id) }

// Bucket returns the object store.
func (c *Cluster) Bucket() bucket.Bucket { return c.b }

// GroupDir returns the name of a group's folder.
func (c *Cluster) GroupDir(g ident.RaftGroupID) string {
	return c.id + "/" + groupsDir + strconv.FormatUint(uint64(g), 10) + "/"
}

// ObjectName returns the name of an object of a group's backups.
func (c *Cluster) ObjectName(g ident.RaftGroupID, s Sum) string {
	return c.GroupDir(g) + ObjectsDir + s.String()
}

// RaftGroups lists the groups that have any object in the archive, by id.
func (c *Cluster) RaftGroups(ctx context.Context) ([]ident.RaftGroupID, error) {
	names, err := c.b.Dirs(ctx, c.id+"/"+groupsDir)
	if err != nil {
		return nil, err
	}
	var gs []ident.RaftGroupID
	for _, n := range names {
		if id, err := strconv.ParseUint(n, 10, 64); err == nil && strconv.FormatUint(id, 10) == n {
			gs = append(gs, ident.RaftGroupID(id))
		}
	}
	slices.Sort(gs)
	return gs, nil
}

// Ref is a backup from a listing. Its manifest is not read yet.
type Ref struct {
	RaftGroup  ident.RaftGroupID
	Index      ident.Index
	LeaderTerm ident.Term
	// Object is the manifest's name in the object store.
	Object string
	// ManifestBytes is the size of the manifest. Modified is when it was written, by the clock of the store.
	ManifestBytes int64
	Modified      time.Time
}

// newer compares refs: the higher index comes first, then the higher term, then the later one.
func newer(a, b Ref) int {
	return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.LeaderTerm, a.LeaderTerm),
		b.Modified.Compare(a.Modified), cmp.Compare(a.Object, b.Object))
}

// Backups lists the backups of a group, newest first. It leaves out objects with other names.
func (c *Cluster) Backups(ctx context.Context, g ident.RaftGroupID) ([]Ref, error) {
	var refs []Ref
	err := c.b.List(ctx, c.GroupDir(g)+ManifestsDir, func(o bucket.Object) error {
		if r, ok := parseRef(o); ok {
			r.RaftGroup = g
			refs = append(refs, r)
		}
		return nil
	})
	slices.SortFunc(refs, newer)
	return refs, err
}

func refName(index ident.Index, term ident.Term, sum []byte) string {
	return fmt.Sprintf("%016x-%016x-%x", uint64(index), uint64(term), sum[:refHashBytes])
}

func parseRef(o bucket.Object) (Ref, bool) {
	parts := strings.Split(o.Name[strings.LastIndexByte(o.Name, '/')+1:], "-")
	if len(parts) != 3 || len(parts[0]) != 16 || len(parts[1]) != 16 || len(parts[2]) != 2*refHashBytes {
		return Ref{}, false
	}
	index, indexErr := strconv.ParseUint(parts[0], 16, 64)
	term, termErr := strconv.ParseUint(parts[1], 16, 64)
	_, hashErr := hex.DecodeString(parts[2])
	ok := indexErr == nil && termErr == nil && hashErr == nil
	return Ref{
		Index: ident.Index(index), LeaderTerm: ident.Term(term), Object: o.Name, ManifestBytes: o.Size,
		Modified: o.Modified,
	}, ok
}

// Manifest reads the manifest of a backup. It checks the hash, and that cluster, group, index and term
// match the name. It reads a manifest that looks corrupt a second time.
func (c *Cluster) Manifest(ctx context.Context, r Ref) (*Manifest, error) {
	m, err := c.head(ctx, r)
	if err != nil {
		return nil, err
	}
	return c.withPages(ctx, m)
}

// head is Manifest without the pages.
func (c *Cluster) head(ctx context.Context, r Ref) (*Manifest, error) {
	m, err := c.readManifest(ctx, r)
	if errors.Is(err, ErrCorrupt) {
		m, err = c.readManifest(ctx, r)
	}
	return m, err
}

func (c *Cluster) readManifest(ctx context.Context, r Ref) (*Manifest, error) {
	if r.ManifestBytes < 0 || r.ManifestBytes > MaxManifestBytes {
		return nil, c.corrupt(r.Object, "%d bytes, at most %d", r.ManifestBytes, MaxManifestBytes)
	}
	b := make([]byte, r.ManifestBytes)
	n, err := c.b.ReadAt(ctx, r.Object, b, 0)
	if isUnreadable(err) {
		return nil, fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	if err != nil {
		return nil, err
	}
	m, err := DecodeManifest(b[:n])
	if err != nil {
		return nil, fmt.Errorf("object store %s: %s: %w", c.b, r.Object, err)
	}
	if m.Cluster != c.id || m.RaftGroup != r.RaftGroup || m.Index != r.Index || m.LeaderTerm != r.LeaderTerm {
		return nil, c.corrupt(r.Object, "it is of cluster %q, group %d, index %d, term %d", m.Cluster,
			m.RaftGroup, m.Index,
			m.LeaderTerm)
	}
	return m, nil
}

func (c *Cluster) corrupt(object, format string, args ...any) error {
	return fmt.Errorf("object store %s: %s: %w: %s", c.b, object, ErrCorrupt, fmt.Sprintf(format, args...))
}

// Newest returns the newest backup of a group whose manifest can be read. skipped, if set, receives newer
// ones that cannot. If the store does not answer, Newest returns the error and does not try older ones. It
// returns ErrNoBackup if there is none.
func (c *Cluster) Newest(ctx context.Context, g ident.RaftGroupID, skipped func(Ref, error)) (m *Manifest, err error) {
	err = c.TryNewest(ctx, g, func(r Ref) (err error) {
		m, err = c.Manifest(ctx, r)
		return err
	}, skipped)
	return m, err
}

// NewestInfo describes the newest backup of a group. It reads no pages, so it also tells whose group it is if those are
// gone. It returns ErrNoBackup if there is none.
func (c *Cluster) NewestInfo(ctx context.Context, g ident.RaftGroupID) (info Info, err error) {
	err = c.TryNewest(ctx, g, func(r Ref) error {
		m, err := c.head(ctx, r)
		if err == nil {
			info = m.Info
		}
		return err
	}, nil)
	return info, err
}

// NewestComplete is Newest for a backup whose objects all exist.
func (c *Cluster) NewestComplete(ctx context.Context, g ident.RaftGroupID) (m *Manifest, err error) {
	err = c.TryNewest(ctx, g, func(r Ref) (err error) {
		if m, err = c.Manifest(ctx, r); err == nil {
			err = c.Check(ctx, m)
		}
		return err
	}, nil)
	return m, err
}

// TryNewest calls use for the backups of a group, newest first, until one is not corrupt. skipped, if set,
// receives the corrupt ones. It returns ErrNoBackup if all are corrupt. A running cluster may replace the
// listed backups meanwhile. Then TryNewest lists them again.
func (c *Cluster) TryNewest(
	ctx context.Context, g ident.RaftGroupID, use func(Ref) error, skipped func(Ref, error),
) error {
	tried := map[string]bool{}
	for again := true; again; {
		refs, err := c.Backups(ctx, g)
		if err != nil {
			return err
		}
		again = false
		for _, r := range refs {
			if tried[r.Object] {
				continue
			}
			tried[r.Object] = true
			err := use(r)
			if err == nil || !IsCorruption(err) {
				return err
			}
			again = again || errors.Is(err, ErrIncomplete)
			if skipped != nil {
				skipped(r, err)
			}
		}
	}
	return fmt.Errorf("object store %s: cluster %s, group %d: %w that can be used, of %d", c.b, c.id, g, ErrNoBackup,
		len(tried))
}

// IsCorruption reports whether err means a corrupt backup, and not a store that does not answer.
func IsCorruption(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrIncomplete)
}

// isUnreadable reports whether the store has answered that an object is missing, or in an archive class.
func isUnreadable(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrArchived)
}

// listedSize returns the size of an object. It is negative for one in an archive class, so that it fits no manifest.
func listedSize(o bucket.Object) int64 {
	if o.Archived {
		return -o.Size
	}
	return o.Size
}

// objects lists a group's objects, each with its listedSize.
func (c *Cluster) objects(ctx context.Context, g ident.RaftGroupID) (map[Sum]int64, error) {
	dir := c.GroupDir(g) + ObjectsDir
	sums := map[Sum]int64{}
	err := c.b.List(ctx, dir, func(o bucket.Object) error {
		if s, ok := ParseSum(strings.TrimPrefix(o.Name, dir)); ok {
			sums[s] = listedSize(o)
		}
		return nil
	})
	return sums, err
}

// ParseSum is the inverse of Sum.String.
func ParseSum(name string) (Sum, bool) {
	b, err := hex.DecodeString(name)
	if err != nil || len(b) != len(Sum{}) || name != strings.ToLower(name) {
		return Sum{}, false
	}
	return Sum(b), true
}

// Check lists the objects and returns an error if one of the backup is missing, has another size, or is in an archive
// class. It reads none.
func (c *Cluster) Check(ctx context.Context, m *Manifest) error {
	there, err := c.objects(ctx, m.RaftGroup)
	if err != nil {
		return err
	}
	return c.checkListed(m, there)
}

// checkListed is Check with a listing. It reports an archive class only if thawing would make the backup complete.
func (c *Cluster) checkListed(m *Manifest, there map[Sum]int64) (archived error) {
	for _, o := range m.Objects {
		size := there[o.Sum]
		if size == int64(o.Size) || (size < 0 && archived != nil) {
			continue
		}
		err := fmt.Errorf("object store %s: %s of %d bytes: %w", c.b, c.ObjectName(m.RaftGroup, o.Sum), o.Size,
			ErrIncomplete)
		if size >= 0 {
			return err
		}
		archived = fmt.Errorf("%w: %w", err, bucket.ErrArchived)
	}
	return archived
}
