package link

import (
	"context"
	"time"

	"chronik/internal/base/jobs"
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

// Manager runs the work of a mirror that concerns the whole cluster, while this node leads the metadata. Its commands
// name the state that they have seen, so a manager that has lost the leadership does no harm. It has no state of its
// own: each part guards its observations itself.
type Manager struct{ link *Link }

// NewManager returns the Manager of a link.
func NewManager(l *Link) *Manager { return &Manager{link: l} }

// Leads reports whether this node is the manager.
func (mg *Manager) Leads() bool { return mg.link.Opt.LeadsMetadata() }

// Job returns a background job of this mirror that runs while this node is the manager.
func (mg *Manager) Job(name string, do func(context.Context) error) jobs.Job {
	return jobs.Job{
		Name: name + "/" + mg.link.Name, Do: do, While: mg.Leads, Every: PassEvery,
		Failure: "states of mirrored topics not committed yet", Needs: jobs.Majority,
	}
}

// Poll runs step as a Job: often if step reports work, and after changes of the metadata. A step that is not due
// returns its last error, because nil would end the report of a failure.
func (mg *Manager) Poll(ctx context.Context, name string, step func() (busy bool, err error)) {
	busy := false
	job := mg.Job(name, func(context.Context) (err error) {
		busy, err = step()
		return err
	})
	job.Pause = func() time.Duration {
		if busy && mg.Leads() {
			return busyEvery
		}
		return PassEvery
	}
	job.Wake = []jobs.Event{mg.link.Opt.Metadata.Changed}
	job.Settle = func(ctx context.Context) { task.Sleep(ctx, busyEvery/4) }
	mg.link.Opt.Jobs.Run(ctx, job)
}

// Commit changes those of the named topics that still are as in img. The reports about the others are too old.
func (mg *Manager) Commit(
	ctx context.Context, img *metadata.Image, names []string,
	edit func(*metadata.Topic, *metadata.MirroringChange) bool,
) error {
	l := mg.link
	_, err := l.Opt.Change(ctx, l.Name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		old := img.Topic(t.Name)
		return old != nil && old.Revision() == t.Revision() && edit(t, c)
	})
	return err
}
