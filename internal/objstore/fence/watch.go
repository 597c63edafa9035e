package fence

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/confirm"
	"chronik/internal/objstore/layout"
)

const (
	// surveyEvery is the interval at which a node looks for other histories. An older survey allows no deletion.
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

	var retry time.Duration
	for pause := time.Duration(0); task.Sleep(ctx, pause); {
		if !isShared() {
			pause = firstRetry
			continue
		}

		limited, cancel := context.WithTimeout(ctx, attemptLimit)
		err := f.tend(limited)
		s := f.read()
		if err == nil && s.folder != "" {
			err = f.awaitSurvey(limited, s.folder)
		}
		cancel()

		// The node holds its folder, and no other history calls it a copy.
		if err == nil && s.folder != "" {
			f.self.Gate.Pass()
		}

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

// isCleared reports whether a fresh survey has shown that the history in a folder is no copy.
func (f *Fence) isCleared(own string) bool {
	s := f.read()
	return s.surveyed == own && !s.cleared.IsZero() && time.Since(s.cleared) < surveyEvery
}

// awaitSurvey returns nil if a fresh survey shows that the history in a folder is no copy.
func (f *Fence) awaitSurvey(ctx context.Context, own string) error {
	switch {
	case f.isUnconfirmed():
		return confirm.ErrUnconfirmed
	case f.isCleared(own):
		return nil
	}

	began := time.Now()
	standings, err := f.survey(ctx, own)
	if err != nil {
		return fmt.Errorf("the other histories of the cluster are not known: %w", err)
	}
	if standings[own] != api.HistoryCopy {
		f.change(func(s *state) { s.surveyed, s.standings, s.cleared = own, standings, began })
		return nil
	}

	f.change(func(s *state) { s.surveyed, s.standings, s.cleared = own, standings, time.Time{} })
	img := f.self.Metadata.Image()
	if img.Folder() != own {
		return errMoved
	}
	return cmp.Or(f.suspend(ctx, img.Fence, "the original of this cluster has kept running"), confirm.ErrUnconfirmed)
}

// survey returns the standings of the cluster's folders. It returns none if own is the only one.
func (f *Fence) survey(ctx context.Context, own string) (map[string]string, error) {
	folders, err := f.store.FoldersOf(ctx, layout.ClusterOf(own))
	if err != nil || !slices.ContainsFunc(folders, func(folder string) bool { return folder != own }) {
		return nil, err
	}
	all, err := f.store.Histories(ctx, folders)
	return all.Standings(), err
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

// Refusal returns ErrOtherHistory if the cluster has gone back, and its version cannot store that.
func (f *Fence) Refusal() error {
	s := f.read()
	if (s.contradicted || s.refusal != nil) && f.isOff() {
		return ErrOtherHistory
	}
	return nil
}

// Report sends no request.
func (f *Fence) Report() Report {
	s, img := f.read(), f.self.Metadata.Image()
	own := img.Folder()
	holds := s.folder == own && !img.Fence.IsUnconfirmed()
	r := Report{Known: holds && (img.Fence.Branch == nil || s.surveyed == own), Refusal: f.Refusal()}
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
