package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
)

// caused is a problem whose reason other problems may share. Its Text does not have the reason yet.
type caused struct {
	api.Problem
	reason string
	// effect follows the reason.
	effect string
}

// storeProblems reports the backup and the tiers. An object store that fails has many effects, and only the worst one
// names the reason.
func (v *View) storeProblems(answers []Answer) (all []api.Problem) {
	found := slices.Concat(v.wrongStores(answers), v.tierProblems(), v.differentStores(answers),
		v.unusedStores(answers), v.suspectBackups(answers), v.lateBackups(answers), v.backupNotes(answers),
		v.otherHistories(answers))
	if v.Cluster.Unconfirmed { // its own problem says that it writes nothing
		found = slices.DeleteFunc(found, func(c caused) bool {
			return slices.Contains([]string{ObjectStore, Backup, BackupHistory, Overdue, api.BackupUncleaned}, c.Kind)
		})
	}
	slices.SortStableFunc(found, func(a, b caused) int { return cmp.Compare(rank(a.Level), rank(b.Level)) })
	named := map[string]bool{"": true}
	for _, c := range found {
		switch {
		case !named[c.reason]:
			c.Text += ": " + c.reason
		case c.reason != "":
			c.Text += ", for the same reason"
		}
		if c.effect != "" {
			c.Text += "; " + c.effect
		}
		if c.Advice != "" && slices.ContainsFunc(all, func(p api.Problem) bool { return p.Advice == c.Advice }) {
			c.Advice = ""
		}
		named[c.reason], all = true, append(all, c.Problem)
	}
	return all
}

// eachStore calls use for each node that has answered, and has an object store.
func (v *View) eachStore(answers []Answer, use func(node int32, store *api.ObjectStore)) {
	for i, a := range answers {
		if a.State != nil && a.State.Replicas.ObjectStore != nil {
			use(v.Cluster.Nodes[i].ID, a.State.Replicas.ObjectStore)
		}
	}
}

// withoutStore returns the nodes that report no object store. The other nodes cannot tell that from the marks, because
// the mark of a node stays in the store when it loses its setting.
func (v *View) withoutStore(answers []Answer) (nodes []int32) {
	if ident.IsStaging(v.Cluster.ClusterID) { // a node reports its store only until it has read the metadata
		return nil
	}
	for i, a := range answers {
		if a.State != nil && a.State.Replicas.LacksObjectStore() {
			nodes = append(nodes, v.Cluster.Nodes[i].ID)
		}
	}
	return nodes
}

// unusedStores reports nodes that upload nothing to the cluster's object store.
func (v *View) unusedStores(answers []Answer) []caused {
	c := caused{Problem: api.Problem{Kind: ObjectStore, Level: api.LevelWarning}}
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		if store.Problem == "" {
			c.Nodes = slices.Concat(c.Nodes, store.Absent, v.withoutStore(answers))
			return
		}
		c.Nodes = append(c.Nodes, node)
		if c.reason == "" {
			c.reason, c.Advice = store.Problem, store.Advice
		}
	})
	if len(c.Nodes) == 0 {
		return nil
	}
	slices.Sort(c.Nodes)
	c.Nodes = slices.Compact(c.Nodes)
	c.Text = "the backup in the object store is not complete, because of " + nodesText(c.Nodes)
	if c.Advice != "" { // the store is to blame
		c.Text = fmt.Sprintf("the backup makes no progress on %s", nodesText(c.Nodes))
	}
	c.reason = cmp.Or(c.reason, "they do not use the object store of the others")
	c.Advice = cmp.Or(c.Advice, "set the same object_store.url on every node, and check that each reaches or mounts it")
	return []caused{c}
}

// storeUsers are nodes, and the URLs of their object stores.
type storeUsers struct {
	nodes []int32
	urls  []string
}

func (u *storeUsers) add(node int32, url string) {
	u.nodes = append(u.nodes, node)
	if !slices.Contains(u.urls, url) {
		u.urls = append(u.urls, url)
	}
}

