package operator

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/test/lib/check/waiting"
)

const (
	// pause is the time before the second try of a command. It grows with each further one, up to longestPause.
	pause        = 200 * time.Millisecond
	longestPause = 2 * time.Second
	// clock is the format of times in messages.
	clock = "15:04:05.000"
)

// Options describe the cluster of a run. Its nodes must make a recovery point every few seconds, and must not create
// topics on demand. They must allow locks of waiting.Lock.
type Options struct {
	Machines Machines
	Commands Commands
	// Client has the options with which a client finds the cluster.
	Client []kgo.Opt
	// Store has the objects of the cluster's object store.
	Store *buckettest.Mem
	Rand  *rand.Rand
	// Replicas is the replication factor of the topics; 0: Nodes.
	Replicas int
	// Patience is the time for which the operator repeats a command.
	Patience time.Duration
	Logf     func(format string, args ...any)
	// TwoReplicas gives the topic jobs two replicas. No fault takes both copies of one of its batches.
	TwoReplicas bool
}

// operator is the state of a run.
type operator struct {
	*application
	round Round
	nodes [Spare + 1]node
	// flipped has the inputs that were corrupt somewhere. None is corrupt twice, so each keeps a good copy.
	flipped map[string]bool
	// answered tells a waiting fault that a command has ended.
	answered chan struct{}
	// requests are the times in which 'backup now' has run.
	requests []period
	// retryTook is the duration of the last 'group redrive'.
	retryTook time.Duration
	clones    int
}

type period struct{ from, to time.Time }

// node is locked by the procedure or the fault that keeps it stopped.
type node struct {
	sync.Mutex
	// lost is set while the cluster does not exist.
	lost bool
}

// Run runs the application and the rounds. It returns the first verdict of the judge, or the error of a command that
// has never succeeded.
func Run(opt Options, rounds iter.Seq[Round]) error {
	o := &operator{application: newApplication(opt), flipped: map[string]bool{}, answered: make(chan struct{})}
	if err := o.repeat("create the topics", o.prepare); err != nil {
		return err
	}
	o.start()
	defer o.stop()
	time.Sleep(time.Second)
	if err := inOrder(o.audit, o.awaitHealth); err != nil {
		return fmt.Errorf("before the first round: %w", err)
	}
	for o.round = range rounds {
		o.Logf("round %s", o.round)
		time.Sleep(time.Second + o.upTo(time.Second))
		procedure := func() error { return procedures[o.round.Procedure].run(o) }
		if err := inOrder(o.corruption, procedure, o.audit, o.repair, o.awaitHealth); err != nil {
			return fmt.Errorf("round %s: %w", o.round, err)
		}
	}
	if err := o.withResult(o.finishJobs); err != nil {
		return fmt.Errorf("after the last round: %w", err)
	}
	return nil
}

// inOrder takes steps until one fails.
func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (o *operator) upTo(d time.Duration) time.Duration { return time.Duration(o.Rand.Int64N(int64(d))) }

func (o *operator) anyNode() int { return 1 + o.Rand.IntN(Nodes) }

// repeat runs a command until it succeeds. It interrupts a try that takes a third of the operator's patience.
func (o *operator) repeat(what string, command func(context.Context) error) error {
	began := time.Now()
	for try := 1; ; try++ {
		ctx, cancel := context.WithTimeout(context.Background(), o.Patience/3)
		err := command(ctx)
		cancel()
		select {
		case o.answered <- struct{}{}:
		default:
		}
		switch {
		case err == nil:
			return nil
		case time.Since(began) > o.Patience:
			return fmt.Errorf("%s: still fails after %d tries in %v: %w", what, try, o.Patience, err)
		case try == 1, try%10 == 0:
			o.Logf("%s: will be repeated: %.300v", what, err)
		}
		time.Sleep(min(time.Duration(try)*pause, longestPause))
	}
}

// step returns a step that repeats a command.
func (o *operator) step(what string, command func(context.Context) error) func() error {
	return func() error { return o.repeat(what, command) }
}

// prepare creates the topics and the queues.
func (o *operator) prepare(ctx context.Context) error {
	return o.withClient(ctx, func(cl *kgo.Client) error {
		for _, topic := range []string{orders, invoices, jobs, deadLetters, reminders} {
			n, settings := int32(1), map[string]*string{"segment.bytes": new("16384")}
			replicas := int16(cmp.Or(o.Replicas, Nodes))
			if o.hasTwoReplicas(topic) {
				replicas = 2
			}
			switch topic {
			case orders, invoices:
				n = partitions
			case reminders:
				settings[waiting.TopicSetting] = new("true")
			case deadLetters:
				settings["errors.deadletterqueue.group.enable"] = new("true")
			}
			_, err := kadm.NewClient(cl).CreateTopic(ctx, n, replicas, settings, topic)
			if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
				return err
			}
		}
		return errors.Join(alterGroup(ctx, cl, reminders, waiting.GroupSettings()), alterGroup(ctx, cl, workers, [][2]string{
			{"share.auto.offset.reset", "earliest"},
			{"share.record.lock.duration.ms", "15000"},
			{"errors.deadletterqueue.topic.name", deadLetters},
			{"errors.deadletterqueue.copy.record.enable", "true"},
		}))
	})
}

