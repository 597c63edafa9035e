package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// This file has the questions that a request asks the leaders of its partitions.

const (
	// leadersWithin is how long a request waits for a leader. It outlasts an election.
	leadersWithin = 10 * time.Second
	leadersPoll   = 200 * time.Millisecond
	// endsAtOnce is the number of partitions whose leadership a node confirms at the same time.
	endsAtOnce = 64
)

var (
	// methodEnds asks for the ends of partitions, and for the fingerprints of the erased record.
	methodEnds = peers.Method[leaderRequest, leaderAnswers]{Name: "erasure.ends", Timeout: time.Minute}
	// methodCount searches partitions for a dry run.
	methodCount = peers.Method[leaderRequest, leaderAnswers]{Name: "erasure.count", Timeout: 24 * time.Hour}
)

type leaderRequest struct {
	RaftGroups []ident.RaftGroupID `json:"groups"`
	Erasure    *metadata.Erasure   `json:"erasure"`
}

// leaderAnswers lacks the groups that the node does not lead.
type leaderAnswers map[ident.RaftGroupID]leaderAnswer

type leaderAnswer struct {
	End   int64 `json:"end,omitempty"`
	Epoch int32 `json:"epoch,omitempty"`
	// Key and Content are fingerprints. Both are nil if there is no such record.
	Key     []byte `json:"key,omitempty"`
	Content []byte `json:"content,omitempty"`
	Records int64  `json:"records,omitempty"`
	// Matched has a bit for each key with a record, by its position in the erasure.
	Matched *big.Int `json:"matched,omitempty"`
	Error   string   `json:"error,omitempty"`
}

// askLeaders returns an answer for each of the groups.
func (s *Service) askLeaders(
	ctx context.Context, m peers.Method[leaderRequest, leaderAnswers], e *metadata.Erasure, groups []ident.RaftGroupID,
) (leaderAnswers, error) {
	all := leaderAnswers{}
	for deadline := (time.Time{}); ; {
		var cause error
		for _, r := range m.AskLeaders(ctx, s.opt.Self, groups, func(led []ident.RaftGroupID) leaderRequest {
			return leaderRequest{led, e}
		}) {
			maps.Copy(all, r.Answer)
			cause = cmp.Or(cause, r.Err)
		}
		name := func(g ident.RaftGroupID) string {
			if mp := s.opt.Metadata.Image().Partition(g); mp != nil {
				return mp.Name()
			}
			return "a partition that has just been deleted"
		}
		for g, a := range all {
			if a.Error != "" {
				return nil, api.Errorf(api.ErrUnavailable, "nothing was erased: %s: %s", name(g), a.Error)
			}
		}

		groups = slices.DeleteFunc(groups, func(g ident.RaftGroupID) bool { _, ok := all[g]; return ok })
		if len(groups) == 0 {
			return all, nil
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(leadersWithin)
		}
		if time.Now().After(deadline) || !task.Sleep(ctx, leadersPoll) {
			return nil, hint.With(api.Errorf(api.ErrUnavailable, "nothing was erased: %s: %v", name(groups[0]),
				cmp.Or(cause, errors.New("it has no leader"))), "repeat the command when 'chronik health' shows it as available")
		}
	}
}

// eachLed answers a request for the groups that this node leads.
func (s *Service) eachLed(
	req leaderRequest, atOnce int, answer func(ident.RaftGroupID, *partition.Partition) (leaderAnswer, error),
) leaderAnswers {
	var mu sync.Mutex
	all := leaderAnswers{}
	_ = task.Each(len(req.RaftGroups), atOnce, func(k int) error {
		g := req.RaftGroups[k]
		p := s.opt.Partitions.Get(g)
		if p == nil || req.Erasure == nil || !isLeader(p) {
			return nil
		}
		a, err := answer(g, p)
		if errors.Is(err, partition.ErrNotLeader) {
			return nil
		}
		if err != nil {
			a.Error = err.Error()
		}
		mu.Lock()
		defer mu.Unlock()
		all[g] = a
		return nil
	})
	return all
}

// askEnds completes a planned erasure.
func (s *Service) askEnds(ctx context.Context, img *metadata.Image, e *metadata.Erasure, req *api.EraseRequest) error {
	if req.Offset >= 0 {
		e.Record = &metadata.ErasedRecord{Offset: req.Offset}
	}
	question := &metadata.Erasure{Secret: e.Secret, Record: e.Record}
	answers, err := s.askLeaders(ctx, methodEnds, question, groupsOf(e, false))
	if err != nil {
		return err
	}
	for _, t := range e.Topics {
		for k := range t.Partitions {
			if a, ok := answers[t.Partitions[k].RaftGroup]; ok {
				t.Partitions[k].End, t.Partitions[k].Epoch = a.End, a.Epoch
			}
		}
	}
	if e.Record == nil {
		return nil
	}

	g := e.Topics[0].Partitions[0].RaftGroup
	e.Keys, e.Record.Content = answers[g].Key, answers[g].Content
	if e.Keys == nil {
		return hint.With(api.Errorf(api.ErrNotFound, "%s has no record at offset %d, so nothing was erased",
			img.Partition(g).Name(), req.Offset), "'chronik consume --json' shows the partition and the offset of each record")
	}
	return nil
}

