//go:build integration

package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

type streamTask struct {
	subtopology string
	partition   int32
}

// streamTasks says of each task whether it is active.
type streamTasks map[streamTask]bool

func tasksOf(active, standby []kmsg.TaskIDs) streamTasks {
	all := streamTasks{}
	for i, ids := range slices.Concat(standby, active) {
		for _, p := range ids.Partitions {
			all[streamTask{ids.SubtopologyID, p}] = i >= len(standby)
		}
	}
	return all
}

// list returns the active tasks or the standby tasks, in order.
func (all streamTasks) list(active bool) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for _, id := range slices.Sorted(maps.Keys(streamsInputs)) {
		ids := kmsg.TaskIDs{SubtopologyID: id}
		for task, isActive := range all {
			if task.subtopology == id && isActive == active {
				ids.Partitions = append(ids.Partitions, task.partition)
			}
		}
		if len(ids.Partitions) > 0 {
			slices.Sort(ids.Partitions)
			list = append(list, ids)
		}
	}
	return list
}

// streamThread is a member of the Streams group. It makes its requests itself, because franz-go has no such member.
type streamThread struct {
	*program
	group       *streams
	id, process string
	cl          *kgo.Client
	epoch       int32
	// lost are the active tasks that it has given back, and lostAt is the epoch at which it had them.
	lost   []kmsg.TaskIDs
	lostAt int32

	// The lock of the group guards the writes to these fields. heard is when the last answered heartbeat was sent.
	tasks streamTasks
	heard time.Time
}

func (s *streams) newThread(p *program, process string) *streamThread {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.StreamsGroupHeartbeat), 1)
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 9) // later versions name a topic by its id
	t := &streamThread{program: p, group: s, process: process, cl: p.client(kgo.MaxVersions(versions))}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started++
	s.threads[t], t.id = true, fmt.Sprint(process, "/", s.started)
	return t
}

func (t *streamThread) run(ctx context.Context) {
	defer t.cl.Close()
	for ctx.Err() == nil {
		t.heartbeat()
		if t.lost != nil && t.epoch > t.lostAt {
			t.commitInVain("a task that it gave back", t.lost, t.lostAt)
			t.lost = nil
		}
		pause := 200 * time.Millisecond
		if t.w.load.ctx.Err() != nil { // the members no longer change
			pause = 2 * time.Second
		} else if t.commit(t.tasks.list(true), t.epoch) {
			t.w.count("commits of tasks", 1)
		}
		time.Sleep(pause)
	}
	t.group.mu.Lock()
	delete(t.group.threads, t)
	t.group.mu.Unlock()
	for range 3 { // without a leave, the group waits for the session to end
		if resp := t.send(&kmsg.StreamsGroupHeartbeatRequest{MemberEpoch: -1}); resp != nil && resp.ErrorCode == 0 {
			t.commitInVain("its tasks after it left", t.tasks.list(true), t.epoch)
			return
		}
	}
}

// send returns nil if no answer comes.
func (t *streamThread) send(req *kmsg.StreamsGroupHeartbeatRequest) *kmsg.StreamsGroupHeartbeatResponse {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis = streamsGroup, t.id, 300_000
	where := kmsg.FindCoordinatorRequest{CoordinatorKey: streamsGroup}
	found, err := where.RequestWith(ctx, t.cl)
	if err != nil || found.ErrorCode != 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, t.cl.Broker(int(found.NodeID)))
	if err != nil {
		return nil
	}
	return resp
}

func (t *streamThread) heartbeat() {
	req := &kmsg.StreamsGroupHeartbeatRequest{
		MemberEpoch: t.epoch, ActiveTasks: t.tasks.list(true), StandbyTasks: t.tasks.list(false),
		WarmupTasks: []kmsg.TaskIDs{},
	}
	if t.epoch == 0 {
		req.Topology, req.ProcessID = streamsTopology, &t.process
	}
	sent := time.Now()
	resp := t.send(req)
	t.group.mu.Lock()
	defer t.group.mu.Unlock()
	switch {
	case resp == nil || kerr.IsRetriable(kerr.ErrorForCode(resp.ErrorCode)):
	case resp.ErrorCode == kerr.UnknownMemberID.Code || resp.ErrorCode == kerr.FencedMemberEpoch.Code:
		t.epoch, t.tasks = 0, nil
	case resp.ErrorCode != 0:
		t.w.fail("no error ends a Streams member", "%s: %v: %s", t.id, kerr.ErrorForCode(resp.ErrorCode),
			*cmp.Or(resp.ErrorMessage, new("")))
	default:
		if resp.ActiveTasks != nil {
			t.take(tasksOf(resp.ActiveTasks, resp.StandbyTasks))
		}
		t.epoch, t.heard = resp.MemberEpoch, sent
		t.group.checkTasks(t)
	}
}

func (t *streamThread) take(next streamTasks) {
	lost := maps.Clone(t.tasks)
	maps.DeleteFunc(lost, func(task streamTask, _ bool) bool { return next[task] })
	if list := lost.list(true); len(list) > 0 {
		t.lost, t.lostAt = list, t.epoch
	}
	if !maps.Equal(t.tasks, next) {
		t.w.count("assignments of tasks", 1)
	}
	t.tasks = next
}

// commit reports whether an offset for the first of the tasks was accepted.
func (t *streamThread) commit(tasks []kmsg.TaskIDs, epoch int32) bool {
	if len(tasks) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = streamsGroup, t.id, epoch
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic:      streamsInputs[tasks[0].SubtopologyID],
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: tasks[0].Partitions[0], LeaderEpoch: -1}},
	}}
	resp, err := req.RequestWith(ctx, t.cl)
	return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
}

// commitInVain sends a commit that the group must refuse.
func (t *streamThread) commitInVain(what string, tasks []kmsg.TaskIDs, epoch int32) {
	t.w.count("commits of former owners of tasks", int64(min(len(tasks), 1)))
	if t.commit(tasks, epoch) {
		t.w.fail("former owners of tasks cannot commit", "%s has committed for %s, with epoch %d: %v", t.id, what,
			epoch, tasks)
	}
}
