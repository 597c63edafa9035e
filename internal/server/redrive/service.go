package redrive

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/security/acl"
)

// The limits of a Service.
const (
	maxRuns    = 4
	maxResults = 2000
	// turnTimeout is well below the time after which clients give up a request.
	turnTimeout = 2 * time.Second
	idleTimeout = 15 * time.Second
)

// errRunLost makes the client start another run at the present coordinator.
var errRunLost = api.Errorf(kerr.NotCoordinator, "the coordinator has failed or moved, or has dropped the redrive")

// ConnectFunc returns a Kafka client with the permissions and the quotas of a user. It must have kafkaext.Versions.
type ConnectFunc func(user *acl.Client, clientID string, opts ...kgo.Opt) (*kgo.Client, error)

// Service has the runs of a node.
type Service struct {
	connect ConnectFunc
	log     *slog.Logger

	life    context.Context
	end     context.CancelFunc
	workers sync.WaitGroup
	// slots has an element for each run.
	slots chan struct{}

	mu   sync.Mutex
	runs map[int64]*run
}

// New returns a Service. It has no goroutine until a run starts.
func New(connect ConnectFunc, log *slog.Logger) *Service {
	s := &Service{connect: connect, log: log, slots: make(chan struct{}, maxRuns), runs: map[int64]*run{}}
	s.life, s.end = context.WithCancel(context.Background())
	return s
}

// Stop ends all runs, and refuses new ones. It does not block.
func (s *Service) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
}

// Wait returns when all runs have ended. Stop must come first.
func (s *Service) Wait() { s.workers.Wait() }

// Start creates a run for the first request of a user, and returns its id.
func (s *Service) Start(
	ctx context.Context, user *acl.Client, clientID string, store redrivenotes.Store, req *kafkaext.RedriveRequest,
) (runID int64, _ error) {
	if err := checkIDs(req.IDs); err != nil {
		return 0, err
	}

	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return 0, hint.With(api.Errorf(kerr.ThrottlingQuotaExceeded,
			"the coordinator's node runs %d redrives or dismissals already", maxRuns), "repeat the command later")
	}

	// The lock keeps Wait from missing the worker.
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life.Err() != nil {
		<-s.slots
		return 0, errRunLost
	}

	// The id is random, so that a client does not meet another run after a restart of the node.
	runID = 1 + rand.Int64N(math.MaxInt64)
	r := newRun(s.life, user.Principal(), req)
	s.runs[runID] = r
	s.workers.Go(func() {
		r.finish(s.execute(r, user, clientID, store, req))
		r.awaitRelease()

		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.runs, runID)
		<-s.slots
	})
	return runID, nil
}

func (s *Service) execute(
	r *run, user *acl.Client, clientID string, store redrivenotes.Store, req *kafkaext.RedriveRequest,
) (err error) {
	// A run reads what any producer has written. Like a request, it must not stop the node.
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("a redrive has panicked", "group", req.Group, "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("the redrive has panicked: %v", p)
		}
	}()

	client, err := s.connect(user, clientID)
	if err != nil {
		return api.Mark(err, kerr.NotCoordinator) // the node starts or stops
	}
	defer client.Close()

	err = newSender(s.life, client, store, req, r).execute(r.work)
	if err != nil && s.life.Err() != nil {
		return errRunLost
	}
	return err
}

// Continue gives a run its next turn, and returns its progress.
func (s *Service) Continue(
	ctx context.Context, user *acl.Client, req *kafkaext.RedriveRequest,
) (*kafkaext.RedriveResponse, error) {
	s.mu.Lock()
	r := s.runs[req.RunID]
	s.mu.Unlock()
	if r == nil || r.owner != user.Principal() || r.group != req.Group {
		return nil, errRunLost
	}

	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	return r.advance(ctx, req)
}
