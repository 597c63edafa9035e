package link

import (
	"context"
	"sync"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

// Intervals of the manager's questions to the source.
const (
	TopicsEvery   = 30 * time.Second
	SettingsEvery = 5 * time.Minute
	LateEvery     = 10 * time.Second
)

// busyEvery is the time between two looks at the partitions while a topic cuts over or is reverted.
const busyEvery = 200 * time.Millisecond

// Manager is the base of the work that concerns the whole cluster, and runs while this node leads the metadata. Its
// commands name the state that they have seen, so a manager that has lost the leadership does no harm.
type Manager struct {
	Link *Link
	// Mu guards the observations of all parts that embed the Manager.
	Mu sync.Mutex
}

// Leads reports whether this node is the manager.
func (mg *Manager) Leads() bool { return mg.Link.Opt.LeadsMetadata() }

// Poll calls step while this node is the manager: often if step reports work, and after changes of the metadata.
func (mg *Manager) Poll(ctx context.Context, step func() (busy bool)) {
	for {
		changed := mg.Link.Opt.Metadata.Changed()
		pause := PassEvery
		if mg.Leads() && step() {
			pause = busyEvery
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		case <-changed:
			task.Sleep(ctx, busyEvery/4)
		}
	}
}

// Commit changes those of the named topics that still are as in img. The reports about the others are too old.
func (mg *Manager) Commit(
	ctx context.Context, img *metadata.Image, names []string,
	edit func(*metadata.Topic, *metadata.MirroringChange) bool,
) {
	l := mg.Link
	_, err := l.Opt.Change(ctx, l.Name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		old := img.Topic(t.Name)
		return old != nil && old.Revision() == t.Revision() && edit(t, c)
	})
	if err != nil && ctx.Err() == nil {
		l.Log.Warn("states of mirrored topics not committed yet", "err", err)
	}
}

// NoteFailures records the results of an attempt for some topics, and forgets those of all other topics.
func (mg *Manager) NoteFailures(failures *map[string]Failure, names []string, result func(name string) error) {
	mg.Mu.Lock()
	defer mg.Mu.Unlock()
	next := map[string]Failure{}
	for _, name := range names {
		f := (*failures)[name]
		f.Set(result(name))
		next[name] = f
	}
	*failures = next
}