func (u *storeUsers) String() string {
	return nodesText(u.nodes) + " to " + strings.Join(u.urls, " or ")
}

// differentStores reports nodes that write to a store and to its copy (rule H5 of package scheduler). URLs prove
// nothing: one store may have several, and one path may name a different directory on each machine.
func (v *View) differentStores(answers []Answer) (found []caused) {
	v.eachStore(answers, func(writer int32, store *api.ObjectStore) {
		if store.Backup == nil || found != nil {
			return
		}
		same, other := v.readersOfMark(answers, writer, store.Backup.OwnMark)
		if len(other.nodes) == 0 || len(same.nodes) == 0 { // the nodes agree, even if they all see an older mark
			return
		}
		found = []caused{{Problem: api.Problem{
			Kind: ObjectStore, Level: api.LevelWarning,
			Nodes: slices.Sorted(slices.Values(slices.Concat(same.nodes, other.nodes))),
			Text: fmt.Sprintf("the nodes write to different object stores, so none has the whole backup: %s, and %s",
				&same, &other),
			Advice: "let object_store.url name the same object store on every node; then copy the objects that it " +
				"lacks from the other one, with a command that neither replaces nor deletes",
		}}}
	})
	return found
}

// readersOfMark returns the nodes that see this date of a writer's mark, and those that see an older one.
func (v *View) readersOfMark(answers []Answer, writer int32, date time.Time) (same, other storeUsers) {
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		if store.Backup == nil {
			return
		}
		switch seen, ok := store.Backup.Marks[writer]; {
		case !ok:
		case date.Sub(seen) > time.Second: // a gateway may round the dates
			other.add(node, store.URL)
		default:
			same.add(node, store.URL)
		}
	})
	return same, other
}

// BackupDrill is the kind of the note about a failed drill after which the leaders have checked the backup.
const BackupDrill = "backup_drill"

// suspectBackups reports the backups that wait for a repair after a failed drill or check.
func (v *View) suspectBackups(answers []Answer) []caused {
	c := caused{Problem: api.Problem{Kind: Backup, Level: api.LevelWarning}}
	var drills api.Drills
	v.eachStore(answers, func(_ int32, store *api.ObjectStore) {
		drills.Merge(store.Drills)
		if b := store.Backup; b != nil && len(b.Suspect) > 0 {
			c.RaftGroups = append(c.RaftGroups, b.Suspect...)
			c.reason, c.Advice = b.Problem, b.Advice
		}
	})
	switch {
	case len(c.RaftGroups) > 0:
		slices.Sort(c.RaftGroups)
		c.RaftGroups = slices.Compact(c.RaftGroups)
		c.Text = fmt.Sprintf("the backup of %s may be corrupt", partitionNames(c.RaftGroups))
		if strings.HasPrefix(c.reason, api.FailedDrill) { // it may have read nothing
			c.Text = fmt.Sprintf("the backup of %s is in doubt", partitionNames(c.RaftGroups))
		}
		if c.reason == api.FailedDrill+drills.Problem { // the nodes know no fault themselves
			c.effect = "the cause may be on the machine of the drill, or the backup may be missing or corrupt"
		}
		return []caused{c}
	case drills.LastFailed.After(drills.LastGood):
		return []caused{{reason: drills.Problem, Problem: api.Problem{
			Kind: BackupDrill, Level: api.LevelNote, Text: "the last drill has failed",
			Advice: "no repair of the backup is left to do; run 'chronik backup drill' again",
		}}}
	}
	return nil
}

