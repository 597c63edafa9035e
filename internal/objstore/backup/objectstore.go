package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/objstore/staging"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/partition"
)

// storeFile is in the data directory. It has the directory that the node uses as object store
// (docs/internals/formats/objstore.md).
const storeFile = "object-store.json"

// usedStore is the content of storeFile.
type usedStore struct {
	Cluster string `json:"cluster"`
	URL     string `json:"url"`
}

// storeMemory implements scheduler.Memory with storeFile.
type storeMemory struct {
	fs            vfs.FS
	name, cluster string
}

// storeMemory returns the memory for object stores that are directories. Others need none: they are never a mount
// point without its disk.
func (b *Service) storeMemory(cluster string) scheduler.Memory {
	if !strings.HasPrefix(b.bucket.String(), "file:") {
		return nil
	}
	return storeMemory{b.opt.FS, path.Join(b.opt.Config.Node.DataDir, storeFile), cluster}
}

// Used implements scheduler.Memory. A file of another cluster counts as none.
func (m storeMemory) Used() (string, error) {
	b, err := vfs.ReadFile(m.fs, m.name, 64<<10)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	var u usedStore
	if err == nil {
		err = json.Unmarshal(b, &u)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", m.name, err)
	}
	if u.Cluster != m.cluster {
		return "", nil
	}
	return u.URL, nil
}

// Use implements scheduler.Memory.
func (m storeMemory) Use(url string) error {
	if used, err := m.Used(); err == nil && used == url {
		return nil
	}
	b, err := json.Marshal(usedStore{m.cluster, url})
	if err != nil {
		return err
	}
	return vfs.WriteFileSync(m.fs, m.name, append(b, '\n'))
}

// hasBackups reports whether the node has an object store to which its cluster may write.
func (b *Service) hasBackups() bool {
	return b.bucket != nil && !b.opt.Metadata.Image().IsStaging()
}

// noBackups returns the refusal of a request that needs backups.
func (b *Service) noBackups() error {
	if b.opt.Metadata.Image().IsStaging() {
		return staging.ErrReadOnly
	}
	return fmt.Errorf("%w: object_store.url is empty", api.ErrNoObjectStore)
}

// ObjectStore implements admin.Backups.
func (b *Service) ObjectStore() *api.ObjectStore {
	if !b.hasBackups() {
		return nil
	}
	out := &api.ObjectStore{URL: b.bucket.String()}
	m := b.manager.Load()
	if m == nil {
		return out
	}
	st := b.stats(m)
	out.Drills = b.results.Load().Drills
	out.Behind, out.ClockAheadSeconds = st.Behind, int64(st.ClockAhead/time.Second)
	out.Backup, out.UploadingBytes = progressView(st.Progress), st.LeftBytes
	b.showReports(out.Backup)
	out.Backup.OwnMark, out.Backup.Marks = st.Marks.Own.UTC(), map[int32]time.Time{}
	for n, date := range st.Marks.Seen {
		out.Backup.Marks[int32(n)] = date.UTC()
	}
	history := b.opt.Fence.Report()
	out.Histories = history.Histories
	if history.Refusal != nil {
		out.Problem, out.Advice = history.Refusal.Error(), hint.Of(history.Refusal)
		return out
	}
	if st.StoreCheck.Settling && len(st.StoreCheck.Absent) > 0 {
		return out
	}
	if st.StoreCheck.Refused() {
		out.Problem = st.StoreCheck.Err.Error()
	} else {
		out.Problem, out.Advice = stores.Explain(st.StoreCheck.Err)
	}
	for _, n := range st.StoreCheck.Absent {
		out.Absent = append(out.Absent, int32(n))
	}
	return out
}

// stats returns those of the Scheduler. Its progress is unknown while the folder may have another history.
func (b *Service) stats(m *scheduler.Scheduler) scheduler.Stats {
	st := m.Stats()
	if !b.opt.Fence.Report().Known || !b.isInFolder(m) {
		st.Progress.UpTo, st.Progress.Unknown = time.Time{}, max(st.Progress.Unknown, 1)
	}
	return st
}

