package kafka

import (
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/security/acl"
	"chronik/internal/security/quota"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

const (
	accept  = sharestate.Accept
	release = sharestate.Release
	reject  = sharestate.Reject
)

func init() {
	on(func(int16) kmsg.Request {
		req := shareFetchOf("m", preparedID)
		req.GroupID = ptr("sums")
		return req
	}, func(t *testing.T, v int16, resp *kmsg.ShareFetchResponse) {
		wantCode(t, "a consumer group", resp.Topics[0].Partitions[0].ErrorCode, kerr.GroupIDNotFound)
		if v >= 1 && resp.AcquisitionLockTimeoutMillis != 30_000 {
			t.Errorf("%+v", resp)
		}
	})
	on(func(int16) kmsg.Request {
		return (&sharer{id: "m", epoch: 1}).acknowledgement(ackOf(0, 0, accept))
	}, func(t *testing.T, _ int16, resp *kmsg.ShareAcknowledgeResponse) {
		wantCode(t, "no session", resp.ErrorCode, kerr.ShareSessionNotFound)
	})
	requirements = append(requirements,
		tested{key: kmsg.ShareFetch, needs: []need{
			needOf(noGroup, acl.Read, acl.Group), needOf(noTopic, acl.Read, acl.Topic),
		}},
		tested{key: kmsg.ShareAcknowledge, needs: []need{needOf(noGroup, acl.Read, acl.Group)}})
}

func TestSharedRecordsAreAcceptedReleasedAndRejected(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(3, 3, 3, 3)
		a, b := r.join("a"), r.join("b")
		a.records = 7
		r.want(a.fetch(), "0-8x1")
		r.want(b.fetch(), "9-11x1")
		r.want(b.fetch(ackOf(0, 0, accept)), "ack:INVALID_RECORD_STATE")
		r.want(a.acknowledge(ackOf(0, 2, accept, release, reject), ackOf(3, 7, accept), ackOf(8, 8, release)), "")
		r.want(r.start(), "start 1 lag 5")
		r.want(b.fetch(ackOf(9, 11, accept)), "1-1x2") // alone at its last try
		r.want(b.fetch(ackOf(1, 1, release)), "8-8x2")
		r.want(b.fetch(ackOf(8, 8, accept)), "")
		r.want(r.start(), "start 12 lag 0")
		time.Sleep(time.Second)
		r.f.shares.set(func() {
			testkit.Golden(t, "log", r.f.shares.log.String(), testkit.MaskPattern(`time=\S+ `, ""))
		})
	}, "share.delivery.count.limit", "2")
}

func TestMalformedAcknowledgementsChangeNothing(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(4)
		a := r.join("a")
		r.want(a.fetch(), "0-3x1")
		for _, bad := range []shareAck{
			ackOf(1, 1), ackOf(1, 1, 4), ackOf(1, 1, 255), ackOf(1, 3, accept, accept), ackOf(2, 1, accept),
			ackOf(0, 1, accept), ackOf(1, 4, accept), ackOf(1, math.MaxInt64, accept), ackOf(math.MinInt64, 1, accept),
		} {
			r.want(a.acknowledge(ackOf(0, 0, accept), bad), "INVALID_REQUEST")
			r.want(a.fetch(ackOf(0, 0, accept), bad), "ack:INVALID_REQUEST")
		}
		r.want(r.start(), "start 0 lag 4")
	})
}

