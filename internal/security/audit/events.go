package audit

import (
	"cmp"
	"container/list"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/security/acl"
)

// kind is the kind of an event.
type kind int8

const (
	refused kind = iota
	loginFailed
	summedChange
)

// event identifies equal events.
type event struct {
	kind      kind
	principal acl.Principal // only the user's name after a failed login
	addr      netip.Addr
	listener  string
	operation acl.Operation
	resource  acl.Resource
	name      string // the mechanism of a failed login
	subject   string // SubjectUse.Name
	reason    string
	enforced  bool
	// needsSuperuser: no ACL would allow the refused request, which name describes.
	needsSuperuser bool
	change         Change // of a summedChange
}

// entry is an event with its repetitions.
type entry struct {
	event
	by          *acl.ACL
	otherTopics []string // SubjectUse.OtherTopics
	first, last time.Time
	count       int
	// written is the time of the last line. repeated counts the events since then.
	written  time.Time
	repeated int
}

// events are the last different events. The one that happened last is in front.
type events struct {
	order *list.List // of *entry
	known map[event]*list.Element
	// since is the time after which no refusal is missing.
	since time.Time
}

func newEvents() events { return events{list.New(), map[event]*list.Element{}, time.Now()} }

// makeRoom removes the event that has not happened for the longest time, if there are too many. It returns the number
// of its repetitions that no line has counted.
func (s *events) makeRoom() int {
	if s.order.Len() < maxEvents {
		return 0
	}
	r := s.order.Remove(s.order.Back()).(*entry)
	delete(s.known, r.event)
	if r.kind == refused {
		s.since = r.last
	}
	return r.repeated
}

// seen counts an event and returns its entry.
func (s *events) seen(e event, now time.Time) *entry {
	at := s.known[e]
	if at == nil {
		e = e.clone()
		at = s.order.PushFront(&entry{event: e, first: now})
		s.known[e] = at
	}
	s.order.MoveToFront(at)
	r := at.Value.(*entry)
	r.last = now
	r.count++
	return r
}

// all returns the entries, the latest first.
func (s *events) all() iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		for at := s.order.Front(); at != nil; at = at.Next() {
			if !yield(at.Value.(*entry)) {
				return
			}
		}
	}
}

// clone copies the texts, because those of a request are only valid until its end.
func (e event) clone() event {
	for _, text := range []*string{
		&e.principal.Name, &e.listener, &e.name, &e.subject, &e.reason,
		&e.change.Name, &e.change.Text, &e.change.Reason,
	} {
		*text = strings.Clone(*text)
	}
	return e
}

// maxText is the length to which texts of clients are cut. Names of topics have at most 249 bytes.
const maxText = 256

func cut(text string) string { return cutAt(text, maxText) }

func cutAt(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "…"
}

func addrText(a netip.Addr) string {
	if !a.IsValid() {
		return "local"
	}
	return a.String()
}

// byText names what has decided a refusal.
func (r *entry) byText() string {
	switch {
	case r.needsSuperuser:
		return "not a superuser"
	case r.by == nil:
		return "no ACL"
	case r.by.IsForGroup() && r.principal.Groups == acl.UnknownGroups:
		return r.by.String() + " (" + acl.UnknownGroupsReason + ")"
	}
	return r.by.String()
}

// isSettled reports whether the rules allow the access now, or another one that is enough for the same requests.
func isSettled(rules *acl.Rules, q acl.Question) bool {
	other := q
	switch {
	case q.Name == "": // any resource is enough
		return rules.DecideAny(q).Allowed
	case rules.Decide(q).Allowed:
		return true
	case q.Operation == acl.IdempotentWrite:
		other.Operation, other.Resource = acl.Write, acl.Topic
		return rules.DecideAny(other).Allowed
	case q.Operation == acl.Create:
		other.Resource, other.Name = acl.Cluster, acl.ClusterName
		return rules.Decide(other).Allowed
	}
	return false
}

// Denied returns the last refusals that these rules still refuse, the latest first.
func (l *Log) Denied(rules *acl.Rules) []api.Refusal {
	if l == nil {
		return []api.Refusal{}
	}
	l.mu.Lock()
	var all []entry
	for r := range l.events.all() {
		if r.kind == refused {
			all = append(all, *r)
		}
	}
	l.mu.Unlock()
	all = slices.DeleteFunc(all, func(r entry) bool {
		if r.needsSuperuser {
			return rules.Superuser(r.principal)
		}
		settles := func(name string) bool {
			return isSettled(rules, acl.Question{
				Principal: r.principal, Host: r.addr, Operation: r.operation, Resource: r.resource, Name: name,
			})
		}
		return settles(r.name) || slices.ContainsFunc(r.otherTopics, settles)
	})
	list := make([]api.Refusal, len(all))
	for i := range all {
		r := &all[i]
		list[i] = api.Refusal{
			Principal: r.principal.Name, Address: addrText(r.addr), Listener: r.listener,
			Operation: r.operation.String(), Resource: r.resource.String(), Name: r.name, Enforced: r.enforced,
			By: r.byText(), Count: r.count, First: r.first, Last: r.last, Groups: r.principal.Groups.String(),
			Subject: r.subject,
		}
	}
	return list
}

// DeniedSince returns the time after which Denied lacks no refusal. It is zero without a Log.
func (l *Log) DeniedSince() time.Time {
	if l == nil {
		return time.Time{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.events.since
}

// Compare orders refusals by their access. Of those with the same access, the latest is first.
func Compare(a, b api.Refusal) int { return cmp.Or(compareAccess(a, b), b.Last.Compare(a.Last)) }

func compareAccess(a, b api.Refusal) int {
	return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource),
		cmp.Compare(a.Name, b.Name), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Subject, b.Subject),
		cmp.Compare(a.Address, b.Address))
}

// Sum returns one refusal for each access in the lists of several nodes, in the order of Compare. Except for Count and
// First, it has the fields of the latest one.
func Sum(list []api.Refusal) []api.Refusal {
	sums := []api.Refusal{}
	for _, r := range slices.SortedFunc(slices.Values(list), Compare) {
		if len(sums) == 0 || compareAccess(sums[len(sums)-1], r) != 0 {
			sums = append(sums, r)
			continue
		}

		sum := &sums[len(sums)-1]
		sum.Count += r.Count
		if r.First.Before(sum.First) {
			sum.First = r.First
		}
	}
	return sums
}
