package backup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// drillsFile is in the data directory (docs/internals/formats/objstore.md).
const drillsFile = "drills.json"

// maxDrillsBytes is enough for a report about a million groups.
const maxDrillsBytes = 32 << 20

// results is the content of drillsFile. A change makes a new one.
type results struct {
	Cluster string `json:"cluster"`
	api.Drills
	// Reports has the open reports (reports.go), and Cause is the text of the newest one.
	Reports map[ident.RaftGroupID]report `json:"reports,omitempty"`
	Cause   string                       `json:"cause,omitempty"`
}

// loadResults reads drillsFile. A file of another cluster counts as none.
func (b *Service) loadResults() {
	var kept results
	data, err := vfs.ReadFile(b.opt.FS, path.Join(b.opt.Config.Node.DataDir, drillsFile), maxDrillsBytes)
	if err == nil {
		err = json.Unmarshal(data, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.opt.Log.Warn("the results of earlier drills cannot be read", "file", drillsFile, "err", err)
	}
	if err != nil || kept.Cluster != b.opt.DataDir.ClusterID() {
		kept = results{}
	}
	for g, r := range kept.Reports {
		kept.Reports[g] = report{Drill: r.Drill, at: time.Now()}
	}
	b.results.Store(&kept)
}

// NoteDrill implements admin.Backups. A failed drill is a report about all groups, because it may have ended early.
// That includes one that has found no backup: only the leaders can tell whether the backups are gone.
func (b *Service) NoteDrill(restore time.Duration, problem string) (api.Drills, error) {
	kept, err := b.changeResults(func(r *results) {
		now := b.opt.Wall().UTC()
		if problem == "" {
			r.LastGood, r.RestoreSeconds = now, restore.Seconds()
			maps.DeleteFunc(r.Reports, func(_ ident.RaftGroupID, open report) bool { return open.Drill })
			return
		}
		r.LastFailed, r.Problem = now, fmt.Sprintf("%.500s", problem)
		r.Cause = api.FailedDrill + r.Problem
		b.addReports(r, nil, true)
	})
	return kept.Drills, err
}

// changeResults stores a change. It is durable before it is shown.
func (b *Service) changeResults(change func(*results)) (results, error) {
	switch {
	case !b.hasBackups():
		return results{}, b.noBackups()
	case b.results.Load() == nil:
		return results{}, fmt.Errorf("the node is starting: %w", api.ErrUnavailable)
	}
	b.noting.Lock()
	defer b.noting.Unlock()
	old := b.results.Load()
	next := results{b.opt.DataDir.ClusterID(), old.Drills, map[ident.RaftGroupID]report{}, old.Cause}
	maps.Copy(next.Reports, old.Reports)
	change(&next)
	data, err := json.Marshal(next)
	if err == nil {
		err = vfs.WriteFileSync(b.opt.FS, path.Join(b.opt.Config.Node.DataDir, drillsFile), append(data, '\n'))
	}
	if err == nil {
		b.results.Store(&next)
		b.noted.Notify()
	}
	return next, err
}
