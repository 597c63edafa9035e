package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"chronik/internal/base/jobs"
	"chronik/internal/cluster/metadata"
)

// PublishListeners puts the addresses of this node's further listeners, in order of their names, into the metadata.
// If the first attempt fails, it returns, and a job goes on.
func (m *Member) PublishListeners(ctx context.Context, listeners []metadata.Listener) {
	if errors.Is(m.tryListeners(ctx, listeners), jobs.ErrDone) {
		return
	}
	m.opt.Log.Info("the addresses of further listeners are published later")
	m.tasks.Go(func() {
		m.opt.Jobs.Run(ctx, jobs.Job{
			Name: "publish-listeners", Delay: time.Second, Every: time.Second, Needs: jobs.Majority,
			Failure: "the addresses of further listeners are not published yet",
			Do:      func(ctx context.Context) error { return m.tryListeners(ctx, listeners) },
		})
	})
}

// tryListeners returns jobs.ErrDone if the metadata has the addresses now.
func (m *Member) tryListeners(ctx context.Context, listeners []metadata.Listener) error {
	if b := m.opt.Metadata.Image().Broker(m.opt.Node); b != nil && slices.Equal(b.Listeners, listeners) {
		return jobs.ErrDone
	}
	_, err := m.opt.Controller.Submit(ctx, &metadata.SetListeners{Node: m.opt.Node, Listeners: listeners})
	return cmp.Or(err, jobs.ErrDone)
}