func (o *operator) hasTwoReplicas(topic string) bool { return o.TwoReplicas && topic == jobs }

func alterGroup(ctx context.Context, cl *kgo.Client, group string, settings [][2]string) error {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, s := range settings {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: s[0], Value: &s[1]})
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// metadata returns the id, the nodes and the topics of the cluster.
func (o *operator) metadata(ctx context.Context) (m kadm.Metadata, err error) {
	err = o.withAdmin(ctx, func(adm *kadm.Client) error {
		m, err = adm.Metadata(ctx)
		return err
	})
	return m, err
}

// describe is metadata, which it repeats.
func (o *operator) describe() (m kadm.Metadata, err error) {
	err = o.repeat("describe the cluster", func(ctx context.Context) error {
		m, err = o.metadata(ctx)
		return err
	})
	return m, err
}

func (o *operator) awaitHealth() error {
	return o.repeat("health", func(ctx context.Context) error {
		_, err := o.Commands.Health(ctx)
		return err
	})
}

// awaitBackup waits until the store has a complete recovery point with all that the cluster has now.
func (o *operator) awaitBackup() error {
	now := time.Now()
	return o.withBackups("wait for the backup", func(ctx context.Context, _ kadm.Metadata, c *layout.Cluster) error {
		points, err := c.RecoveryPoints(ctx)
		for _, point := range points {
			if point.Missing == 0 && point.At.After(now) {
				return nil
			}
		}
		return cmp.Or(err, errors.New("no later point in time is complete yet"))
	})
}

// withBackups repeats f with the metadata and the backups of the cluster.
func (o *operator) withBackups(what string, f func(context.Context, kadm.Metadata, *layout.Cluster) error) error {
	m, err := o.describe()
	if err != nil {
		return err
	}
	backups, err := layout.New(o.Store).Cluster(m.Cluster)
	if err != nil {
		return err
	}
	return o.repeat(what, func(ctx context.Context) error { return f(ctx, m, backups) })
}

// nodesOf returns the sorted nodes with all records of a partition.
func nodesOf(m kadm.Metadata, p partition) []int32 {
	return slices.Sorted(slices.Values(m.Topics[p.topic].Partitions[p.number].Replicas))
}

// topicID returns the id of a topic as the commands print it.
func topicID(m kadm.Metadata, topic string) string {
	id := m.Topics[topic].ID
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// resting runs f while a program of the application rests.
func (o *operator) resting(program gate, f func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), o.Patience)
	defer cancel()
	return program.hold(ctx, f)
}

// withResult calls f with the result of the application. The producers rest meanwhile.
func (o *operator) withResult(f func(result) error) error {
	var r result
	read := o.step("read the topics", func(ctx context.Context) (err error) {
		r, err = o.read(ctx, orders, invoices, jobs, reminders)
		return err
	})
	return o.resting(o.ordering, func() error {
		return o.resting(o.queueing, func() error {
			time.Sleep(pause)
			return inOrder(o.step("wait for the pipeline", o.caughtUp), read, func() error { return f(r) })
		})
	})
}

func (o *operator) audit() error {
	return o.withResult(func(r result) error {
		if err := o.reminded.Check(r.reminders); err != nil && !errors.Is(err, waiting.ErrUnfinished) {
			return err
		}
		return o.ledger.judge(r, false)
	})
}

// finishJobs sends back the failed jobs until all have run.
func (o *operator) finishJobs(r result) error {
	o.Logf("the topics have %d inputs, %d invoices and %d reminders", len(r.inputs), len(r.invoices), len(r.reminders))
	var verdict error
	err := o.repeat("finish the jobs", func(ctx context.Context) error {
		err := o.sendBack(ctx)
		time.Sleep(pause)
		verdict = errors.Join(o.ledger.judge(r, true), o.reminded.Check(r.reminders))
		if errors.Is(verdict, errNeverRun) || errors.Is(verdict, waiting.ErrUnfinished) {
			return errors.Join(verdict, err)
		}
		return err
	})
	return cmp.Or(err, verdict)
}
