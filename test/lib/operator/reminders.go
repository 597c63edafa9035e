package operator

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/test/lib/check/waiting"
)

// schedule writes reminders. It is slow enough for the worker to catch up after a fault, although the keys wait.
func (a *application) schedule(ctx context.Context) error {
	return a.withClient(ctx, func(cl *kgo.Client) (err error) {
		for err == nil && task.Sleep(ctx, 5*inputEvery) {
			err = a.queueing.hold(ctx, func() error {
				return send(ctx, cl, a.reminded.NewJob(reminders), a.reminded.NewJob(reminders))
			})
		}
		return err
	})
}

// remind is the worker of the reminders.
func (a *application) remind(ctx context.Context) error {
	return a.serve(ctx, reminders, reminders, func(r *kgo.Record) kgo.AckStatus {
		return a.reminded.Delivered(waiting.Number(r), int(r.DeliveryCount()))
	})
}