func TestShareSessions(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2)
		a, b := r.join("a"), r.join("b")
		r.want(a.acknowledge(), "INVALID_SHARE_SESSION_EPOCH")
		r.want(a.fetch(), "SHARE_SESSION_NOT_FOUND")
		a.epoch = 0
		r.want(a.fetch(ackOf(0, 0, accept)), "INVALID_REQUEST")
		a.epoch = 0
		r.want(a.fetch(), "0-1x1")
		a.epoch = 2
		r.want(a.fetch(), "INVALID_SHARE_SESSION_EPOCH")
		a.epoch, a.client = 1, adminClient
		r.want(a.fetch(), "SHARE_SESSION_NOT_FOUND")
		a.epoch, a.client = 1, userClient

		req := a.request(time.Minute)
		req.Topics = nil
		waiting := a.send(req)
		r.produce(1)
		r.want(<-waiting, "2-2x1")
		waiting, req = a.send(a.request(time.Minute)), a.request(0)
		req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{
			{TopicID: preparedID, Partitions: []int32{0}},
		}
		r.want(<-a.send(req)+<-waiting, "")
		r.produce(1)
		req = a.request(0)
		req.Topics = nil
		r.want(<-a.send(req), "")
		r.want(b.fetch(), "3-3x1")

		a.epoch = -1
		r.want(a.acknowledge(ackOf(0, 0, accept)), "")
		r.want(a.fetch(), "1-2x2")
		a.epoch = 0
		r.want(<-a.send(a.request(time.Second)), "1-2x3")
		a.hangUp()
		b.hangUp()
		synctest.Wait()
		if ss := r.h.shares.sessions; len(ss.all) != 0 || ss.bytes != 0 {
			t.Errorf("%d sessions with %d bytes are left", len(ss.all), ss.bytes)
		}
		time.Sleep(2 * time.Second) // one check releases the locks, and the next one removes the queue
		r.p.mu.Lock()
		defer r.p.mu.Unlock()
		if len(r.p.watchers) != 0 {
			t.Error("the queue is left")
		}
	})
}

func TestShareSessionsHaveLimitedMemory(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		open := func(id string, partitions int32) string {
			m := r.stranger(id)
			req := m.request(0)
			req.MaxRecords = 0
			for n := range partitions {
				req.Topics[0].Partitions = append(req.Topics[0].Partitions,
					kmsg.ShareFetchRequestTopicPartition{Partition: n})
			}
			return <-m.send(req)
		}
		r.want(open("large", 8193), "SHARE_SESSION_LIMIT_REACHED")
		for _, id := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} {
			r.want(open(id, 8000), "")
		}
		r.want(open("one more", 8000), "SHARE_SESSION_LIMIT_REACHED")
		r.want(open("a", 8000), "")
	})
}

// Rule Q2.
func TestAcknowledgementsAreSentBeforeTheWaitAndAnsweredWhenStored(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(4)
		a := r.join("a")
		r.want(a.fetch(), "0-3x1")
		waiting := a.send(a.request(time.Minute, ackOf(0, 1, accept)))
		r.want(r.start(), "start 2 lag 2")

		r.f.shares.set(func() { r.f.shares.down = true })
		r.want(a.acknowledge(ackOf(2, 2, accept))+<-waiting, "REQUEST_TIMED_OUT")
		again := a.send(a.acknowledgement(ackOf(2, 3, accept)))
		time.Sleep(time.Second)
		if len(again) > 0 {
			t.Fatalf("answered before it is stored: %q", <-again)
		}
		r.f.shares.set(func() { r.f.shares.down = false })
		r.want(<-again+r.start(), "start 4 lag 0")
	})
}

func TestAcknowledgementsShareAMessage(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		var all []*sharer
		for _, id := range strings.Fields("a b c d e f") {
			r.produce(1)
			all = append(all, r.join(id))
			all[len(all)-1].fetch()
		}
		held := make(chan struct{})
		r.f.shares.set(func() { r.f.shares.held, r.f.shares.messages = held, 0 })
		for i, m := range all {
			m.send(m.acknowledgement(ackOf(int64(i), int64(i), accept)))
		}
		close(held)
		synctest.Wait()
		r.want(r.start(), "start 6 lag 0")
		if r.f.shares.messages != 2 {
			t.Errorf("%d messages", r.f.shares.messages)
		}
	})
}

// Rule Q3.
func TestResetIsNotUndoneByALateAcknowledgement(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(4)
		a := r.join("a")
		r.want(a.fetch(), "0-3x1")
		a.sendHeartbeat(-1)
		r.reset(0, nil)
		r.want(a.acknowledge(ackOf(0, 3, accept)), "INVALID_RECORD_STATE")
		b := r.join("b")
		r.want(b.fetch(), "0-3x1")
		r.want(b.fetch(ackOf(0, 3, accept)), "")

		b.sendHeartbeat(-1) // its session keeps the queue, which has nothing to deliver
		r.reset(2, nil)
		r.want(r.join("c").fetch(), "2-3x1")
	})
}

