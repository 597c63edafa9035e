package clone

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/layout"
	"chronik/internal/security/acl"
)

// nameWriters applies rule P12 to a topic that gets its name back without its last records. The programs that wrote
// these keep their offsets in other topics.
func (p *plan) nameWriters(ctx context.Context, req api.CloneRequest) {
	since, lacks := p.at, !req.At.IsZero()
	for i, m := range p.backups {
		end := p.deletion.End(i)
		if !req.Last || (end != layout.UnknownEnd && end <= p.out.Partitions[i].NextOffset) {
			continue
		}
		lacks = true
		if m != nil && m.CreatedAt.Before(since) {
			since = m.CreatedAt
		}
	}
	if !lacks || p.out.Topic != p.topic.Name {
		return
	}
	groups, err := p.committedAfter(ctx, since)
	if err != nil {
		groups = []string{fmt.Sprintf("unknown (%v)", err)}
	}
	if len(groups) > 0 {
		p.out.Gaps = append(p.out.Gaps, fmt.Sprintf("%s is of %s, and these groups have advanced since then: %s; if "+
			"their applications write to it, their offsets are ahead of their output: 'chronik group "+
			"reset' sets them back", p.topic.Name, layout.RecoveryPointText(since), strings.Join(groups, ", ")))
	}
}

// writersTimeout limits the search for these groups. The restore does not depend on it.
const writersTimeout = 5 * time.Second

// committedAfter returns the groups of this cluster that have newer offsets, and that the client may see.
func (p *plan) committedAfter(ctx context.Context, since time.Time) (groups []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, writersTimeout)
	defer cancel()
	own, err := p.opt.folder(p.here.Folder())
	if err != nil {
		return nil, err
	}
	refs, err := p.opt.Upload(ctx, metadata.RaftGroupsOf(p.here.Coordinators))
	if err != nil {
		return nil, err
	}
	for _, shard := range p.here.Coordinators {
		commits, err := lastCommits(ctx, own, refs[shard.RaftGroup])
		if err != nil {
			return nil, err
		}
		for c, ms := range commits {
			if ms > since.UnixMilli() && p.opt.Rights.Sees(p.client, acl.Describe, acl.Group, c.Group) {
				groups = append(groups, c.Group)
			}
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}

func lastCommits(ctx context.Context, folder *layout.Cluster, ref layout.Ref) (map[group.Committer]int64, error) {
	m, err := folder.BackupOf(ctx, ref.RaftGroup, ref.Index)
	if err != nil {
		return nil, err
	}
	blob, err := folder.State(ctx, m)
	if err != nil {
		return nil, err
	}
	return group.ReadLastCommits(blob)
}
