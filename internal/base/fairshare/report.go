package fairshare

import (
	"cmp"
	"slices"
	"time"
)

// maxUsers bounds the users that a Report names for a lane.
const maxUsers = 5

// Report is the present state of a Scheduler.
type Report struct {
	// Writes are Produce requests, Requests all others, and Backlog the responses with old records.
	Writes, Requests, Backlog, Background LaneReport
}

// LaneReport is the state of one kind of work.
type LaneReport struct {
	// Waited is the total time in which work has waited, and Waiting the number of requests that wait now.
	Waited  time.Duration
	Waiting int
	// Limited is set while the work gives way to producers. Writes also wait without it, when the node is saturated.
	Limited bool
	// Users are those with the largest shares, largest first.
	Users []User
}

// User is an application, or a kind of background work.
type User struct {
	// User and ClientID are those of a Flow, and Work is the name of a Kind.
	User, ClientID, Work string
	// Share is its part of the recent cost, from 0 to 1: of all clients in all lanes, or of all background work.
	Share float64
}

// Report returns the present state.
func (s *Scheduler) Report() Report {
	now := s.lock()
	defer s.mu.Unlock()
	writes := s.refused.report(s.applications(s.writes.flows), now)
	writes.Waited = s.writes.waited
	writes.Waiting += s.writes.waiting
	return Report{
		Writes:     writes,
		Requests:   LaneReport{Users: largest(s.applications(s.requests))},
		Backlog:    s.backlog.report(s.applications(s.backlog.flows), now),
		Background: s.background.report(s.backgroundUsers(), now),
	}
}

func (t *throttle) report(users []User, now time.Time) LaneReport {
	return LaneReport{Waited: t.waited, Waiting: t.waiting, Limited: now.Sub(t.heldAt) < memory, Users: largest(users)}
}

func largest(users []User) []User {
	users = slices.DeleteFunc(users, func(u User) bool { return !(u.Share >= 0.01) })
	slices.SortFunc(users, func(a, b User) int { return cmp.Compare(b.Share, a.Share) })
	return users[:min(len(users), maxUsers)]
}

func (s *Scheduler) applications(flows *node) (users []User) {
	for user, ofUser := range flows.children {
		for id, n := range ofUser.children {
			users = append(users, User{User: user.name, ClientID: id.name, Share: n.use / s.clients.root.use})
		}
	}
	return users
}

func (s *Scheduler) backgroundUsers() (users []User) {
	sum := 0.0
	for _, w := range s.kinds {
		sum += w.rate.perSecond
	}
	for _, w := range s.kinds {
		users = append(users, User{Work: w.kind.Name, Share: w.rate.perSecond / sum})
	}
	return users
}

// countWaits adds the time since the last lock to the lanes in which work waits.
func (s *Scheduler) countWaits(now time.Time) {
	passed := now.Sub(s.lockedAt)
	s.lockedAt = now
	if s.writes.waiting+s.refused.waiting > 0 {
		s.writes.waited += passed
	}
	for _, l := range [...]*throttle{s.backlog, s.background} {
		if l.waiting > 0 {
			l.waited += passed
		}
	}
}
