package share

import "chronik/internal/base/ident"

// Renewing returns the partitions in which a renewed lock may still last. Locks end with their leader, so a change of
// the leader would make a long job run twice. It also returns those in which members work on jobs with order, whose
// keys a new leader would hold back (rule Q17).
func (qs *Queues) Renewing() map[ident.RaftGroupID]bool {
	partitions, now := map[ident.RaftGroupID]bool{}, qs.now()
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, q := range qs.queues {
		if (q.renewedUntil.Load() > now || q.worksInOrder.Load()) && q.leads() {
			partitions[q.partition] = true
		}
	}
	return partitions
}
