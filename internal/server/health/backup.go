package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
)

// caused is a problem whose reason other problems may share. Its Text does not have the reason yet.
type caused struct {
	api.Problem
	reason string
	// effect follows the reason.
	effect string
}

// because gives the problems a reason.
func because(reason string, problems ...api.Problem) (all []caused) {
	for _, p := range problems {
		all = append(all, caused{Problem: p, reason: reason})
	}
	return all
}

// storeProblems reports the backup and the tiers. An object store that fails has many effects, and only the worst one
// names the reason.
func (v *View) storeProblems(answers []Answer) (all []api.Problem) {
	found := slices.Concat(v.wrongStores(answers), v.tierProblems(), v.differentStores(answers),
		v.unusedStores(answers), v.suspectBackups(answers), v.lateBackups(answers), v.backupNotes(answers),
		v.otherHistories(answers))
	if v.Cluster.Unconfirmed { // its own problem says that it writes nothing
		follows := finding.Any(finding.ObjectStore, finding.Backup, finding.BackupHistory, finding.Overdue,
			finding.BackupUncleaned)
		found = slices.DeleteFunc(found, func(c caused) bool { return follows(c.Problem) })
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
	for i, r := range reports(answers) {
		if r.ObjectStore != nil {
			use(v.Cluster.Nodes[i].ID, r.ObjectStore)
		}
	}
}

// withoutStore returns the nodes that report no object store. The other nodes cannot tell that from the marks, because
// the mark of a node stays in the store when it loses its setting.
func (v *View) withoutStore(answers []Answer) (nodes []int32) {
	if ident.IsStaging(v.Cluster.ClusterID) { // a node reports its store only until it has read the metadata
		return nil
	}
	for i, r := range reports(answers) {
		if r.LacksObjectStore() {
			nodes = append(nodes, v.Cluster.Nodes[i].ID)
		}
	}
	return nodes
}

// unusedStores reports nodes that upload nothing to the cluster's object store.
func (v *View) unusedStores(answers []Answer) []caused {
	var nodes []int32
	var reason, advice string
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		if store.Problem == "" {
			nodes = slices.Concat(nodes, store.Absent, v.withoutStore(answers))
			return
		}
		nodes = append(nodes, node)
		if reason == "" {
			reason, advice = store.Problem, store.Advice
		}
	})
	nodes = distinct(nodes)
	found := finding.ObjectStore.On(nodes...)
	p := found.Text("the backup in the object store is not complete, because of " + nodesText(nodes))
	if advice != "" { // the store is to blame
		p = found.Advise(advice).Text("the backup makes no progress on " + nodesText(nodes))
	}
	return because(cmp.Or(reason, "they do not use the object store of the others"), ifAny(p)...)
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
		found = because("", finding.ObjectStore.On(distinct(slices.Concat(same.nodes, other.nodes))...).
			Advise("let object_store.url name the same object store on every node; then copy the objects that it "+
				"lacks from the other one, with a command that neither replaces nor deletes").
			Textf("the nodes write to different object stores, so none has the whole backup: %s, and %s", &same, &other))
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

// suspectBackups reports the backups that wait for a repair after a failed drill or check.
func (v *View) suspectBackups(answers []Answer) []caused {
	c := caused{Problem: finding.Backup.Text("")}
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
		c.RaftGroups = distinct(c.RaftGroups)
		c.Text = fmt.Sprintf("the backup of %s may be corrupt", partitionNames(c.RaftGroups))
		if strings.HasPrefix(c.reason, api.FailedDrill) { // it may have read nothing
			c.Text = fmt.Sprintf("the backup of %s is in doubt", partitionNames(c.RaftGroups))
		}
		if c.reason == api.FailedDrill+drills.Problem { // the nodes know no fault themselves
			c.effect = "the cause may be on the machine of the drill, or the backup may be missing or corrupt"
		}
		return []caused{c}
	case drills.LastFailed.After(drills.LastGood):
		return because(drills.Problem, finding.BackupDrill.Text("the last drill has failed"))
	}
	return nil
}

// lateBackups reports nodes that use the store, and whose backup is at risk nevertheless.
func (v *View) lateBackups(answers []Answer) []caused {
	c := caused{Problem: finding.Backup.Text("")}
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
	c.RaftGroups = distinct(c.RaftGroups)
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
		all = because(loss, finding.BackupRepaired.Text("parts of the backup had to be uploaded again within the "+
			"last day, and earlier recovery points may lack them"))
	}
	if cleaning != "" {
		p := finding.BackupUncleaned.Text("old backups are not removed from the object store")
		all = append(all, because(cleaning, p)...)
	}
	return all
}

// backup sums up the backup. It is complete only if the leaders of all partitions report that.
func (v *View) backup(answers []Answer, problems []api.Problem) (out api.BackupState) {
	progress := map[int32]*api.BackupProgress{}
	pending := false
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		b := store.Backup
		progress[node] = b
		if b == nil {
			return
		}
		pending = pending || b.Pending > 0
		if !b.CompleteUpTo.IsZero() && (out.CompleteUpTo.IsZero() || b.CompleteUpTo.Before(out.CompleteUpTo)) {
			out.CompleteUpTo = b.CompleteUpTo
		}
	})
	unknown := slices.ContainsFunc(v.groups, func(p *api.Partition) bool {
		return progress[v.led[p.RaftGroup].node] == nil
	})
	has := func(kinds ...finding.Kind) bool { return slices.ContainsFunc(problems, finding.Any(kinds...)) }
	if unknown || pending || has(finding.RemoteLost) || v.differentStores(answers) != nil {
		out = api.BackupState{}
	}
	v.eachStore(answers, func(_ int32, store *api.ObjectStore) { out.Drills.Merge(store.Drills) })
	switch {
	case len(progress) == 0 && len(v.Missing) < len(answers):
		out.State = api.BackupNone
	case has(finding.ObjectStore, finding.Backup, finding.RemoteLost) || v.isPassedOver(answers) || v.Cluster.Unconfirmed:
		out.State = api.BackupAtRisk
	case out.CompleteUpTo.IsZero() && has(finding.Corrupt, finding.CorruptRecords, finding.CorruptMajority):
		out.State = api.BackupAtRisk // the uploads may never come
	case unknown || len(progress) == 0:
		out.State = api.BackupUnknown
	case out.CompleteUpTo.IsZero():
		out.State = api.BackupPending
	default:
		out.State = api.BackupComplete
	}
	return out
}
