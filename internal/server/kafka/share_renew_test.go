package kafka

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/server/wire"
)

// renew sends a ShareAcknowledge with IsRenewAck.
func (m *sharer) renew(acks ...shareAck) string {
	req := m.acknowledgement(acks...)
	req.Version, req.IsRenewAck = 2, true
	return <-m.send(req)
}

// renewal returns a ShareFetch with IsRenewAck.
func (m *sharer) renewal(acks ...shareAck) *kmsg.ShareFetchRequest {
	req := m.request(0, acks...)
	req.Version, req.IsRenewAck = 2, true
	req.MaxBytes, req.MaxRecords = 0, 0
	return req
}

func TestRenewedLockLastsForAWholeDuration(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(4)
		a, b, began := r.join("a"), r.join("b"), time.Now()
		r.want(a.fetch(), "0-3x1")
		time.Sleep(10 * time.Second)
		r.want(<-a.send(a.renewal(ackOf(0, 2, accept, renewAck, accept)))+r.start(), "start 1 lag 2")
		r.want(<-b.send(b.request(time.Minute)), "3-3x2")
		r.want(<-b.send(b.request(time.Minute, ackOf(3, 3, accept))), "1-1x2")
		if took := time.Since(began); took < 25*time.Second || took > 26*time.Second {
			t.Errorf("the renewed lock has ended after %v", took)
		}
		r.want(a.renew(ackOf(1, 1, renewAck)), "INVALID_RECORD_STATE")
	}, "share.record.lock.duration.ms", "15000")
}

func TestRefusedRenewalChangesNothing(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(3, 1)
		a, b := r.join("a"), r.join("b")
		a.records = 1
		r.want(a.fetch()+" "+b.fetch(), "0-2x1 3-3x1")
		time.Sleep(10 * time.Second)
		first := ackOf(0, 1, accept, renewAck)
		r.want(a.acknowledge(first), "INVALID_REQUEST") // version 1
		a.exact = true
		r.want(a.fetch(first), "ack:INVALID_REQUEST") // without IsRenewAck
		r.want(a.renew(first, ackOf(2, 2, renewAck+1)), "INVALID_REQUEST")
		r.want(a.renew(first, ackOf(4, 4, renewAck)), "INVALID_REQUEST")
		r.want(a.renew(first, ackOf(3, 3, renewAck)), "INVALID_RECORD_STATE")
		r.want(a.renew(first, ackOf(3, 3, accept)), "INVALID_RECORD_STATE")
		for _, spoil := range []func(*kmsg.ShareFetchRequest){
			func(req *kmsg.ShareFetchRequest) { req.MaxBytes = 1 },
			func(req *kmsg.ShareFetchRequest) { req.MinBytes = 1 },
			func(req *kmsg.ShareFetchRequest) { req.MaxRecords = 1 },
			func(req *kmsg.ShareFetchRequest) { req.MaxWaitMillis = 1 },
			func(req *kmsg.ShareFetchRequest) { req.ShareAcquireMode = 2 },
		} {
			req := a.renewal(first)
			spoil(req)
			r.want(<-a.send(req), "INVALID_REQUEST")
			a.epoch-- // the session has not seen the request
		}
		r.set("share.renew.acknowledge.enable", "false")
		r.want(a.renew(first), "INVALID_RECORD_STATE")
		time.Sleep(6 * time.Second)
		r.want(b.fetch(), "0-3x2")
	}, "share.record.lock.duration.ms", "15000")
}

func TestRenewalDoesNotWaitForTheShard(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2)
		a := r.join("a")
		r.want(a.fetch(), "0-1x1")
		r.f.shares.set(func() { r.f.shares.down = true })
		r.want(a.acknowledge(ackOf(1, 1, accept)), "REQUEST_TIMED_OUT")
		began := time.Now()
		r.want(a.renew(ackOf(0, 0, renewAck))+<-a.send(a.renewal(ackOf(0, 0, renewAck))), "")
		if took := time.Since(began); took > 0 {
			t.Errorf("two renewals took %v", took)
		}
		r.want(a.renew(ackOf(1, 1, renewAck)), "INVALID_RECORD_STATE") // it is accepted
		r.want(a.renew(ackOf(0, 1, renewAck, accept)), "REQUEST_TIMED_OUT")
	})
}

// On its way the job loses its partition, its membership and its record.
func TestJobOfTenMinutesRunsOnce(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(1)
		a := r.join("a")
		r.want(a.fetch(), "0-0x1")
		works := func(d time.Duration) {
			for range d / (20 * time.Second) {
				time.Sleep(20 * time.Second)
				r.want(a.renew(ackOf(0, 0, renewAck)), "")
				r.want(r.join("b").fetch(), "")
			}
		}
		works(2 * time.Minute)
		forgets := a.renewal(ackOf(0, 0, renewAck))
		forgets.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{
			{TopicID: preparedID, Partitions: []int32{0}},
		}
		r.want(<-a.send(forgets), "")
		works(6 * time.Minute) // without a heartbeat
		if err := r.p.SetLogStart(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		works(2 * time.Minute)
		r.want(a.acknowledge(ackOf(0, 0, accept))+r.start(), "start 1 lag 0")
	})
}

// The session, and so the lock, would end with the connection.
func TestIdleConnectionStaysWhileItsLocksLast(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		nc, server := net.Pipe()
		l := &oneConn{conns: make(chan net.Conn, 1), closed: make(chan struct{})}
		l.conns <- server
		s := wire.NewServer(wire.Options{Handler: r.h, MaxFrame: 1 << 20, IdleTimeout: 4 * time.Second})
		go func() { _ = s.Serve(l) }()
		defer func() { testkit.NoErr(t, s.Close(t.Context())) }()
		r.produce(1)
		req := r.join("a").request(0)
		testkit.Must(nc.Write(frameOf(req, 1, req.AppendTo(nil))))
		readResponse(t, nc)
		began := time.Now()
		readResponse(t, nc) // until the connection ends
		if took := time.Since(began); took < 30*time.Second || took > 34*time.Second {
			t.Errorf("the connection has ended after %v", took)
		}
	})
}
