package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/restore"
)

// procedure is one of the manual.
type procedure struct {
	run func(*operator) error
	// without are the faults that would corrupt the last copy of a batch.
	without []string
}

var procedures = map[string]procedure{
	"backup":        {run: (*operator).backUp},
	"verify":        {run: (*operator).verify},
	"drill":         {run: (*operator).drill},
	"restore":       {run: (*operator).restoreCluster, without: []string{flipStore}},
	"recover":       {run: (*operator).recoverCluster, without: []string{flipOne, flipTwo}},
	"restore-topic": {run: (*operator).restoreTopic, without: []string{flipStore}},
	"clone":         {run: (*operator).clone, without: []string{flipStore}},
	"retry":         {run: (*operator).retry},
	"roll":          {run: (*operator).roll},
	"replace-disk":  {run: (*operator).replaceDisk},
	"drain":         {run: (*operator).drain},
}

// backUp backs up the cluster or one topic.
func (o *operator) backUp() error {
	topic := orders // the pipeline's offsets belong to this backup, so its output must not stay behind
	if o.Rand.IntN(3) == 0 {
		others := []string{"", "", invoices, jobs, deadLetters}
		topic = others[o.Rand.IntN(len(others))]
	}
	return o.disturbed(o.step("backup now "+topic, func(ctx context.Context) error {
		began := time.Now()
		defer func() { o.requests = append(o.requests, period{began, time.Now()}) }()
		return o.Commands.BackupNow(ctx, topic)
	}))
}

func (o *operator) verify() error {
	return o.disturbed(o.step("verify", o.Commands.Verify), o.step("backup verify", o.Commands.VerifyBackup))
}

func (o *operator) drill() error { return o.disturbed(o.step("backup drill", o.Commands.Drill)) }

// restoreCluster follows "Restore a whole cluster".
func (o *operator) restoreCluster() error {
	m, err := o.describe()
	if err != nil {
		return err
	}
	promised := time.Now()
	last := o.backUp
	if o.Rand.IntN(2) == 0 {
		last = func() error { return o.disturbed(o.linger) }
	}
	if err := inOrder(o.awaitBackup, o.linger, last); err != nil {
		return err
	}
	o.loseDisks(0)
	first := o.anyNode()
	rep, err := o.rebuild("backup restore", first, func(ctx context.Context) (*restore.Report, error) {
		return o.Commands.Restore(ctx, m.Cluster, first)
	})
	if err != nil {
		return err
	}
	// The store is intact and has a complete recovery point. So to name the groups is not enough.
	if rep.Ahead != nil && !rep.Ahead.Momentary && len(rep.Split) == 0 {
		return fmt.Errorf("the restore of a complete backup warns: %v", rep.Ahead)
	}
	explained := strings.Contains(strings.Join(rep.Notes, " "), "is skipped")
	if rep.BackupAt.Before(promised) && !explained {
		return fmt.Errorf("a point in time after %s is complete, but the restore is of %s", promised.Format(clock),
			rep.BackupAt.Format(clock))
	}
	return nil
}

// linger lets the application work for up to a second.
func (o *operator) linger() error {
	time.Sleep(pause + o.upTo(time.Second-pause))
	return nil
}

// recoverCluster follows "A majority of the disks is lost".
func (o *operator) recoverCluster() error {
	if err := o.disturbed(o.linger); err != nil {
		return err
	}
	survivor := o.anyNode()
	if o.TwoReplicas { // the disk of a witness has no old records
		m, err := o.describe()
		if err != nil {
			return err
		}
		nodes := nodesOf(m, partition{jobs, 0})
		if len(nodes) != 2 {
			return fmt.Errorf("%s has the replicas %v", jobs, nodes)
		}
		survivor = int(nodes[o.Rand.IntN(2)])
	}
	o.loseDisks(survivor)
	_, err := o.rebuild("cluster recover", survivor, func(ctx context.Context) (*restore.Report, error) {
		return o.Commands.Recover(ctx, survivor)
	})
	return err
}

// loseDisks kills the nodes one after the other, and then the application. Only the survivor keeps its disk.
func (o *operator) loseDisks(survivor int) {
	for _, i := range o.Rand.Perm(Nodes) {
		id := i + 1
		time.Sleep(o.upTo(500 * time.Millisecond))
		o.Logf("node %d is lost", id)
		o.nodes[id].lost = true
		o.Machines.Kill(id)
		if id != survivor {
			o.Machines.Wipe(id)
		}
	}
	o.stop()
}

