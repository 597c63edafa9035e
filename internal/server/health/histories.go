package health

import (
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// histories returns the cluster's own history and the others, as the first node that knows of several reports them.
func (v *View) histories(answers []Answer) (own api.BackupHistory, others []api.BackupHistory) {
	v.eachStore(answers, func(_ int32, store *api.ObjectStore) {
		at := slices.IndexFunc(store.Histories, func(h api.BackupHistory) bool { return h.Own })
		if at >= 0 && others == nil {
			own, others = store.Histories[at], slices.Delete(slices.Clone(store.Histories), at, at+1)
		}
	})
	return own, others
}

// isPassedOver reports whether a restore of the cluster id takes another history than that of this cluster.
func (v *View) isPassedOver(answers []Answer) bool {
	own, _ := v.histories(answers)
	return own.Standing == api.HistoryCopy || own.Standing == api.HistoryUndone
}

// otherHistories reports copies of the cluster that use its object store, and histories that a snapshot has undone.
func (v *View) otherHistories(answers []Answer) (all []caused) {
	own, others := v.histories(answers)
	isChosen := own.Standing == api.HistoryChosen
	add := func(text, advice string) {
		all = append(all, caused{Problem: finding.BackupHistory.RaiseIf(!isChosen).Advise(advice).Text(text)})
	}
	with := func(standings ...string) string {
		var names []string
		for _, h := range others {
			if slices.Contains(standings, h.Standing) {
				names = append(names, h.Name)
			}
		}
		return strings.Join(names, ", ")
	}
	const forget = "'chronik backup forget --cluster NAME'"

	switch own.Standing {
	case api.HistoryCopy:
		add(fmt.Sprintf("this cluster is a copy, and its original uses the same object store: the "+
			"copy's backups go to %s, which a restore takes only by that name", own.Name),
			"stop it, and see docs/operate/copies.md#a-copy-has-started; if it replaces the original, "+
				"remove the other history with "+forget)
	case api.HistoryUndone:
		add(fmt.Sprintf("a copy of this cluster has started, and this one has not answered it yet: "+
			"a restore takes its backups only by the name %s", own.Name),
			"check that the leader of the metadata reaches the object store")
	case api.HistoryRival:
		add(fmt.Sprintf("two clusters with this id have used the object store, and it does not show "+
			"which is the copy: a restore needs the name %s for this one, or %s", own.Name, with(api.HistoryRival)),
			"stop the copy, and remove its history with "+forget)
	case api.HistoryChosen:
		if copies := with(api.HistoryCopy); copies != "" {
			add(fmt.Sprintf("a copy of this cluster has used its object store, and was kept apart in %s",
				copies), "stop the copy, and remove its history with "+forget)
		}
		if undone := with(api.HistoryUndone); undone != "" {
			add(fmt.Sprintf("this cluster lacks the later history in %s, as after a return to a snapshot "+
				"of its disks: its backups continue in %s, which a restore chooses", undone, own.Name),
				"--cluster NAME restores from the other history, and "+forget+" removes it; if this cluster is only a "+
					"copy, stop it and remove its own history")
		}
	}
	return all
}
