package share

import "hash/fnv"

// librdkafka, and Java with record_limit, fetch from one leader at a time. Each leader without records holds them for
// fetch.max.wait.ms, while records wait at another one. So that leader sends a wakeup to the other nodes, which then
// answer the member at once (rule Q21):
//
//	member ──ShareAcknowledge──▶ leader 1    the next job of the key is available, and nobody waits for it
//	member ──ShareFetch────────▶ leader 2 ◀──wakeup── leader 1
//	member ──ShareFetch────────▶ leader 1
//
// A wakeup is only a hint. One that is lost costs time, and one too many costs a few empty responses.

// MemberHash stands for a member of a share group in a wakeup. Nodes of different releases must compute the same one.
type MemberHash uint64

func hashMember(group, member string) MemberHash {
	h := fnv.New64a()
	_, _ = h.Write([]byte(group + "\x00" + member)) // it never fails
	return MemberHash(h.Sum64())
}

// Wake takes the wakeups of another node. It reports whether one of them is for a member that gets no records here, so
// that it can save time.
func (qs *Queues) Wake(members []MemberHash) (useful bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, member := range members {
		idle := len(qs.readers[member]) > 0
		for r := range qs.readers[member] {
			idle = idle && !r.gotRecords.Load()
			r.wakeup.Store(true)
			r.wake()
		}
		useful = useful || idle
	}
	return useful
}

// TakeWakeup reports whether another node has had records for the member since the last call.
func (r *Reader) TakeWakeup() bool { return r.wakeup.Swap(false) }

// noteAbsent lists a Reader for wakeAbsent if its member neither fetches here nor works on records of the queue. Only
// the member's own requests call it, so they bound the number of wakeups. The lock is held.
func (q *queue) noteAbsent(r *Reader) {
	if !r.fetching && r.standing == isMember && q.state != nil && !q.state.HasLocks(r.holder) {
		q.absent[r] = struct{}{}
	}
}

// wakeAbsent sends a wakeup for each absent member if records are available and no Reader waits. The lock is held.
func (q *queue) wakeAbsent() {
	if len(q.absent) == 0 || len(q.waiting) > 0 || q.reading || q.state == nil || !q.hasAvailable() {
		return
	}
	for r := range q.absent {
		q.all.opt.SendWakeup(r.hash)
	}
	clear(q.absent)
}
