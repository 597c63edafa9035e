package confirm

import (
	"errors"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
)

// WarnAfter is the time after which a closed Gate makes the cluster unhealthy. Before, a script that restores a
// cluster can wait for its health, and then confirm it.
const WarnAfter = 15 * time.Minute

// Watch describes a closed Gate in the log and in 'chronik health'.
type Watch struct {
	Gate *Gate
	Node ident.NodeID

	mu sync.Mutex
	// since is when Look first found the Gate closed, zero if it is open.
	since time.Time
}

// Look returns the problem of a closed Gate, unless it is only that of an ordinary start.
func (w *Watch) Look() []api.GroupProblem {
	err := w.Gate.Err()
	isUnchecked := errors.Is(err, ErrUnchecked)

	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil || (isUnchecked && !w.Gate.IsOverdue()) {
		w.since = time.Time{}
		return nil
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}

	p := finding.Unconfirmed.On(int32(w.Node)).RaiseIf(time.Since(w.since) >= WarnAfter).Text("")
	switch {
	case errors.Is(err, ErrUnconfirmed):
		p.Text = unconfirmedText + ": it has no retention and no backups, and its disks fill"
		p.Advise("if its disks were put back, run 'chronik cluster confirm restored'",
			"if it is a copy, stop it: see docs/operate/copies.md#a-copy-has-started")
	case isUnchecked:
		p.Text = "since the start of the cluster, the object store has not shown whether its disks were put back: " +
			"retention, compaction and writes to the sources of mirrors wait, and the disks fill"
		p.Advise("repair the object store; the nodes must be able to list its top folder",
			"if that takes too long, and no disk was put back or copied, run 'chronik cluster resume-retention'")
	default:
		p.Text = "retention, compaction and writes to the sources of mirrors wait: " + err.Error()
		p.Advice = "see docs/operate/copies.md#restore-snapshots-in-place"
	}
	return []api.GroupProblem{{Problem: p}}
}
