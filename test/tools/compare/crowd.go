//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	manyGroups = "1,000 groups of 10 members"
	largeGroup = "a group of 1,000 members and 10,000 partitions"

	busiest     = "of a core, the busiest node"
	lastAnswer  = "coordinator killed, to the last member's answer"
	heapOfGroup = "heap of a group"

	crowdGroups  = 1000
	crowdMembers = 10
)

// link is a connection without a client library: 10,000 real clients would need more than this machine has.
type link struct {
	net.Conn
	addr string
}

var requests = kmsg.NewRequestFormatter(kmsg.FormatterClientID("bench"))

// ask takes only requests of flexible versions.
func (l *link) ask(addr string, req kmsg.Request) (_ kmsg.Response, err error) {
	if l.addr != addr {
		l.hangUp()
		if l.Conn, err = net.DialTimeout("tcp", addr, 10*time.Second); err != nil {
			return nil, err
		}
		l.addr = addr
	}
	defer func() {
		if err != nil {
			l.hangUp()
		}
	}()
	if err := l.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		return nil, err
	}
	if _, err := l.Write(requests.AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	var head [9]byte // length, correlation id, no tags
	if _, err := io.ReadFull(l, head[:]); err != nil {
		return nil, err
	}
	body := make([]byte, min(binary.BigEndian.Uint32(head[:])-5, 1<<20))
	if _, err := io.ReadFull(l, body); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(body)
}

func (l *link) hangUp() {
	if l.addr != "" {
		_ = l.Close()
	}
	l.addr = ""
}

// idle waits for so long, or until the server ends the connection.
func (l *link) idle(d time.Duration) {
	_ = l.SetDeadline(time.Now().Add(d)) // Read fails, too
	if _, err := l.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		l.hangUp()
	}
}

// beater is a member that only sends heartbeats. It gives partitions back at once.
type beater struct {
	group, id string
	topics    []string
	epoch     int32
	has       []kmsg.ConsumerGroupHeartbeatRequestTopic
	confirmed bool // the coordinator knows the member's partitions

	failure  atomic.Value // the text of its last error
	count    atomic.Int32 // of its partitions
	changes  atomic.Int32 // of its partitions, and removals from the group
	answered atomic.Int64 // the time of the first answer over its present connection
}

// heartbeat sends a heartbeat and returns the time until the next one.
func (m *beater) heartbeat(l *link, addr string) (time.Duration, error) {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group = 1, m.group
	req.MemberID, req.MemberEpoch = m.id, m.epoch
	if !m.confirmed { // the answer to a request with all fields has the assignment, in case an earlier one was lost
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 300_000, m.topics
		req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.has...)
	}
	m.confirmed = false
	r, err := l.ask(addr, req)
	if err != nil {
		return 0, err
	}
	resp := r.(*kmsg.ConsumerGroupHeartbeatResponse)
	err = kerr.ErrorForCode(resp.ErrorCode)
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedMemberEpoch) {
		m.epoch = 0
		m.assign(nil)
	}
	if err != nil {
		return 0, err
	}
	m.epoch = resp.MemberEpoch
	if resp.Assignment != nil && m.assign(resp.Assignment.Topics) {
		return 0, nil
	}
	m.confirmed = len(m.has) > 0 // Kafka may have sent the assignment over a connection that the member has given up
	return time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond, nil
}

func (m *beater) assign(topics []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic) (changed bool) {
	var has []kmsg.ConsumerGroupHeartbeatRequestTopic
	count := 0
	for _, t := range topics {
		slices.Sort(t.Partitions)
		has = append(has, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		count += len(t.Partitions)
	}
	changed = !slices.EqualFunc(has, m.has, func(a, b kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
		return a.TopicID == b.TopicID && slices.Equal(a.Partitions, b.Partitions)
	})
	if changed {
		m.changes.Add(1)
	}
	m.has = has
	m.count.Store(int32(count))
	return changed
}

func (m *beater) coordinator(l *link, seed string) (string, error) {
	r, err := l.ask(seed, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: m.group})
	if err != nil {
		return "", err
	}
	resp := r.(*kmsg.FindCoordinatorResponse)
	return net.JoinHostPort(resp.Host, fmt.Sprint(resp.Port)), kerr.ErrorForCode(resp.ErrorCode)
}

