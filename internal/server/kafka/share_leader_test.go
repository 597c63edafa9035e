package kafka

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// These tests are about rule Q20 of package sharestate.

// deposeUnnoticed gives partition 0 a new leader, as during a freeze of this node. The node learns of it only when it
// asks a majority.
func (r *shareRig) deposeUnnoticed() {
	time.Sleep(time.Second) // the lease ends
	p := r.p
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onReadIndex = func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.leading = false
	}
}

func TestDeposedLeaderConfirmsNoAcknowledgement(t *testing.T) {
	const refusal = "NOT_LEADER_FOR_PARTITION"
	for _, order := range []string{"none", "key"} {
		for ackType := range int8(renewAck + 1) {
			ack := shareAck{AcknowledgeTypes: []int8{ackType}}
			for name, refused := range map[string]func(*sharer){
				"ShareAcknowledge": func(a *sharer) { a.want(a.renew(ack), refusal) },
				"ShareFetch":       func(a *sharer) { a.want(<-a.send(a.renewal(ack)), "ack:"+refusal) },
			} {
				t.Run(fmt.Sprintf("%s of type %d with order %s", name, ackType, order), func(t *testing.T) {
					withShareGroup(t, func(_ *testing.T, r *shareRig) {
						r.produce(1)
						a := r.join("a")
						r.want(<-a.send(a.request(time.Second)), "0-0x1")

						r.deposeUnnoticed()
						refused(a)
					}, "share.delivery.order", order)
				})
			}
		}
	}
}

// The next leader can read the State between a confirmation and the commit in the shard.
func TestConfirmationBeforeTheStoreDoesNotCount(t *testing.T) {
	withShareGroup(t, func(_ *testing.T, r *shareRig) {
		r.produce(1)
		a, held := r.join("a"), make(chan struct{})
		r.want(a.fetch(), "0-0x1")
		r.f.shares.set(func() { r.f.shares.held = held })
		answer := a.send(a.acknowledgement(ackOf(0, 0, accept)))

		r.deposeUnnoticed()
		close(held)
		r.want(<-answer, "NOT_LEADER_FOR_PARTITION")
	})
}

func TestDeposedLeaderHandsOutNoRecord(t *testing.T) {
	withShareGroup(t, func(_ *testing.T, r *shareRig) {
		r.produce(1, 1)
		a := r.join("a")
		a.records = 1
		r.want(a.fetch(), "0-0x1")

		r.deposeUnnoticed()
		r.want(a.fetch(), "partition:NOT_LEADER_FOR_PARTITION leader:1,5,node-1")
	})
}

// The acknowledgement was safe long before the leadership moved, so an error would be a false alarm.
func TestAcknowledgementOfAWaitingFetchOutlivesItsLeader(t *testing.T) {
	withShareGroup(t, func(_ *testing.T, r *shareRig) {
		r.produce(1)
		a := r.join("a")
		r.want(a.fetch(), "0-0x1")
		time.Sleep(time.Second)
		answer := a.send(a.request(time.Minute, ackOf(0, 0, accept)))

		r.deposeUnnoticed()
		r.p.onReadIndex()
		r.want(<-answer, "partition:NOT_LEADER_FOR_PARTITION leader:1,5,node-1")
	})
}

func TestNewLeaderReadsTheStateAfterTheEarlierLease(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(1)
		a := r.join("a")
		r.p.leaderSince = time.Now()
		answer := a.send(a.request(time.Second))

		time.Sleep(99 * time.Millisecond)
		synctest.Wait()
		r.f.shares.set(func() {
			if n := r.f.shares.messages; n > 0 {
				t.Errorf("the shard has got %d messages during the lease", n)
			}
		})
		r.want(<-answer, "0-0x1")
	})
}