// lateBackups reports nodes that use the store, and whose backup is at risk nevertheless.
func (v *View) lateBackups(answers []Answer) []caused {
	c := caused{Problem: api.Problem{Kind: Backup, Level: api.LevelWarning}}
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		b := store.Backup
		if b == nil || b.Problem == "" || store.Problem != "" {
			return
		}
		if len(b.Suspect) > 0 && len(b.Late) == 0 {
			return // suspectBackups has its problem
		}
		c.Nodes, c.RaftGroups = append(c.Nodes, node), append(c.RaftGroups, b.Late...)
		if c.reason == "" {
			c.reason, c.Advice = b.Problem, b.Advice
		}
	})
	if len(c.Nodes) == 0 {
		return nil
	}
	slices.Sort(c.RaftGroups)
	c.RaftGroups = slices.Compact(c.RaftGroups)
	c.Text = fmt.Sprintf("the backup of %s is not up to date", partitionNames(c.RaftGroups))
	if len(c.RaftGroups) == 0 {
		c.Text = fmt.Sprintf("%s cannot write or read the backup", nodesText(c.Nodes))
	} else {
		c.effect = "meanwhile no new recovery point is complete, so a restore of the cluster takes old offsets and " +
			"transactions for all topics"
	}
	return []caused{c}
}

// backupNotes reports faults of the store that leave the newest backup whole.
func (v *View) backupNotes(answers []Answer) (all []caused) {
	var loss, cleaning string
	v.eachStore(answers, func(_ int32, store *api.ObjectStore) {
		if b := store.Backup; b != nil {
			loss, cleaning = cmp.Or(loss, b.Loss), cmp.Or(cleaning, b.Cleaning)
		}
	})
	if loss != "" {
		all = append(all, caused{reason: loss, Problem: api.Problem{
			Kind: BackupRepaired, Level: api.LevelNote,
			Text: "parts of the backup had to be uploaded again within the last day, and earlier recovery " +
				"points may lack them",
			Advice: "no lifecycle rule of the bucket may archive or expire objects; 'chronik backup verify --all' " +
				"checks the earlier recovery points",
		}})
	}
	if cleaning != "" {
		all = append(all, caused{reason: cleaning, Problem: api.Problem{
			Kind: api.BackupUncleaned, Level: api.LevelNote, Text: "old backups are not removed from the object store",
			Advice: "the nodes need the permission DeleteObject; their logs have the whole response " +
				"of the object store",
		}})
	}
	return all
}

// backup sums up the backup. It is complete only if the leaders of all partitions report that.
func (v *View) backup(answers []Answer, problems []api.Problem) (out api.BackupState) {
	reports := map[int32]*api.BackupProgress{}
	pending := false
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		b := store.Backup
		reports[node] = b
		if b == nil {
			return
		}
		pending = pending || b.Pending > 0
		if !b.CompleteUpTo.IsZero() && (out.CompleteUpTo.IsZero() || b.CompleteUpTo.Before(out.CompleteUpTo)) {
			out.CompleteUpTo = b.CompleteUpTo
		}
	})
	unknown := slices.ContainsFunc(v.groups, func(p *api.Partition) bool {
		return reports[v.led[p.RaftGroup].node] == nil
	})
	has := func(kinds ...string) bool {
		return slices.ContainsFunc(problems, func(p api.Problem) bool { return slices.Contains(kinds, p.Kind) })
	}
	if unknown || pending || has(RemoteLost) || v.differentStores(answers) != nil {
		out = api.BackupState{}
	}
	v.eachStore(answers, func(_ int32, store *api.ObjectStore) { out.Drills.Merge(store.Drills) })
	switch {
	case len(reports) == 0 && len(v.Missing) < len(answers):
		out.State = api.BackupNone
	case has(ObjectStore, Backup, RemoteLost) || v.isPassedOver(answers) || v.Cluster.Unconfirmed:
		out.State = api.BackupAtRisk
	case out.CompleteUpTo.IsZero() && has(Corrupt, CorruptRecords, CorruptMajority): // the uploads may never come
		out.State = api.BackupAtRisk
	case unknown || len(reports) == 0:
		out.State = api.BackupUnknown
	case out.CompleteUpTo.IsZero():
		out.State = api.BackupPending
	default:
		out.State = api.BackupComplete
	}
	return out
}
