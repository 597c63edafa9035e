package erasure

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
)

const (
	// purgesWithin is the number of purges in node.erase_within. A record below the log start needs two of them: one of
	// its leader, and then one of each node.
	purgesWithin = 3
	// longestGrace is the most time that a purge leaves to followers, snapshots and backups. It outlasts a restart.
	longestGrace = 5 * time.Minute
	// The first purge follows a start after this part of node.erase_within, 5 minutes by default.
	firstPurgeAfter = 288
	// A node whose runs have all ended without a purge for this part of node.erase_within, 2 hours by default, purges
	// right after its start, with this part of the usual grace.
	hurryAfter, hurryBy = 12, 60
)

// purgeRegularly purges until ctx ends. A failure counts only when the bound is missed.
func (s *Service) purgeRegularly(ctx context.Context) {
	every, usualGrace := s.opt.Within/purgesWithin, min(s.opt.Within/20, longestGrace)
	grace, delay := usualGrace, max(usualGrace, s.opt.Within/firstPurgeAfter)
	unpurged := s.unpurgedFor()
	if unpurged >= s.opt.Within/hurryAfter {
		grace, delay = grace/hurryBy, grace/hurryBy
	}

	clean := time.Now().Add(-unpurged) // what was removed before clean is gone
	var pause, backoff time.Duration
	var purgedAt uint64
	s.opt.Jobs.Run(ctx, jobs.Job{
		Name: "purge", Delay: delay, MaxRetry: every / 4, Pause: func() time.Duration { return pause },
		Failure: "removed records may have stayed on the disk for longer than node.erase_within", Kind: api.EraseOverdue,
		Advice: finding.EraseOverdue.Advice[0],
		Do: func(ctx context.Context) error {
			began := time.Now()
			err := s.purgeAll(ctx, grace, &purgedAt)
			if err == nil {
				clean, grace, backoff, pause = began, usualGrace, 0, max(every-time.Since(began), usualGrace)
				_ = vfs.RemoveIfExists(s.opt.FS, s.opt.UnpurgedFile) // otherwise the next start hurries
				return nil
			}
			backoff = task.NextBackoff(backoff, grace, every/4)
			pause = backoff
			if time.Since(clean) > s.opt.Within {
				return err
			}
			if ctx.Err() == nil {
				s.opt.Log.Info("the purge of removed records is incomplete, and will be repeated", "err", err)
			}
			return nil
		},
	})
}

// unpurgedFor returns the time since the first start that no complete purge has followed. If that is this start, it
// creates the file. If it cannot tell, it returns a time that makes the node hurry.
func (s *Service) unpurgedFor() time.Duration {
	st, err := s.opt.FS.Stat(s.opt.UnpurgedFile)
	switch {
	case err == nil && time.Since(st.ModTime()) >= 0:
		return time.Since(st.ModTime())
	case errors.Is(err, fs.ErrNotExist) && vfs.WriteFileSync(s.opt.FS, s.opt.UnpurgedFile, nil) == nil:
		return 0
	}
	return s.opt.Within / hurryAfter
}