// Rule Q4.
func TestFirstBeginningCounts(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2)
		a := r.join("a")
		r.want(a.fetch(), "")
		r.produce(3)
		r.want(a.fetch(), "2-4x1")
		r.p.mu.Lock()
		r.p.epoch++
		r.p.mu.Unlock()
		r.want(a.acknowledge(ackOf(2, 4, accept))+" "+a.fetch(), "INVALID_RECORD_STATE 2-4x1")
	}, "share.auto.offset.reset", "latest")
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		appendRecords(t, r.p, time.Now().Add(-2*time.Hour).UnixMilli(), time.Now().Add(-time.Minute).UnixMilli())
		r.want(r.join("a").fetch(), "1-1x1")
	}, "share.auto.offset.reset", "by_duration:PT1H")
}

// Rule Q5.
func TestOnlyMembersGetSharedRecords(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(1)
		x := r.stranger("x")
		r.want(x.fetch()+r.start(), "start -1 lag -1")
		a := r.join("a")
		r.want(x.fetch()+r.start(), "start -1 lag -1")
		r.want(a.fetch(), "0-0x1")
		r.produce(1)
		r.want(x.fetch(), "")
		x.sendHeartbeat(0)
		r.want(x.fetch(), "1-1x1")

		x.sendHeartbeat(-1)
		time.Sleep(11 * time.Second)
		r.want(x.fetch(ackOf(1, 1, accept)), "")
		r.produce(1)
		r.want(x.fetch(), "")
		r.want(a.fetch(), "2-2x1")
	})
}

// Rule Q6. The node must notice the end of a real connection while a request waits.
func TestNothingIsLockedAfterTheEndOfTheConnection(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		a, nc := r.join("a"), pipe(t, r.h)
		req := a.request(20 * time.Second)
		if _, err := nc.Write(frameOf(req, 1, req.AppendTo(nil))); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := nc.Close(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		r.produce(2)
		synctest.Wait()
		b := r.join("b")
		r.want(b.fetch(), "0-1x1")
		waiting := r.join("c").send(r.stranger("c").request(20 * time.Second))
		b.hangUp()
		r.want(<-waiting, "0-1x2")
	})
}

func TestLocksEndInTime(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2)
		a, b, began := r.join("a"), r.join("b"), time.Now()
		r.want(a.fetch(), "0-1x1")
		r.want(<-b.send(b.request(time.Minute)), "0-1x2")
		if took := time.Since(began); took < 15*time.Second || took > 16*time.Second {
			t.Errorf("the lock has ended after %v", took)
		}
		r.want(a.acknowledge(ackOf(0, 1, accept)), "INVALID_RECORD_STATE")
	}, "share.record.lock.duration.ms", "15000")
}

// Rule Q7.
func TestSharedOffsetsWithoutARecord(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.p.write(t, 1, "aborted")   // 0
		r.p.write(t, 2, "committed") // 1
		r.p.write(t, 1, "aborted")   // 2
		r.p.end(1, false)            // 3
		r.p.write(t, 1, "committed") // 4
		r.p.end(1, true)             // 5
		r.p.end(2, true)             // 6
		r.p.write(t, 3, "open")      // 7
		r.produce(2, 2, 2)           // 8
		a := r.join("a")
		r.want(a.fetch(), "1-1x1 4-4x1")
		waiting := a.send(a.request(time.Minute, ackOf(1, 1, accept), ackOf(4, 4, accept)))
		r.want(r.start(), "start 7 lag 7")

		r.p.mu.Lock()
		r.p.batches = slices.Delete(r.p.batches, 9, 10) // compaction
		r.p.mu.Unlock()
		r.p.end(3, false) // 14
		r.want(<-waiting, "8-9x1 12-13x1")
		if err := r.p.SetLogStart(t.Context(), 13); err != nil {
			t.Fatal(err)
		}
		r.want(a.fetch()+r.start(), "start 13 lag 1")
		r.want(a.fetch(ackOf(8, 9, release), ackOf(12, 13, accept))+r.start(), "start 15 lag 0")
	}, "share.isolation.level", "read_committed")
}

// Rule Q8.
func TestShareStateBeyondTheEndBeginsAtTheEnd(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2)
		r.reset(10, nil)
		a := r.join("a")
		r.p.readIndexErr = partition.ErrTimeout
		r.want(a.fetch()+" "+r.start(), "partition:OFFSET_NOT_AVAILABLE start 10 lag 0")
		r.p.readIndexErr = nil
		r.p.onReadIndex = func() { r.produce(3) } // this leader was behind
		r.want(a.fetch()+r.start(), "start 5 lag 0")
		r.produce(1)
		r.want(a.fetch(), "5-5x1")
	})
}