// rebuild makes a new cluster on the first node, and lets the others join.
func (o *operator) rebuild(what string, first int, command func(context.Context) (*restore.Report, error)) (
	rep *restore.Report, err error,
) {
	err = o.disturbed(o.step(what, func(ctx context.Context) (err error) {
		rep, err = command(ctx)
		return err
	}))
	if err != nil {
		return nil, err
	}
	named := loss{ends: map[partition]int64{}, asOf: rep.BackupAt, ahead: map[string]bool{
		orders: isAhead(rep, billing, invoices),
		jobs:   isAhead(rep, workers, deadLetters) || isAhead(rep, notes, jobs),
	}}
	for _, request := range o.requests {
		if !rep.OffsetsAt.Before(request.from) && !rep.OffsetsAt.After(request.to) {
			named.offsetsEarlier = max(0, named.asOf.Sub(request.from))
		}
	}
	if rep.Ahead != nil || len(rep.Split)+len(rep.Losses) > 0 {
		o.Logf("%s warns: %v %v %v", what, rep.Losses, rep.Split, rep.Ahead)
	}
	for i := range rep.RaftGroups {
		g := &rep.RaftGroups[i]
		if g.NextOffset >= 0 {
			named.ends[partition{g.Topic, g.Partition}] = g.NextOffset
		}
		if len(g.Notes) > 0 {
			o.Logf("%s: %s: %q", what, g.RaftGroup, g.Notes)
		}
	}
	o.Logf("%s on node %d: as of %s, ends %v: %q", what, first, named.asOf.Format(clock), named.ends, rep.Notes)
	o.ledger.announce(named)
	for i := range Nodes {
		id := 1 + (first-1+i)%Nodes
		o.Machines.Start(id)
		o.nodes[id].lost = false
	}
	o.start()
	return rep, o.disturbed(o.awaitHealth, o.step("cluster resume-retention", o.Commands.Release))
}

// isAhead reports whether a command has warned that a group may be ahead of its output in a topic.
func isAhead(rep *restore.Report, group, topic string) bool {
	return rep.Ahead != nil && slices.Contains(rep.Ahead.Groups, group) &&
		slices.ContainsFunc(rep.Ahead.Partitions, func(name string) bool { return strings.HasPrefix(name, topic+"-") })
}

// untilTopic returns a step that repeats a command which creates or deletes a topic. After a failure, the operator
// looks whether it has had its effect.
func (o *operator) untilTopic(what, topic string, exists bool, command func(context.Context) error) func() error {
	return o.step(what, func(ctx context.Context) error {
		failure := command(ctx)
		if failure == nil {
			return nil
		}
		if m, err := o.metadata(ctx); err != nil || m.Topics.Has(topic) != exists {
			return failure
		}
		o.Logf("%s: has had its effect, but says: %v", what, failure)
		return nil
	})
}

func (o *operator) deletion(topic string) func() error {
	return o.untilTopic("topic delete", topic, false, func(ctx context.Context) error {
		return o.Commands.DeleteTopic(ctx, topic)
	})
}

// restoreTopic deletes the orders under their producer, and follows "A deleted topic".
func (o *operator) restoreTopic() error {
	m, err := o.describe()
	if err != nil {
		return err
	}
	id := topicID(m, orders)
	err = inOrder(o.awaitBackup, o.linger, func() error {
		return o.resting(o.billing, func() error {
			defer o.stop()
			return o.disturbed(o.deletion(orders))
		})
	})
	if err != nil {
		return err
	}
	command := func(dryRun bool) func(context.Context) error {
		return func(ctx context.Context) error {
			got, err := o.Commands.RestoreTopic(ctx, id, dryRun)
			if err == nil && len(got.Gaps) > 0 {
				o.Logf("backup restore %s: %q", orders, got.Gaps)
				named := loss{ends: map[partition]int64{}}
				for _, p := range got.Partitions {
					named.ends[partition{orders, p.Partition}] = p.NextOffset
				}
				o.ledger.announce(named)
			}
			return err
		}
	}
	err = o.disturbed(o.step("backup restore --dry-run", command(true)),
		o.untilTopic("backup restore", orders, true, command(false)))
	if err != nil {
		return err
	}
	o.start()
	return o.repeat("cluster resume-retention", o.Commands.Release)
}

