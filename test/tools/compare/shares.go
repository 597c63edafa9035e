//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	sharesFull  = "records that wait"
	sharesPaced = "2,000 records a second"

	shareMembers = 10
	shareGroup   = "sharing"
	backlogBytes = 200 << 20
)

// sharers are the members of a share group. They accept each record.
type sharers struct {
	readers // counts each record once
	clients []*kgo.Client
	gate    sync.RWMutex // its writer keeps the members from working
	// timed is nil, or the time from which the members wait for the answer to each acknowledgement and count delays.
	timed    atomic.Pointer[time.Time]
	accepted histogram
	repeats  atomic.Int64

	mu   sync.Mutex
	seen map[int32][]bool
}

func shares(ctx context.Context, b *bench, p peer) error {
	if p.name() == "nats" {
		b.skip(p, "shares", "its consumers are of another protocol")
		return nil
	}
	return errors.Join(wholeBatches(ctx, b, p), jobs(ctx, b, p))
}

// wholeBatches measures members that take many records for each poll.
func wholeBatches(ctx context.Context, b *bench, p peer) error {
	if !b.wants(sharesFull) && !b.wants(sharesPaced) {
		return nil
	}
	return b.with(ctx, p, 3, func(c *cluster) (err error) {
		l := b.full(c, 1<<10, "bench")
		if err := errors.Join(createTopics(ctx, c, l.Partitions, "bench"), beginAtEarliest(ctx, c)); err != nil {
			return err
		}
		running, cancel := context.WithCancel(ctx)
		s := &sharers{readers: readers{cancel: cancel}, seen: map[int32][]bool{}}
		defer func() { err = errors.Join(err, s.stop()) }()
		if err := s.join(running, l); err != nil {
			return err
		}
		if err := b.backlogs(ctx, c, s, l); err != nil {
			return fmt.Errorf("%s: %w", sharesFull, err)
		}
		return b.sharesAtRate(ctx, c, s, l)
	})
}

func beginAtEarliest(ctx context.Context, c *cluster) error {
	cl, err := client(c.seeds())
	if err != nil {
		return err
	}
	defer cl.Close()
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
		},
	}}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return errors.Join(kerr.ErrorForCode(resp.Resources[0].ErrorCode), pause(ctx, time.Second)) // for the other nodes
}

// join starts the members, and waits until each has the newest assignment.
func (s *sharers) join(ctx context.Context, l load) error {
	for range shareMembers {
		cl, err := client(l.Seeds, kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(l.Topics...),
			kgo.FetchMaxWait(500*time.Millisecond), // as in the Java client
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
				if err := results.Error(); err != nil && ctx.Err() == nil {
					s.fail(fmt.Errorf("acknowledge: %w", err))
				}
			}))
		if err != nil {
			return err
		}
		s.clients = append(s.clients, cl)
		s.wg.Go(func() {
			defer cl.Close()
			for ctx.Err() == nil {
				if err := s.work(ctx, cl); err != nil && ctx.Err() == nil {
					s.fail(err)
				}
			}
		})
	}
	return await(ctx, 200*time.Millisecond, func() error {
		resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{shareGroup}}).RequestWith(ctx, s.clients[0])
		if err != nil {
			return err
		}
		g := resp.Groups[0]
		waits := func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
			return m.MemberEpoch != g.GroupEpoch || len(m.Assignment.TopicPartitions) == 0
		}
		if len(g.Members) != shareMembers || slices.ContainsFunc(g.Members, waits) {
			return fmt.Errorf("the group is not settled: %+v", g)
		}
		return nil
	})
}

func (s *sharers) work(ctx context.Context, cl *kgo.Client) error {
	fetches := cl.PollFetches(ctx)
	s.gate.RLock()
	defer s.gate.RUnlock()
	records := fetches.Records()
	cl.MarkAcks(kgo.AckAccept, records...)
	if from := s.timed.Load(); from != nil {
		counted := slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool {
			return r.Timestamp.Before(*from)
		})
		for _, r := range counted {
			s.late.add(age(r))
		}
		if err := cl.FlushAcks(ctx); err != nil {
			return err
		}
		for _, r := range counted {
			s.accepted.add(age(r))
		}
	}
	s.count(records)
	return fetches.Err()
}

func (s *sharers) count(records []*kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range records {
		seen := s.seen[r.Partition]
		if missing := int(r.Offset) + 1 - len(seen); missing > 0 {
			seen = append(seen, make([]bool, missing)...)
			s.seen[r.Partition] = seen
		}
		if seen[r.Offset] {
			s.repeats.Add(1)
		} else {
			s.records.Add(1)
		}
		seen[r.Offset] = true
	}
}

// drain writes records while the members rest. It returns their number, and the time until all are accepted.
func (s *sharers) drain(ctx context.Context, l load) (int64, time.Duration, error) {
	s.gate.Lock()
	records, err := fillTopic(ctx, l, backlogBytes)
	end, unknown := stored(ctx, l)
	began := time.Now()
	s.gate.Unlock()
	if err := errors.Join(err, unknown); err != nil {
		return 0, 0, err
	}
	err = s.reach(ctx, end)
	flushed := make(chan error)
	for _, cl := range s.clients {
		go func() { flushed <- cl.FlushAcks(ctx) }()
	}
	for range s.clients {
		err = errors.Join(err, <-flushed)
	}
	return records, time.Since(began), err
}

// backlogs drains one backlog after the other: for the warm-up, and then until the measured ones took long enough.
func (b *bench) backlogs(ctx context.Context, c *cluster, s *sharers, l load) error {
	if !b.wants(sharesFull) {
		return nil
	}
	var records int64
	var took time.Duration
	for counts := time.Now().Add(b.warm); took < b.length && s.failure.Load() == nil; {
		warm := time.Now().After(counts)
		n, d, err := s.drain(ctx, l)
		if err != nil {
			return err
		}
		if warm {
			records, took = records+n, took+d
		}
	}
	if failed := s.failure.Load(); failed != nil {
		return *failed
	}
	b.note(c.peer, sharesFull, "accepted", "1/s", float64(records)/took.Seconds())
	b.note(c.peer, sharesFull, "delivered again", "records", float64(s.repeats.Load()))
	return nil
}

func (b *bench) sharesAtRate(ctx context.Context, c *cluster, s *sharers, l load) error {
	if !b.wants(sharesPaced) {
		return nil
	}
	l.Rate, l.Linger, l.Warm = 2000, 0, min(b.warm, again)
	s.timed.Store(new(time.Now().Add(l.Warm)))
	if _, err := c.peer.produce(ctx, c, l); err != nil {
		return err
	}
	end, err := stored(ctx, l)
	if err := errors.Join(err, s.reach(ctx, end)); err != nil {
		return err
	}
	for _, q := range []float64{0.5, 0.99} {
		b.note(c.peer, sharesPaced, fmt.Sprintf("send to receipt p%.0f", 100*q), "ms", s.quantile(q))
		b.note(c.peer, sharesPaced, fmt.Sprintf("send to accept p%.0f", 100*q), "ms",
			s.accepted.quantile(q).Seconds()*1000)
	}
	return nil
}
