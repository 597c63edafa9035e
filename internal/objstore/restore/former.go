package restore

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/raft/raftlog"
)

// formerLogNames returns the raftlogs of the earlier identities of the data directory, and whose they should be.
func (r *recoverer) formerLogNames() (map[string]ident.DirectoryID, error) {
	names, err := identity.LostLogs(r.o.FS, r.o.Dir)
	for id, name := range r.outside {
		if id != r.id.DirectoryID {
			names[name] = id
		}
	}
	return names, err
}

// formerRemains returns the replicas of the node's earlier identities, if it has joined its cluster again and
// their successors have received nothing. own are the replicas of its present identity.
func (r *recoverer) formerRemains(own []*salvage.Remains) (former []*salvage.Remains, _ error) {
	names, err := r.formerLogNames()
	if err != nil || len(names) == 0 {
		return nil, err
	}
	files, err := salvage.SurveyFiles(r.o.FS, r.d.join("replicas"))
	if err != nil {
		return nil, err
	}

	// A log stays for ever, but the directory of a replica only until it is replaced.
	hasDir, hasState := map[ident.ReplicaID]bool{}, map[ident.RaftGroupID]bool{}
	for _, m := range files {
		hasDir[m.Spec.Replica] = true
	}
	for _, m := range own {
		delete(hasDir, m.Spec.Replica)
		hasState[m.Spec.Group] = hasState[m.Spec.Group] || !m.Empty()
	}
	if len(hasDir) == 0 {
		return nil, nil
	}

	var unreadable error
	for _, name := range slices.Sorted(maps.Keys(names)) {
		log, err := raftlog.OpenReadOnly(raftlog.Options{FS: r.o.FS, Dir: name, Root: r.o.Dir, DirectoryID: names[name]})
		if err != nil {
			r.rep.note("the former raftlog %s is not used: %v", name, err)
			unreadable = errors.New("it cannot be read, and what came after the checkpoint is lost")
			continue
		}
		r.formerLogs = append(r.formerLogs, log)

		for _, m := range salvage.Survey(r.o.FS, r.d.join("replicas"), log) {
			if m.Spec.Kind == ident.KindPartition && hasDir[m.Spec.Replica] && !hasState[m.Spec.Group] {
				former = append(former, m)
			}
			delete(hasDir, m.Spec.Replica)
		}
	}

	for _, m := range files {
		if unreadable != nil && hasTopicID(m.Spec.Key) && hasDir[m.Spec.Replica] && !hasState[m.Spec.Group] {
			m.Corruption = unreadable
			former = append(former, m)
		}
	}
	return former, nil
}

// hasTopicID reports whether a result of metadata.Partition.Key belongs to a topic. Without a log, no kind is known.
func hasTopicID(key string) bool {
	return strings.IndexByte(key, '-') == 2*len(metadata.Partition{}.TopicID)
}
