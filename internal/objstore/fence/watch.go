package fence

import (
	"context"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
)

const (
	// surveyEvery is the interval at which a node looks for other histories.
	surveyEvery = 30 * time.Second
	// A node that does not hold its folder tries again after firstRetry, and then ever less often.
	firstRetry   = lease / 10
	longestRetry = 5 * lease
	// attemptLimit ends an attempt on a store that hangs.
	attemptLimit = time.Minute
)

// Run takes the folder, answers knocks and follows the other histories until ctx ends. isShared reports whether the
// node has the same store as the others. Run logs no failure: the uploads report a store that fails.
func (f *Fence) Run(ctx context.Context, isShared func() bool) {
	_ = f.inTurn(ctx, func() error { return f.noteStart(ctx) }) // at once, so that the first token of any node counts

	var surveyed time.Time
	var retry time.Duration
	for pause := time.Duration(0); task.Sleep(ctx, pause); {
		if !isShared() {
			pause = firstRetry
			continue
		}

		limited, cancel := context.WithTimeout(ctx, attemptLimit)
		err := f.tend(limited)
		s := f.read()
		if err == nil && (!f.Report().Known || time.Since(surveyed) >= surveyEvery) {
			surveyed, err = time.Now(), f.survey(limited, s.folder)
		}
		cancel()

		pause = lease
		if err != nil && s.warm.Index == 0 {
			retry = task.NextBackoff(retry, firstRetry, longestRetry)
			pause = retry
		}
	}
}

// tend takes the folder. After that, only the leader of the metadata keeps looking for knocks.
func (f *Fence) tend(ctx context.Context) error {
	switch s := f.read(); {
	case s.folder != f.self.Metadata.Image().Folder():
		return f.Hold(ctx)
	case f.self.LeadsMetadata() && (s.warm.Index > 0 || !f.isOff()):
		return f.inTurn(ctx, func() error { return f.renew(ctx) })
	}
	return nil
}

func (f *Fence) survey(ctx context.Context, own string) error {
	folders, err := f.store.FoldersOf(ctx, layout.ClusterOf(own))
	if err != nil {
		return err
	}

	var all layout.Histories
	if slices.ContainsFunc(folders, func(folder string) bool { return folder != own }) {
		all, err = f.store.Histories(ctx, folders)
		if err != nil {
			return err
		}
	}
	usurped := slices.ContainsFunc(all, func(h layout.History) bool { return h.WasOustedFrom(own) })
	f.change(func(s *state) { s.surveyed, s.standings, s.usurped = own, all.Standings(), usurped })
	return nil
}

// Report is the knowledge of a node about the histories of its cluster.
type Report struct {
	// Known is set once the node has found that a restore of its folder gets its history.
	Known bool
	// Refusal is ErrOtherHistory or nil.
	Refusal error
	// Histories is empty unless the store has several.
	Histories []api.BackupHistory
}

// Report sends no request.
func (f *Fence) Report() Report {
	s, img := f.read(), f.self.Metadata.Image()
	own := img.Folder()
	r := Report{Known: s.folder == own && (img.Fence.Branch == nil || s.surveyed == own), Refusal: s.refusal}
	if s.contradicted && f.isOff() {
		r.Refusal = ErrOtherHistory
	}
	if s.surveyed != own {
		return r
	}

	for _, folder := range slices.Sorted(maps.Keys(s.standings)) {
		r.Histories = append(r.Histories, api.BackupHistory{
			Name: layout.ExactName(folder), Standing: s.standings[folder], Own: folder == own,
		})
	}
	return r
}
