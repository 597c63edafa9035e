//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/security/acl"
	"chronik/internal/server/broker"
	"chronik/test/lib/operator"
)

// This file implements operator.Commands. The real commands need sockets and files, so it calls the functions behind
// them.

// ask sends a request to a random node. The answer is lost if the node dies meanwhile.
func ask[T any](s *site, request func(*broker.Source) (T, error)) (none T, _ error) {
	for _, i := range s.w.rand("asked nodes").Perm(operator.Nodes) {
		if r := s.w.nodes[i].current(); r != nil {
			answer, err := request(r.b.Source())
			if r.ended() {
				return none, fmt.Errorf("node %d has died", i+1)
			}
			return answer, err
		}
	}
	return none, errors.New("no node runs")
}

// tell is ask for a request without an answer.
func (s *site) tell(request func(*broker.Source) error) error {
	_, err := ask(s, func(src *broker.Source) (struct{}, error) { return struct{}{}, request(src) })
	return err
}

// client returns a client with the name and the timeouts of a command.
func (s *site) client() *kgo.Client {
	return s.w.client(kgo.RetryTimeout(30*time.Second), kgo.RequestTimeoutOverhead(10*time.Second),
		kgo.MetadataMaxAge(5*time.Minute), kgo.ClientID("chronik-cli"), kgo.MaxVersions(kafkaext.Versions()))
}

func (s *site) archive() *layout.Store { return layout.New(s.w.tiers.link(&run{})) }

func (s *site) Health(ctx context.Context) (api.Health, error) {
	return ask(s, func(src *broker.Source) (api.Health, error) {
		h := src.Health(ctx)
		if !h.Healthy {
			return h, fmt.Errorf("%s: %+v", h.Summary, h.Problems)
		}
		return h, nil
	})
}