// groupsOf returns the Raft groups of an erasure, with or without those of dead-letter topics.
func groupsOf(e *metadata.Erasure, deadLetters bool) (groups []ident.RaftGroupID) {
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			if p.RaftGroup != 0 && (deadLetters || !t.DeadLetters) {
				groups = append(groups, p.RaftGroup)
			}
		}
	}
	return groups
}

func (s *Service) serveEnds(ctx context.Context, req leaderRequest) (leaderAnswers, error) {
	ctx, cancel := context.WithTimeout(ctx, leadersWithin)
	defer cancel()
	return s.eachLed(req, endsAtOnce, func(_ ident.RaftGroupID, p *partition.Partition) (a leaderAnswer, err error) {
		if err := p.ReadIndex(ctx); err != nil { // the end covers each record that was acknowledged before
			return a, fmt.Errorf("%w: %w", partition.ErrNotLeader, err)
		}
		a.End = p.HighWatermark()
		if a.Epoch = p.LastEpoch(); a.Epoch < 0 {
			_, a.Epoch = p.Leader()
		}
		if e := req.Erasure; e.Record != nil {
			err = readRecord(ctx, p, e.Record.Offset, func(r record.Record) {
				key, content := metadata.Fingerprint(e.Secret, r.Key), metadata.Fingerprint(e.Secret, r.Key, r.Value)
				a.Key, a.Content = key[:], content[:]
			})
		}
		return a, err
	}), nil
}

// readRecord calls fn with the record at an offset, if there is one.
func readRecord(ctx context.Context, p *partition.Partition, offset int64, fn func(record.Record)) error {
	res, err := p.Read(offset, 1)
	for errors.Is(err, partition.ErrFetching) && task.Sleep(ctx, filesPoll) {
		res, err = p.Read(offset, 1)
	}
	if errors.Is(err, partition.ErrOffsetOutOfRange) {
		return nil
	}
	if err != nil {
		return err
	}
	defer res.Release()
	return record.EachBatch(res.Data, func(b record.Batch) error {
		_, err := b.Offsets(func(r record.Record) bool {
			if r.Offset == offset {
				fn(r)
			}
			return false
		})
		return err
	})
}

// count makes the dry run of an erasure.
func (s *Service) count(
	ctx context.Context, img *metadata.Image, c *acl.Client, e *metadata.Erasure, keys [][]byte,
) (api.Erasure, error) {
	answers, err := s.askLeaders(ctx, methodCount, e, groupsOf(e, true))
	if err != nil {
		return api.Erasure{}, err
	}
	for _, t := range e.Topics {
		for k := range t.Partitions {
			p := &t.Partitions[k]
			p.Records, p.Done = answers[p.RaftGroup].Records, true
		}
	}
	out := s.summary(img, c, e)
	out.ID, out.DryRun, out.State = "", true, api.ErasurePending
	out.Partitions, out.Places = s.partitions(img, c, e), s.unreached(img, c, e)
	matched, at := new(big.Int), positionsOf(e)
	for _, a := range answers {
		if a.Matched != nil {
			matched.Or(matched, a.Matched)
		}
	}
	for k, key := range keys {
		if matched.Bit(at[metadata.Fingerprint(e.Secret, key)]) == 0 {
			out.Unmatched = append(out.Unmatched, k+1)
		}
	}
	for _, name := range out.Topics {
		out.TopicIDs = append(out.TopicIDs, img.Topic(name).ID.String())
	}
	for k := range out.Partitions {
		out.Partitions[k].Done = false
	}
	return out, nil
}

// positionsOf returns the position of each fingerprint of an erasure, which may be nil.
func positionsOf(e *metadata.Erasure) map[[metadata.FingerprintBytes]byte]int {
	at := map[[metadata.FingerprintBytes]byte]int{}
	for key := range slices.Chunk(cmp.Or(e, &metadata.Erasure{}).Keys, metadata.FingerprintBytes) {
		at[[metadata.FingerprintBytes]byte(key)] = len(at)
	}
	return at
}

func (s *Service) serveCount(ctx context.Context, req leaderRequest) (leaderAnswers, error) {
	at := positionsOf(req.Erasure)
	return s.eachLed(req, passesAtOnce, func(g ident.RaftGroupID, p *partition.Partition) (a leaderAnswer, _ error) {
		mp := s.opt.Metadata.Image().Partition(g)
		if mp == nil || req.Erasure.Topic(mp.TopicID).Partition(mp.Partition) == nil {
			return a, partition.ErrNotLeader
		}
		select {
		case s.searches <- struct{}{}:
			defer func() { <-s.searches }()
		case <-ctx.Done():
			return a, ctx.Err()
		}
		f := s.opt.Rules.filterOf([]*metadata.Erasure{req.Erasure}, mp)
		match, matched := f.Match, new(big.Int)
		f.Match = func(r record.Record, epoch int32) int {
			k := match(r, epoch)
			if k >= 0 {
				matched.SetBit(matched, at[metadata.Fingerprint(req.Erasure.Secret, r.Key)], 1)
			}
			return k
		}
		found, err := p.Find(ctx, f, s.eraseOptions(g, nil).Wait)
		a.Records, a.Matched = found.Records[0], matched
		return a, cmp.Or(err, found.Unreadable)
	}), nil
}