// clone clones the orders, reads the clone, and deletes it.
func (o *operator) clone() error {
	o.clones++
	as := fmt.Sprint("clone-", o.clones)
	var want []string
	for p := range int32(partitions) {
		want = append(want, o.ledger.acknowledged(partition{orders, p})...)
	}
	var got result
	err := o.disturbed(
		o.untilTopic("topic clone", as, true, func(ctx context.Context) error {
			return o.Commands.Clone(ctx, orders, as)
		}),
		o.step("read the clone", func(ctx context.Context) (err error) {
			got, err = o.read(ctx, as)
			return err
		}),
		o.deletion(as))
	wrong := slices.DeleteFunc(want, func(name string) bool { return got.inputs[name] == 1 })
	if err == nil && len(wrong) > 0 {
		return fmt.Errorf("%d orders are not in the clone exactly once, such as %s", len(wrong), wrong[0])
	}
	return err
}

// retry follows "Send jobs back". One of the jobs is of an aborted transaction.
func (o *operator) retry() error {
	command := o.step("group redrive", func(ctx context.Context) error {
		began := time.Now()
		defer func() { o.retryTook = time.Since(began) }()
		return o.sendBack(ctx)
	})
	steps := []func() error{o.step("abort a job", o.abortJob)}
	for range 3 { // the command is short, so a single fault often misses it
		steps = append(steps, o.linger, command, o.linger, func() error { return o.disturbed(command) }, o.awaitHealth)
	}
	return inOrder(steps...)
}

// sendBack sends back all jobs. It dismisses those that the command refuses because their transaction was aborted.
func (o *operator) sendBack(ctx context.Context) error {
	handled, failure := o.Commands.Retry(ctx, workers)
	for i := range handled {
		if one := &handled[i]; one.Error != "" && one.Transaction == adminapi.OutcomeAborted {
			failure = errors.Join(failure, o.Commands.Dismiss(ctx, workers, one.ID))
		}
	}
	return failure
}

// restart returns a step that does something to a node which ends it, and then starts it.
func (o *operator) restart(id int, actions ...func(node int)) func() error {
	return func() error {
		o.nodes[id].Lock()
		defer o.nodes[id].Unlock()
		o.Logf("the operator restarts node %d", id)
		for _, action := range actions {
			action(id)
		}
		o.Machines.Start(id)
		return nil
	}
}

// roll follows "Restart the nodes one by one".
func (o *operator) roll() error {
	var steps []func() error
	for _, i := range o.Rand.Perm(Nodes) {
		steps = append(steps, o.restart(i+1, o.Machines.Stop), o.awaitHealth)
	}
	return o.disturbed(steps...)
}

// replaceDisk follows "Replace a node".
func (o *operator) replaceDisk() error {
	return o.disturbed(o.restart(o.anyNode(), o.Machines.Kill, o.Machines.Wipe), o.awaitHealth)
}

// drain moves the replicas of a node to a new one. Then it removes the new one, so that they move back.
func (o *operator) drain() error {
	id := o.anyNode()
	readmit := func(ctx context.Context) error { return o.Commands.ReadmitNode(ctx, Spare) }
	if err := o.repeat("cluster readmit", readmit); err != nil {
		return err
	}
	o.Machines.Start(Spare)
	err := o.disturbed(
		o.step("cluster drain", func(ctx context.Context) error { return o.Commands.Drain(ctx, id, false) }),
		o.step("cluster drain --cancel", func(ctx context.Context) error { return o.Commands.Drain(ctx, id, true) }))
	if err != nil {
		return err
	}
	err = o.disturbed(o.step("cluster decommission", func(ctx context.Context) error {
		failure := o.Commands.RemoveNode(ctx, Spare)
		if h, err := o.Commands.Health(ctx); err == nil && len(h.Nodes) == Nodes {
			return nil // the answer to an earlier try may have been lost
		}
		return failure
	}))
	o.Machines.Kill(Spare)
	o.Machines.Wipe(Spare)
	return err
}