// Verify lets each replica read all its records.
func (s *site) Verify(context.Context) error {
	var errs []error
	for _, n := range s.w.nodes[:operator.Nodes] {
		src := n.source()
		if src == nil {
			return fmt.Errorf("node %d is down", n.id)
		}
		for _, t := range src.Cluster().Topics {
			for p := range t.Partitions {
				isWitness := func(r api.PartitionReplica) bool { return r.Witness && int(r.Node) == n.id }
				if slices.ContainsFunc(t.Partitions[p].Replicas, isWitness) {
					continue
				}
				_, err := src.Digest(context.Background(), t.Topic, int32(p), -1, -1)
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(errs...)
}

func (s *site) BackupNow(ctx context.Context, topic string) error {
	return s.tell(func(src *broker.Source) error { return backUpNow(ctx, src, topic) })
}

func backUpNow(ctx context.Context, src *broker.Source, topic string) error {
	taken, err := src.Backups.TakeCheckpoints(ctx, topic, -1, true)
	for _, n := range taken.Failed {
		err = errors.Join(err, fmt.Errorf("node %d: %s", n.Node, n.Error))
	}
	for _, c := range taken.Checkpoints {
		if c.Error != "" {
			err = errors.Join(err, fmt.Errorf("%s: %s", c.RaftGroup, c.Error))
		}
	}
	return err
}

func (s *site) VerifyBackup(ctx context.Context) error { return s.Drill(ctx) }

// Drill restores the cluster on a disk that no node uses, and reports corruption to a node.
func (s *site) Drill(ctx context.Context) error {
	return s.tell(func(src *broker.Source) error {
		rep, err := restore.Restore(ctx, restore.Options{
			FS: newMem(), Archive: s.archive(), From: src.Cluster().ClusterID, Dir: "data", Node: 1,
		})
		if err != nil {
			return err
		}
		for i := range rep.RaftGroups {
			if g := &rep.RaftGroups[i]; len(g.Corruption()) > 0 {
				corruption := fmt.Errorf("%s: %q", g.RaftGroup, g.Corruption())
				_, unreported := src.Backups.NoteCorruption([]ident.RaftGroupID{g.ID()}, corruption.Error())
				err = errors.Join(err, corruption, unreported)
			}
		}
		return err
	})
}

func (s *site) Restore(ctx context.Context, cluster string, id int) (*restore.Report, error) {
	n := s.node(id)
	return restore.Restore(ctx, restore.Options{
		FS: n.disk.files(), Archive: s.archive(), From: cluster, Dir: "data", Node: n.cfg.Node.ID,
	})
}

func (s *site) Recover(ctx context.Context, id int) (*restore.Report, error) {
	return restore.Recover(ctx, restore.RecoverOptions{FS: s.node(id).disk.files(), Dir: "data", Log: s.w.log})
}

func (s *site) Release(ctx context.Context) error {
	_, err := ask(s, func(src *broker.Source) (api.Release, error) { return src.Release(ctx, nil, false) })
	return err
}

func (s *site) DeleteTopic(ctx context.Context, topic string) error {
	cl := s.client()
	defer cl.Close()
	_, err := kadm.NewClient(cl).DeleteTopic(ctx, topic)
	return err
}

func (s *site) clone(ctx context.Context, req api.CloneRequest) (api.Cloned, error) {
	return ask(s, func(src *broker.Source) (api.Cloned, error) { return src.Clone(ctx, &acl.Client{Local: true}, req) })
}

func (s *site) RestoreTopic(ctx context.Context, id string, dryRun bool) (api.Cloned, error) {
	return s.clone(ctx, api.CloneRequest{
		Source: id, Last: true, Exact: true, DryRun: dryRun, Wait: !dryRun, AcceptLoss: true,
	})
}

func (s *site) Clone(ctx context.Context, topic, as string) error {
	_, err := s.clone(ctx, api.CloneRequest{Source: topic, As: as})
	return err
}

func (s *site) Retry(ctx context.Context, group string) ([]adminapi.RetriedDeadLetter, error) {
	return s.handleDeadLetters(ctx, group, &operate.Retry{})
}

func (s *site) Dismiss(ctx context.Context, group, deadLetter string) error {
	_, err := s.handleDeadLetters(ctx, group, &operate.Retry{IDs: []string{deadLetter}, Dismiss: true})
	return err
}

func (s *site) handleDeadLetters(ctx context.Context, group string, r *operate.Retry) ([]adminapi.RetriedDeadLetter, error) {
	cl := s.client()
	defer cl.Close()
	r.Group = group
	done, err := operate.New(cl, nil).Retry(ctx, r)
	if done == nil {
		return nil, err
	}
	for i := range done.Records {
		if one := &done.Records[i]; one.Error != "" {
			err = errors.Join(err, fmt.Errorf("dead-letter record %s: %s", one.ID, one.Error))
		}
	}
	return done.Records, err
}

// Drain fails until the node has no replica of a topic.
func (s *site) Drain(ctx context.Context, id int, cancel bool) error {
	return s.tell(func(src *broker.Source) error {
		if _, err := src.Placement.Drain(ctx, int32(id), cancel, false); err != nil || cancel {
			return err
		}
		drained := s.node(id).source()
		if drained == nil ||
			slices.ContainsFunc(drained.Replicas().Replicas, func(r api.Replica) bool { return r.HighWatermark > 0 }) {
			return fmt.Errorf("node %d is not empty yet", id)
		}
		return nil
	})
}

func (s *site) RemoveNode(ctx context.Context, id int) error {
	s.hold(id) // it would start again
	return s.tell(func(src *broker.Source) error {
		if _, err := src.Placement.Drain(ctx, int32(id), false, false); err != nil {
			return err
		}
		return src.Placement.RemoveNode(ctx, int32(id))
	})
}

func (s *site) ReadmitNode(ctx context.Context, id int) error {
	return s.tell(func(src *broker.Source) error {
		_, err := src.Placement.ReadmitNode(ctx, int32(id), false)
		return err
	})
}
