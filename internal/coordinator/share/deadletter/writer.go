// Package deadletter writes the dead-letter records of share groups (KIP-1191). Package sharestate has the order of the
// steps.
//
// A dead-letter record is a record in the group's dead-letter topic. Its headers name the record that has failed. With
// errors.deadletterqueue.copy.record.enable it also has that record's key and value, and the headers with their schema
// ids. The dead-letter records of partition N go to partition N modulo the number of the topic's partitions.
//
// Kafka drops a dead-letter record that it cannot write. Here Write returns an error with a remedy, and the dead-letter
// record waits.
//
// No ACL is checked, as in Kafka. A group gets dead-letter records only for records that a member was allowed to read.
// It can write them only to a topic that has the nodes' prefix and errors.deadletterqueue.group.enable.
package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
)

// Options of a Writer. All are needed.
type Options struct {
	peers.Self
	Topics Topics
}

// Topics has the methods of *kafka.Handler that a Writer uses.
type Topics interface {
	// AppendBatch writes to a partition that this node leads, with the checks of Produce but permissions and times.
	AppendBatch(ctx context.Context, g ident.RaftGroupID, batch []byte) error
	// CreateOnDemand creates a topic with the cluster's defaults and these settings, unless it exists.
	CreateOnDemand(ctx context.Context, name string, settings map[string]string) error
}

// Writer writes the dead-letter records of a node. All methods may be called from any goroutine.
type Writer struct {
	opt Options
	// turns limits the jobs that run at the same time, and so the memory for their records.
	turns chan struct{}
	counts
}

const (
	maxJobs = 16
	// writeTimeout is the time for one change of the metadata or of a dead-letter topic.
	writeTimeout = 10 * time.Second
)

// New returns a Writer.
func New(opt Options) *Writer {
	return &Writer{
		opt: opt, turns: make(chan struct{}, maxJobs),
		counts: counts{written: map[string]int64{}, omissions: map[omission]time.Time{}},
	}
}

// methodAppend gives a batch of dead-letter records to the leader of their partition.
var methodAppend = peers.Method[appendRequest, struct{}]{Name: "share.letters", Timeout: writeTimeout}

type appendRequest struct {
	Partition ident.RaftGroupID `json:"partition"`
	Batch     []byte            `json:"batch"`
}

// AddMethods adds the methods that the Writer answers.
func (w *Writer) AddMethods(m peers.Methods) {
	methodAppend.Handle(m, func(ctx context.Context, req appendRequest) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, writeTimeout)
		defer cancel()
		return struct{}{}, w.opt.Topics.AppendBatch(ctx, req.Partition, req.Batch)
	})
}

// Fate returns what becomes of the records that a group gives up now.
func (w *Writer) Fate(group string) sharestate.Fate {
	if w.opt.Metadata.Image().GroupSettings(group).DeadLetterTopic != "" {
		return sharestate.Archive
	}
	return sharestate.Count
}

// Check returns a note if the settings allow no dead-letter records of a group about a topic, or nil. source may be
// empty.
func (w *Writer) Check(group, source string) *api.Problem {
	img := w.opt.Metadata.Image()
	settings := img.GroupSettings(group)
	err := w.check(img, &settings, source)
	if err == nil {
		return nil
	}
	return new(finding.DeadLettersWait.Advise(hint.Of(err)).Textf("dead-letter records cannot be written: %v", err))
}

// Problems reports the groups with an unfit dead-letter topic, also before they have a member, and the dead-letter
// records that lack their copies. The order is fixed.
func (w *Writer) Problems() (all []api.GroupProblem) {
	img := w.opt.Metadata.Image()
	for group := range img.ConfiguredGroups() {
		name := img.GroupConfigs(group)[groupconfig.DeadLetterTopic]
		if name == "" {
			continue
		}
		if p := w.Check(group, ""); p != nil {
			all = append(all, api.GroupProblem{Group: group, Problem: *p})
		} else if t := img.Topic(name); t != nil && w.opt.Settings(img, t).Compact {
			all = append(all, api.GroupProblem{Group: group, Problem: finding.DeadLettersCompacted.With(name).Textf(
				"the dead-letter topic %s is compacted, so it keeps only the last record of each key, and refuses "+
					"records without a key", name)})
		}
	}
	return append(all, w.withoutCopies()...)
}