// Fails reports whether ObjectStore shows a store that cannot be used, or uploads that fail.
func (b *Service) Fails() bool {
	m := b.manager.Load()
	if m == nil {
		return false
	}
	st := m.Stats()
	return st.StoreCheck.Err != nil || st.Progress.AtRisk() || b.opt.Metadata.Image().Fence.IsUnconfirmed()
}

func progressView(p scheduler.Progress) *api.BackupProgress {
	out := &api.BackupProgress{CompleteUpTo: p.UpTo.UTC(), Pending: p.Unknown, Late: p.Late}
	out.Loss, _ = stores.Explain(p.Loss)
	out.Cleaning, _ = stores.Explain(p.Cleaning)
	out.Problem, out.Advice = stores.Explain(p.Err)
	switch {
	case !p.AtRisk():
	case p.Err == nil:
		out.Problem = "the uploads hang, or take longer than the interval between two recovery points"
		out.Advice = "check the object store; if it is only slow, raise snapshot.max_concurrent, " +
			"snapshot.max_bytes_per_second or object_store.upload_interval"
	case errors.Is(p.Err, layout.ErrReplicaCorrupt):
		out.Problem = layout.ErrReplicaCorrupt.Error()
		out.Advice = "the uploads go on when the replica is repaired, another one leads, or these records are deleted"
	case errors.Is(p.Err, partition.ErrMissing):
		out.Problem = "the leader is a witness or an incomplete replica, and uploads nothing without the old records"
		out.Advice = "the uploads go on when a complete replica leads"
	case out.Advice == "":
		out.Advice = "the nodes go on uploading; if this lasts, see their logs"
	}
	return out
}

// Backups implements admin.Backups.
func (b *Service) Backups(ctx context.Context) api.BackupList {
	out := api.BackupList{Backups: []api.StoredBackup{}}
	if !b.hasBackups() {
		return out
	}
	out.URL = b.bucket.String()
	m := b.manager.Load()
	if m == nil {
		out.Error = b.opt.Phase()
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, archivedTimeout)
	defer cancel()
	refs, omitted, err := newestOfEach(ctx, m.Cluster(), b.policy().Count)
	out.Omitted = omitted
	if err != nil {
		out.Error = err.Error()
	}
	img := b.opt.Metadata.Image()
	for _, r := range refs {
		row := api.StoredBackup{
			RaftGroupID: uint64(r.RaftGroup),
			Index:       uint64(r.Index),
			LeaderTerm:  uint64(r.LeaderTerm),
			Modified:    r.Modified.UTC(),
			Object:      r.Object,
		}
		if p := img.Partition(r.RaftGroup); p != nil {
			row.RaftGroup = p.Name()
		}
		out.Backups = append(out.Backups, row)
	}
	return out
}

// maxArchived is the number of backups that all groups share in a list. A busy group alone has 1,600.
const maxArchived = 20_000

// newestOfEach lists the backups of each group, up to its share of maxArchived or up to least.
func newestOfEach(ctx context.Context, c *layout.Cluster, least int) (all []layout.Ref, omitted int, _ error) {
	groups, err := c.RaftGroups(ctx)
	if err != nil {
		return nil, 0, err
	}
	for _, g := range groups {
		refs, err := c.Backups(ctx, g)
		if err != nil {
			return all, omitted, err
		}
		n := min(len(refs), max(least, maxArchived/len(groups)))
		all, omitted = append(all, refs[:n]...), omitted+len(refs)-n
	}
	return all, omitted, nil
}

// archivedTimeout bounds the time of a query of the object store.
const archivedTimeout = 20 * time.Second

// LastSuccess returns the Unix time of the last success of the object store, 0 if there was none.
func (b *Service) LastSuccess() int64 {
	if m := b.manager.Load(); m != nil {
		return m.Stats().LastSuccess
	}
	return 0
}

// WriteFailure returns an error if the node's last write to the object store has failed. It sends no request.
func (b *Service) WriteFailure() error {
	if m := b.manager.Load(); m != nil {
		return m.WriteFailure()
	}
	return nil
}
