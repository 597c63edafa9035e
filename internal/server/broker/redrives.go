package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/security/acl"
	"chronik/internal/server/redrive"
)

// redriveService runs the redrives and dismissals of the groups that this node coordinates.
type redriveService struct {
	runs *redrive.Service
	// connect makes the Kafka client of a run. That needs the handler, which starts the runs.
	connect *late[redrive.ConnectFunc]
}

func addRedrives(n *node) *redriveService {
	connect := newLate[redrive.ConnectFunc](n, "the clients of redrives")
	runs := redrive.New(func(user *acl.Client, clientID string, opts ...kgo.Opt) (*kgo.Client, error) {
		return connect.get()(user, clientID, opts...)
	}, n.log)

	// A run that outlived its connections would report a failure. One that ends first lets its client start another.
	n.OnStopping(func(context.Context) { runs.Stop() })
	n.OnStop(func(context.Context) { runs.Wait() })
	return &redriveService{runs, connect}
}