// check returns the reason why the settings allow no dead-letter records about a topic, with a remedy, or nil.
func (w *Writer) check(img *metadata.Image, s *groupconfig.Settings, source string) error {
	const other = "set another errors.deadletterqueue.topic.name for the group"
	name := s.DeadLetterTopic
	refuse := func(cause, remedy string) error { return hint.With(fmt.Errorf("the topic %s %s", name, cause), remedy) }
	switch t := img.Topic(name); {
	case name == "":
	case strings.HasPrefix(name, "__"):
		return refuse("has an internal name", other)
	case name == source:
		return refuse("is the queue itself", other+", or let its members not read this topic")
	case !strings.HasPrefix(name, s.DeadLetterPrefix):
		return refuse(fmt.Sprintf("lacks the prefix %q", s.DeadLetterPrefix),
			other+", or change errors.deadletterqueue.topic.name.prefix of the nodes")
	case t == nil && !s.DeadLetterAutoCreate:
		return refuse("does not exist",
			fmt.Sprintf("'chronik topic create %s --config %s=true' creates it", name, topicconfig.DeadLetters))
	case t != nil && !w.opt.Settings(img, t).DeadLetters:
		return refuse("does not allow dead-letter records",
			fmt.Sprintf("'chronik topic alter %s --config %s=true' allows them", name, topicconfig.DeadLetters))
	}
	return nil
}

// Replica has the methods of *partition.Partition that a Writer uses.
type Replica interface {
	HighWatermark() int64
	Read(offset int64, maxBytes int) (partition.ReadResult, error)
	ReadIndex(ctx context.Context) error
}

// Job is the waiting dead-letter records of a group in a partition that this node leads.
type Job struct {
	Group       string
	Of          *metadata.Partition
	Replica     Replica
	DeadLetters []sharestate.Run // in order, at least one
	// Done is called when the dead-letter records below an offset need no more work. Its error ends the job.
	Done func(end int64) error
}

var errDeleted = errors.New("a topic has just been deleted")

// Write writes the dead-letter records of a job. If the group has no dead-letter topic any more, it discards them.
// After an error, the dead-letter records that Done has not heard of may be written or not.
func (w *Writer) Write(ctx context.Context, job *Job) error {
	select {
	case w.turns <- struct{}{}:
		defer func() { <-w.turns }()
	case <-ctx.Done():
		return ctx.Err()
	}
	img, err := w.image(ctx, job)
	if err != nil {
		return err
	}
	settings := img.GroupSettings(job.Group)
	if settings.DeadLetterTopic == "" {
		w.discard(job)
		return job.Done(math.MaxInt64)
	}
	if err := w.check(img, &settings, job.Of.Topic); err != nil {
		return err
	}
	source, target := img.Topic(job.Of.Topic), img.Topic(settings.DeadLetterTopic)
	if target == nil || img.Partition(job.Of.RaftGroup) == nil {
		return errDeleted
	}
	m := mail{
		w: w, job: job, source: source.ID, rules: w.opt.Settings(img, target),
		target: target.Partitions[int(job.Of.Partition)%len(target.Partitions)],
	}
	return m.write(ctx, settings.DeadLetterCopy)
}

// image returns the metadata for a job. It first creates a dead-letter topic that is missing, if that is allowed.
func (w *Writer) image(ctx context.Context, job *Job) (_ *metadata.Image, err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	img := w.opt.Metadata.Image()
	switch s := img.GroupSettings(job.Group); {
	case s.DeadLetterTopic == "": // this node may know less than the leader that gave the records up (rule Q11)
		err = w.opt.ReadMetadata(ctx)
	case img.Topic(s.DeadLetterTopic) == nil && w.check(img, &s, job.Of.Topic) == nil:
		err = w.opt.Topics.CreateOnDemand(ctx, s.DeadLetterTopic, map[string]string{
			topicconfig.DeadLetters: "true", "message.timestamp.type": "CreateTime",
		})
		if err != nil {
			err = hint.With(fmt.Errorf("the topic %s cannot be created: %w", s.DeadLetterTopic, err),
				fmt.Sprintf("create it with %s=true", topicconfig.DeadLetters))
		}
	default:
		return img, nil
	}
	return w.opt.Metadata.Image(), err
}