// run has a connection of its own. When that ends, the member looks for the coordinator and sends a heartbeat at once.
// After an error it waits like the Java client: 100 ms at first, and 1 s at most.
func (m *beater) run(ctx context.Context, seeds []string, n int) {
	var l link
	defer l.hangUp()
	for backoff := 100 * time.Millisecond; ctx.Err() == nil; n++ {
		addr, err := m.coordinator(&l, seeds[n%len(seeds)])
		for answers := 0; err == nil && ctx.Err() == nil; answers++ {
			var wait time.Duration
			if wait, err = m.heartbeat(&l, addr); err != nil {
				break
			}
			if answers == 0 {
				m.answered.Store(time.Now().UnixNano())
			}
			backoff = 100 * time.Millisecond
			l.idle(wait)
			if l.addr == "" {
				m.confirmed = false
				break
			}
		}
		if err != nil && pause(ctx, backoff) == nil {
			m.failure.Store(err.Error())
			backoff = min(2*backoff, time.Second)
		}
	}
}

// allHave returns nil if each member has n partitions.
func allHave(members []*beater, n int32) error {
	others := slices.DeleteFunc(slices.Clone(members), func(m *beater) bool { return m.count.Load() == n })
	if len(others) == 0 {
		return nil
	}
	m := others[0]
	return fmt.Errorf("%d members are not settled; one of %s has %d partitions, and its last error is %v", len(others),
		m.group, m.count.Load(), m.failure.Load())
}

// crowd measures many groups at rest, and then kills a node. It leaves the cluster without running nodes.
func (b *bench) crowd(ctx context.Context, c *cluster) error {
	if !b.wants(manyGroups) {
		return nil
	}
	if err := createTopics(ctx, c, crowdMembers, "crowd"); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.stop() // this ends the waits of the members
	defer cancel()
	var members []*beater
	for n := range crowdGroups * crowdMembers {
		m := &beater{
			group: fmt.Sprint("crowd-", n/crowdMembers), id: fmt.Sprintf("%022d", n), topics: []string{"crowd"},
		}
		members = append(members, m)
		wg.Go(func() {
			if pause(ctx, time.Duration(n)*500*time.Microsecond) == nil { // spread over one interval of heartbeats
				m.run(ctx, c.seeds(), n)
			}
		})
	}
	if err := await(ctx, 100*time.Millisecond, func() error { return allHave(members, 1) }); err != nil {
		return err
	}
	if err := errors.Join(pause(ctx, min(b.warm, again)), b.crowdAtRest(ctx, c)); err != nil {
		return err
	}
	return b.killCoordinator(ctx, c, members)
}

func (b *bench) crowdAtRest(ctx context.Context, c *cluster) (err error) {
	percents := make([]float64, len(c.nodes))
	length := 2 * b.length
	count := func(sign float64) {
		for i, n := range c.nodes {
			used, failed := n.cpu()
			percents[i] += sign * 100 * used.Seconds() / length.Seconds()
			err = errors.Join(err, failed)
		}
	}
	count(-1)
	err = errors.Join(err, pause(ctx, length))
	count(1)
	if err == nil {
		b.note(c.peer, manyGroups, busiest, "%", slices.Max(percents))
		b.note(c.peer, manyGroups, "of a core, all nodes", "%", percents[0]+percents[1]+percents[2])
	}
	return err
}

