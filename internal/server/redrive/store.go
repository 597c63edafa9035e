package redrive

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/coordinator/group/redrivenotes"
)

// errNotLeading ends a run at once. The sender would wait for the node after one of Kafka's errors, but the local
// coordinator does not come back as another node does.
var errNotLeading = errors.New("this node no longer coordinates the group")

// leaderStore is a Store that returns errNotLeading if its coordinator does not serve.
type leaderStore struct{ store redrivenotes.Store }

// State implements redrivenotes.Store.
func (s leaderStore) State(ctx context.Context) (*redrivenotes.State, error) {
	state, err := s.store.State(ctx)
	return state, leaderError(err)
}

// CheckWritable implements redrivenotes.Store.
func (s leaderStore) CheckWritable(topic string) error {
	return leaderError(s.store.CheckWritable(topic))
}

// ReplaceTicket implements redrivenotes.Store.
func (s leaderStore) ReplaceTicket(ctx context.Context, change redrivenotes.TicketChange) error {
	return leaderError(s.store.ReplaceTicket(ctx, change))
}

// Dismiss implements redrivenotes.Store.
func (s leaderStore) Dismiss(ctx context.Context, marks redrivenotes.Marks) error {
	return leaderError(s.store.Dismiss(ctx, marks))
}

func leaderError(err error) error {
	if errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorLoadInProgress) ||
		errors.Is(err, kerr.CoordinatorNotAvailable) {
		return errNotLeading
	}
	return err
}
