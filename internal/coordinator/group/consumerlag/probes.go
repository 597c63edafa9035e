package consumerlag

import (
	"context"
	"fmt"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
)

// The offset at which a group stands may be a marker or an aborted record, and may be older than the timeline. So the
// coordinator asks the leader for the first record from there on. It keeps the answer while a group stands there.

// probe is what the coordinator knows about the first record from an offset on.
type probe struct {
	// offset is that of the record. Unless found, it is the offset before which there is none.
	offset int64
	// written is the timestamp of the record, or never.
	written instant
	// final: the answer cannot change.
	answered, found, final bool
	// producer is that of the open transaction which holds the record back, if the leader has named one.
	producer *int64
	// used and wanted are about the sample in progress.
	used, wanted bool
}

// wantedProbe is a probe that a leader shall answer.
type wantedProbe struct {
	*probe
	partition ident.RaftGroupID
}

const (
	// maxProbes bounds the questions of a sample. Up to spareProbes of them only make a known age more exact.
	maxProbes, spareProbes = 5000, 200
	// probeTime is the time after which a leader reads no further, and answers with what it has.
	probeTime = askTimeout / 4
	// maxAge keeps a timestamp from overflowing a time.Duration.
	maxAge = 100 * 365 * 24 * time.Hour
)

// methodPeek asks a node for first records. The answer has an element for each of the first questions.
var methodPeek = peers.Method[[]peekQuestion, []peekAnswer]{Name: "partition.peek", Timeout: askTimeout}

type peekQuestion struct {
	Partition ident.RaftGroupID `json:"partition"`
	From      int64             `json:"from"`
}

// peekAnswer has the results of partition.Partition.Peek. Offset is -1 after an error, or without a replica.
type peekAnswer struct {
	Offset    int64 `json:"offset"`
	Timestamp int64 `json:"timestamp"`
	Found     bool  `json:"found,omitempty"`
	Final     bool  `json:"final,omitempty"`
	// Producer is that of the oldest open transaction, if a record is found but not final. Release 0.10 sends none.
	Producer *int64 `json:"producer,omitempty"`
}

func (l *Lag) servePeek(ctx context.Context, questions []peekQuestion) ([]peekAnswer, error) {
	if len(questions) > maxProbes {
		return nil, fmt.Errorf("%w: more than %d questions", errSpans, maxProbes)
	}
	answers, began := make([]peekAnswer, 0, len(questions)), time.Now()
	for _, q := range questions {
		if ctx.Err() != nil || time.Since(began) > probeTime {
			break
		}
		a := peekAnswer{Offset: -1}
		if p := l.opt.Partitions.Get(q.Partition); p != nil {
			// After an error the lag is unknown. Readers and the scrubber report corruption.
			if first, final, err := p.Peek(q.From); err == nil {
				a = peekAnswer{Offset: first.Offset, Timestamp: first.Timestamp, Found: first.Found, Final: final}
			}
			if open, ok := p.Oldest(); ok && a.Found && !a.Final {
				a.Producer = &open.ProducerID
			}
		}
		answers = append(answers, a)
	}
	return answers, nil
}

// askProbes asks all leaders at the same time. It does not wait for a disk that hangs, also not for the one here.
func (l *Lag) askProbes(ctx context.Context, wanted []wantedProbe) {
	var leaders []ident.NodeID
	led := map[ident.NodeID][]wantedProbe{}
	for _, w := range wanted {
		leader := l.opt.Leaders.Get(w.partition).Node
		if leader == 0 {
			continue
		}
		if led[leader] == nil {
			leaders = append(leaders, leader)
		}
		led[leader] = append(led[leader], w)
	}

	task.Map(leaders, func(leader ident.NodeID) error {
		questions := make([]peekQuestion, len(led[leader]))
		for i, w := range led[leader] {
			questions[i] = peekQuestion{w.partition, w.offset}
		}
		answers := l.askLeader(ctx, leader, questions)
		now, date := l.now(), l.opt.Wall().UnixMilli()
		for i, a := range answers[:min(len(answers), len(questions))] {
			led[leader][i].take(a, now, date)
		}
		return nil
	})
}

// askLeader returns no answers if the node is away.
func (l *Lag) askLeader(ctx context.Context, leader ident.NodeID, questions []peekQuestion) []peekAnswer {
	ask := func() []peekAnswer {
		answers, _ := methodPeek.Ask(ctx, l.opt.Self, leader, questions)
		return answers
	}
	if leader != l.opt.Node {
		return ask()
	}

	// A question to this node has no time limit. While one hangs, there is no further one.
	if !l.peeking.CompareAndSwap(false, true) {
		return nil
	}
	done := make(chan []peekAnswer, 1)
	l.reads.Go(func() {
		answers := ask()
		l.peeking.Store(false)
		done <- answers
	})
	select {
	case answers := <-done:
		return answers
	case <-time.After(askTimeout):
		return nil
	}
}

// take takes an answer. date is the Unix time of now, in milliseconds.
func (p *probe) take(a peekAnswer, now instant, date int64) {
	if a.Offset < p.offset {
		return
	}
	p.offset, p.written = a.Offset, never
	p.answered, p.found, p.final, p.producer = true, a.Found, a.Final, a.Producer
	if a.Found && a.Timestamp > 0 && a.Timestamp <= date {
		p.written = now - time.Duration(min(date-a.Timestamp, maxAge.Milliseconds()))*time.Millisecond
	}
}