func (b *bench) killCoordinator(ctx context.Context, c *cluster, members []*beater) error {
	victim := c.nodes[b.round%len(c.nodes)]
	var l link
	defer l.hangUp()
	var orphans []*beater
	for _, m := range members {
		addr, err := m.coordinator(&l, victim.addr)
		if err != nil {
			return err
		}
		if addr == victim.addr {
			orphans = append(orphans, m)
		}
		m.changes.Store(0)
	}
	killed := time.Now()
	victim.kill()
	var waits histogram
	for _, m := range orphans {
		err := await(ctx, 50*time.Millisecond, func() error {
			if m.answered.Load() < killed.UnixNano() {
				return fmt.Errorf("a member of %s gets no answer", m.group)
			}
			return nil
		})
		if err != nil {
			return err
		}
		waits.add(time.Unix(0, m.answered.Load()).Sub(killed))
	}
	if err := pause(ctx, 6*time.Second); err != nil { // each member sends another heartbeat
		return err
	}
	moved := slices.DeleteFunc(slices.Clone(members), func(m *beater) bool { return m.changes.Load() == 0 })
	b.note(c.peer, manyGroups, "members of the killed coordinator", "members", float64(len(orphans)))
	b.note(c.peer, manyGroups, "coordinator killed, to the median answer", "s", waits.quantile(0.5).Seconds())
	b.note(c.peer, manyGroups, lastAnswer, "s", waits.quantile(1).Seconds())
	b.note(c.peer, manyGroups, "members whose partitions moved", "members", float64(len(moved)))
	return nil
}

// memoryOfGroup measures by how much large groups raise the live heap of one node. That includes the entries which
// the node still has in memory. The members share one connection.
func (b *bench) memoryOfGroup(ctx context.Context, c *cluster) error {
	const measured = 4
	cl, err := client(c.seeds())
	if err != nil {
		return err
	}
	defer cl.Close()
	var topics []string
	for i := range 10 {
		topics = append(topics, fmt.Sprint("large-", i))
		if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1000, 1, nil, topics[i]); err != nil {
			return err
		}
	}
	n := c.nodes[0]
	var heaps []float64
	err = await(ctx, time.Second, func() error {
		ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topics...)
		return first(err, ends.Error())
	})
	for i := 0; i <= measured && err == nil; i++ {
		if err = joinLarge(ctx, n, fmt.Sprint("large-", i), topics); err == nil {
			heaps = append(heaps, 0)
			heaps[i], err = liveHeap(ctx, n)
		}
	}
	if err == nil {
		b.note(c.peer, largeGroup, heapOfGroup, "MiB", (heaps[measured]-heaps[0])/measured/(1<<20))
	}
	return err
}

func joinLarge(ctx context.Context, n *node, group string, topics []string) error {
	var l link
	defer l.hangUp()
	var members []*beater
	for i := range 1000 {
		members = append(members, &beater{group: group, id: fmt.Sprintf("%022d", i), topics: topics})
	}
	return await(ctx, 100*time.Millisecond, func() error {
		if _, err := members[0].coordinator(&l, n.addr); err != nil {
			return err
		}
		for _, m := range members {
			if _, err := m.heartbeat(&l, n.addr); err != nil {
				return err
			}
		}
		return allHave(members, 10)
	})
}

var heapAlloc = regexp.MustCompile(`# HeapAlloc = (\d+)`)

// liveHeap returns the bytes in use after two garbage collections, which also empty the pools.
func liveHeap(ctx context.Context, n *node) (float64, error) {
	var text []byte
	for range 2 {
		body, err := get(ctx, "http://"+n.admin+"/debug/pprof/heap?gc=1&debug=1")
		if err != nil {
			return 0, err
		}
		text, err = io.ReadAll(body)
		if err := errors.Join(err, body.Close()); err != nil {
			return 0, err
		}
	}
	found := heapAlloc.FindSubmatch(text)
	if found == nil {
		return 0, errors.New("the profile of the heap has no HeapAlloc")
	}
	return strconv.ParseFloat(string(found[1]), 64)
}
