package records

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/server/operate"
)

// checked returns the record of the n-th line with the fields of the flags; nil if it is left out. It warns about each
// part of the input that has no effect.
func (p *producing) checked(ctx context.Context, n int64, line []byte) (*kgo.Record, error) {
	given, err := p.given(n, line)
	if err != nil || given.Record == nil {
		return nil, err
	}
	if err := p.fields.apply(given.Record, p.topic, p.partitions); err != nil {
		return nil, err
	}
	if p.schemas != nil {
		if err := p.schemas.Check(ctx, &given); err != nil {
			return nil, err
		}
	}
	if p.appendTime && !given.Timestamp.IsZero() {
		given.Warnings = append(given.Warnings,
			"the time has no effect, because the topic has message.timestamp.type=LogAppendTime")
	}
	for _, text := range given.Warnings {
		if !p.warnings.seen[text] {
			p.warnings.onceAt(fmt.Sprintf("line %d and all like it: ", n), text)
		}
	}
	return given.Record, nil
}

// given returns the record that the n-th line describes. It has no Record if the line is left out.
func (p *producing) given(n int64, line []byte) (operate.Given, error) {
	if !p.fields.isJSON() {
		rec, err := p.record(n, line)
		return operate.Given{Record: rec}, err
	}
	given, err := operate.ParseRecord(line, time.Local)
	switch {
	case err != nil:
		return operate.Given{}, err
	case given.Transaction == operate.OutcomeCommitted || p.fields.uncommitted:
	case given.Transaction == operate.OutcomeAborted:
		p.aborted++
		return operate.Given{}, nil
	default: // it may still be committed, so it cannot be left out
		return operate.Given{}, hint.With(fmt.Errorf("the record belongs to %s", given.Transaction.Describe()),
			"'chronik consume --isolation read_committed' prints only committed records; --uncommitted sends all")
	}
	given.Warnings = append(given.Warnings, given.Misplaced(p.topic, p.fields.partition, p.fields.keepPartitions)...)
	return *given, nil
}
