package raftgroup

import (
	"slices"
	"time"
)

// leaveWhileFull hands this node's leaderships to nodes that accept records, while this node refuses them because its
// disk is full. The replicas stay followers: they vote, and take entries while there is room. An idle group is woken
// only if another voter can lead it.
func (h *Host) leaveWhileFull(now time.Time) {
	if now.Sub(h.leftAt) < slowInterval || !h.isFull(h.opt.Node) {
		return
	}
	h.leftAt = now
	for _, r := range h.Replicas() {
		st := r.Status()
		canLead := func(f Follower) bool { return !f.Learner && h.reachable(f.Node) && !h.isFull(f.Node) }
		if st.Role == RoleLeader && slices.ContainsFunc(st.Followers, canLead) {
			r.handOverSoon((*handover).leaveFullNode)
		}
	}
}
