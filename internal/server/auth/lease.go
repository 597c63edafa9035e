package auth

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/peers"
)

const (
	// leaseTime is how long a node authorizes the data path with users and ACLs that it cannot confirm.
	leaseTime  = 30 * time.Second
	renewEvery = 5 * time.Second
	// renewWait bounds each of the two ways to a renewal.
	renewWait = 2 * time.Second
)

// Lease bounds the age of the users and ACLs that authorize requests for records and groups (rule A30). These requests
// are too frequent for a linearizable read each.
//
// A linearizable read of the metadata renews the lease. Without one, it is enough that half of the nodes answer and
// none of them has newer users or ACLs. Otherwise a metadata group without a majority, in which nobody can revoke
// anything, would stop all partitions that still have theirs.
type Lease struct {
	self *peers.Self
	// end is nil while the cluster has neither users nor ACLs. Only renew changes it.
	end atomic.Pointer[time.Time]
}

// NewLease returns a lease that does not expire before its Job runs.
func NewLease(self *peers.Self) *Lease { return &Lease{self: self} }

// Expired reports whether the lease has ended at a time. It does not block.
func (l *Lease) Expired(at time.Time) bool {
	end := l.end.Load()
	return end != nil && at.After(*end)
}

// Job returns the job that renews the lease. The node's metadata must be current when it starts.
func (l *Lease) Job() jobs.Job {
	return jobs.Job{
		Name: "confirm-acls", Do: l.renew, Every: renewEvery, Retry: time.Second, Needs: jobs.Majority,
		Failure: "the node cannot confirm that its users and ACLs are current, and refuses producers and consumers " +
			"after " + leaseTime.String(),
	}
}

func (l *Lease) renew(ctx context.Context) error {
	if !l.self.Metadata.Image().Security().InUse() {
		l.end.Store(nil)
		return nil
	}

	// The lease counts from before the question, because a change may be committed while the answer is on its way.
	end := time.Now().Add(leaseTime)
	l.end.CompareAndSwap(nil, &end)

	reading, cancel := context.WithTimeout(ctx, renewWait)
	defer cancel()
	if l.self.ReadMetadata(reading) != nil {
		if err := l.compareWithPeers(ctx); err != nil {
			return err
		}
	}
	l.end.Store(&end)
	return nil
}

// methodSecurityVersion asks a node how new its users and ACLs are.
var methodSecurityVersion = peers.Method[struct{}, securityVersion]{Name: "security.version", Timeout: renewWait}

type securityVersion struct {
	// Index is that of the node's Image.
	Index ident.Index `json:"index"`
	// ChangedAt is metadata.Security.ChangedAt. It comes from any node's clock, so it only tells two versions apart.
	ChangedAt int64 `json:"changed_at"`
}

// AddMethods adds the methods that the Lease answers.
func (l *Lease) AddMethods(m peers.Methods) {
	methodSecurityVersion.Handle(m, func(context.Context, struct{}) (securityVersion, error) { return l.version(), nil })
}

func (l *Lease) version() securityVersion {
	img := l.self.Metadata.Image()
	return securityVersion{img.Index, img.Security().ChangedAt}
}

// compareWithPeers returns nil if half of the nodes answer, and none has newer users or ACLs than this one.
func (l *Lease) compareWithPeers(ctx context.Context) error {
	replies := methodSecurityVersion.AskAll(ctx, *l.self, struct{}{})
	own, reached := l.version(), 0
	for _, r := range replies {
		if r.Err == nil && r.Answer.Index > own.Index && r.Answer.ChangedAt != own.ChangedAt {
			return fmt.Errorf("the leader of the metadata does not answer, and node %d has newer ones", r.Node)
		}
		if r.Err == nil {
			reached++
		}
	}
	if 2*reached < len(replies) {
		return fmt.Errorf("the leader of the metadata does not answer, and only %d of %d nodes do", reached,
			len(replies))
	}
	return nil
}