// Rule Q9.
func TestMembersWaitAtTheLimitOfLocks(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(60, 60, 60)
		a, b := r.join("a"), r.join("b")
		r.want(a.fetch(), "0-119x1")
		waiting := b.send(b.request(10 * time.Second))
		r.want(a.acknowledge(ackOf(1, 119, accept)), "")
		r.want(<-waiting, "120-179x1")
	}, "share.partition.max.record.locks", "100")
}

func TestWaitingMembersAreServedInTurn(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		var waiting []<-chan string
		for _, id := range strings.Fields("a b c d") {
			m := r.join(id)
			m.records = 1
			waiting = append(waiting, m.send(m.request(10*time.Second)))
		}
		r.p.write(t, 1, "open")
		r.produce(1, 1)
		r.p.end(1, true) // one change makes three batches readable
		r.want(<-waiting[0]+" "+<-waiting[1]+" "+<-waiting[2], "0-0x1 1-1x1 2-2x1")
		r.f.moveLeader("orders", 0, 2, 9)
		r.want(strings.Fields(<-waiting[3])[0], "partition:NOT_LEADER_FOR_PARTITION")
		r.want(r.join("e").fetch(), "partition:NOT_LEADER_FOR_PARTITION leader:2,9,node-2")
	}, "share.isolation.level", "read_committed")
}

func TestSharedPartitionsTakeTurnsWithinTheLimits(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		a := r.join("a")
		req := a.request(0)
		req.Topics[0].Partitions = []kmsg.ShareFetchRequestTopicPartition{{}, {Partition: 1}, {Partition: 2}}
		r.want(<-a.send(req), "")
		for i, p := range r.parts {
			for range 3 {
				appendRecords(t, p, make([]int64, i+1)...)
			}
		}
		a.records = 1
		r.want(a.fetch()+" "+a.fetch()+" "+a.fetch(), "0-2x1 0-0x1 0-1x1")
		a.records = 500
		req = a.request(0)
		req.MaxBytes = 1
		r.want(<-a.send(req), "3-5x1")
		req = a.request(0)
		req.MaxBytes = int32(2*len(batchOf(t, record.None, 0)) + 10)
		r.want(<-a.send(req), "1-2x1")
		r.want(a.fetch(), "2-5x1 6-8x1")
	})
}

func TestSharerLosesItsRightWhileItWaits(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.f.secure(metadata.ACLOn)
		r.f.allow(right{acl.Read, acl.Topic}, right{acl.Read, acl.Group})
		r.produce(1)
		a := r.join("a")
		r.want(a.fetch(), "0-0x1")
		waiting := a.send(a.request(10 * time.Second))
		r.f.apply(&metadata.AlterACLs{Delete: []acl.Filter{
			{Resource: acl.Topic, Pattern: acl.AnyPattern, Operation: acl.Read, Permission: acl.AnyPermission},
		}})
		r.produce(1)
		r.want(<-waiting, "partition:TOPIC_AUTHORIZATION_FAILED")
		r.want(a.acknowledge(ackOf(0, 0, accept)), "TOPIC_AUTHORIZATION_FAILED")
	})
}

func TestSharerAboveItsQuotaOnlyAcknowledges(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(100, 100)
		a := r.join("a")
		a.records = 1
		as[kmsg.Response](t, r.h, localClient, quotaOf(quota.ConsumerBytes, 20, quota.User, "u"))
		r.want(a.fetch(), "0-99x1")
		r.want(a.fetch(ackOf(0, 99, accept))+r.start(), "start 100 lag 100")
	})
}

// A leader that has hung finds that its locks have ended, before it learns of its successor.
func TestEndOfALockCountsOnlyForAConfirmedLeader(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(1, 1)
		a, b := r.join("a"), r.join("b")
		a.records = 1
		r.want(a.fetch(), "0-0x1")
		r.want(b.fetch(), "1-1x1")
		r.p.mu.Lock()
		r.p.readIndexStuck = true
		r.p.mu.Unlock()
		a.hangUp()
		time.Sleep(time.Minute)
		r.p.mu.Lock()
		r.p.readIndexStuck, r.p.epoch = false, r.p.epoch+1
		r.p.mu.Unlock()
		r.want(<-r.join("c").send(r.stranger("c").request(time.Second)), "0-1x1")
	})
}
