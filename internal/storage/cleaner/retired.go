package cleaner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
)

// RemoveRetired removes directories of replicas that were here under an earlier directory id. They served as sources of
// bytes until the metadata retired them. Directories that this Image has not retired stay, and so do unknown ones,
// and those that a noted loss concerns.
// The Image must have caught up with the cluster once since the start.
func (u *Upkeep) RemoveRetired(ctx context.Context, img *metadata.Image) error {
	names, err := vfs.List(u.opt.FS, u.opt.ReplicasDir)
	if err != nil {
		return err
	}
	live := map[ident.ReplicaID]bool{}
	for _, c := range u.opt.Raftlog.Creations() {
		live[c.Replica] = true
	}
	var groups map[string]ident.RaftGroupID // by key; made when first needed
	survey := sync.OnceValues(func() (losses.Noted, error) { return u.opt.SurveyLosses(ctx) })
	var errs []error
	for _, name := range names {
		key, id, ok := splitReplicaDir(name)
		if !ok || live[id] {
			continue
		}
		if groups == nil {
			groups = map[string]ident.RaftGroupID{"meta": ident.MetaRaftGroup}
			for p := range img.RaftGroups() {
				groups[p.Key()] = p.RaftGroup
			}
		}
		group, known := groups[key]
		if (known && !img.Retired(group, id)) || (!known && id >= img.NextReplica) {
			continue
		}
		if known && u.awaitsRecords(img.Partition(group)) {
			continue
		}

		noted, err := survey()
		if err != nil {
			return err
		}
		// The directory of a deleted topic does not show its name, so any note may concern it.
		if (known && noted.Concerns(img.Partition(group).Name())) || (!known && len(noted) > 0) {
			continue
		}

		if err := vfs.RemoveLargeDir(u.opt.FS, path.Join(u.opt.ReplicasDir, name)); err != nil {
			errs = append(errs, fmt.Errorf("remove %s: %w", name, err))
			continue
		}
		u.opt.Log.Info("removed the directory of a retired replica", "replica", uint64(id), "dir", name)
	}
	return errors.Join(errs...)
}

// RemoveFormerLogs removes the raftlogs of earlier directory ids, unless a repair or a recovery may need them.
func (u *Upkeep) RemoveFormerLogs(ctx context.Context, dirs []string) error {
	if err := cmp.Or(u.opt.ReadMetadata(ctx), u.opt.Gate.Err()); err != nil {
		return err
	}
	img := u.opt.Metadata.Image()
	for p := range img.RaftGroups() {
		if slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return r.Joining || r.Incomplete || r.Lost }) {
			return fmt.Errorf("%s is not rebuilt yet", p.Name())
		}
		if t := img.TopicByID(p.TopicID); t != nil && t.Hold != nil {
			return fmt.Errorf("the retention of %s is paused", t.Name)
		}
	}
	noted, err := u.opt.SurveyLosses(ctx)
	if len(noted) > 0 {
		return errors.New("writes may be lost")
	}

	for _, dir := range dirs {
		if err == nil {
			err = identity.RemoveLog(u.opt.FS, dir)
		}
	}
	if err == nil {
		u.opt.Log.Info("removed the former raftlogs", "dirs", dirs)
	}
	return err
}

// awaitsRecords reports whether this node's replica of a group does not have all records yet. A restored disk may then
// have their last copy, in the directory of a replica that was retired while the disk was away. If the node has no
// replica any more, or only the witness, the others count.
func (u *Upkeep) awaitsRecords(p *metadata.Partition) bool {
	own := p.OnNode(u.opt.Node)
	if own == nil {
		return len(p.Incomplete()) > 0
	}
	return own.Joining || own.Incomplete || (own.Witness && len(p.Incomplete()) > 0)
}

// splitReplicaDir splits a directory's name: "<group key>.<replica id>".
func splitReplicaDir(name string) (key string, id ident.ReplicaID, ok bool) {
	i := strings.LastIndexByte(name, '.')
	if i < 0 {
		return "", 0, false
	}
	n, err := strconv.ParseUint(name[i+1:], 10, 64)
	return name[:i], ident.ReplicaID(n), err == nil && n > 0
}
