package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file has the part of a check about those who still write to the source.

const (
	// writesWithin is the time after its last write for which a producer still counts as one of the source.
	writesWithin = time.Minute
	// namedProducers is the number of producers of a topic that get a finding. Its row has all.
	namedProducers = 5

	moveProducers = "restart the producers with the addresses of this cluster: after 'chronik mirror forward', or " +
		"while 'promote' waits"
)

func (c *checker) checkProducers(ctx context.Context) {
	if len(c.live) == 0 {
		return
	}
	var topics []*source.Topic
	for _, name := range c.live {
		topics = append(topics, c.layout.Topics[name])
	}
	all := c.src.Producers(ctx, topics)
	transactions, unlisted := c.src.Transactions(ctx)
	from, to := metadata.ProducerRange(c.img.ClusterID)
	for name, found := range all {
		row := c.rows[name]
		for id, p := range found.ByID {
			producer := api.SourceProducer{
				ID: id, OpenTransaction: p.OpenTransaction, Forwarded: from <= id && id < to,
				TransactionalID: transactions[id].ID, State: transactions[id].State,
			}
			if p.LastMs > 0 {
				producer.LastWrite = time.UnixMilli(p.LastMs).UTC()
			}
			row.Producers = append(row.Producers, producer)
		}
		slices.SortFunc(row.Producers, func(a, b api.SourceProducer) int {
			return cmp.Or(b.LastWrite.Compare(a.LastWrite), cmp.Compare(a.ID, b.ID))
		})
		c.judgeProducers(row, found.Err)
		if unlisted != nil && len(row.Producers) > 0 {
			c.add(api.StepPromote, fact("the source does not name all transactional ids: "+unlisted.Error()), name)
		}
	}
	for _, text := range c.operator.oldProducers(ctx) {
		c.add(api.StepPromote, fact(text))
	}
}

// judgeProducers names the producers of a topic. err is why the source has not named all.
//
// A producer sets its timestamps itself. So they count only if the mirror's own clock allows a recent direct write.
func (c *checker) judgeProducers(row *api.CheckedTopic, err error) {
	recent := slices.ContainsFunc(c.states[row.Topic].Details, func(p api.MirrorPartition) bool {
		return p.QuietSeconds < writesWithin.Seconds()
	})
	if err != nil {
		f := fact("the source does not name its producers: " + err.Error())
		if recent {
			f = unknown(f.Text, "check again when the source has had no write for a minute")
		}
		c.add(api.StepPromote, f, row.Topic)
	}
	named := 0
	for _, p := range row.Producers {
		age := c.opt.Wall().Sub(p.LastWrite)
		writes := recent && age < writesWithin
		if p.Forwarded || named >= namedProducers && !p.OpenTransaction {
			continue
		}
		named++
		f := fact(producerText(&p, age))
		if writes {
			f = notReady(f.Text, moveProducers+". If it has moved, check again in a minute")
		}
		c.add(api.StepPromote, f, row.Topic)
		if p.TransactionalID != "" || p.OpenTransaction {
			c.add(api.StepForward, fact("transactions are not forwarded: move their producers while 'promote' waits"),
				row.Topic)
		}
	}
}

func producerText(p *api.SourceProducer, age time.Duration) string {
	text := fmt.Sprint("the producer ", p.ID)
	if p.TransactionalID != "" {
		text += fmt.Sprintf(" (transactional id %q, %s)", p.TransactionalID, p.State)
	}
	text += " has written to the source"
	if !p.LastWrite.IsZero() {
		text += fmt.Sprintf(" %v ago, by its timestamp", max(0, age).Round(time.Second))
	}
	if p.OpenTransaction {
		text += ", and has an open transaction"
	}
	if p.OpenTransaction && p.TransactionalID == "" {
		text += ". The source names its transactional id only if the mirror's user may describe it"
	}
	return text
}
