//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

// saramaCopier is an instance of a client with sarama.
type saramaCopier struct {
	*copying
	id string
	mu sync.Mutex // held during a transaction: each partition of the load has a goroutine of its own
	p  sarama.SyncProducer
}

func (c *copying) sarama(ctx context.Context, id string) (err error) {
	cfg := sarama.NewConfig()
	cfg.Version = sarama.V2_8_0_0
	cfg.Net.DialTimeout, cfg.Net.MaxOpenRequests = 2*time.Second, 1
	cfg.Producer.Idempotent, cfg.Producer.RequiredAcks, cfg.Producer.Return.Successes = true, sarama.WaitForAll, true
	cfg.Producer.Partitioner = sarama.NewManualPartitioner
	cfg.Producer.Transaction.ID, cfg.Producer.Transaction.Timeout = id, txnTimeout
	cfg.Consumer.IsolationLevel, cfg.Consumer.MaxWaitTime = sarama.ReadCommitted, 200*time.Millisecond
	cfg.Consumer.Offsets.Initial, cfg.Consumer.Offsets.AutoCommit.Enable = sarama.OffsetOldest, false
	cfg.Consumer.Group.Session.Timeout, cfg.Consumer.Group.Heartbeat.Interval = 6*time.Second, 500*time.Millisecond
	p, err := sarama.NewSyncProducer(c.e.c.Bootstrap(), cfg) // ends the transaction of the instance before this one
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	g, err := sarama.NewConsumerGroup(c.e.c.Bootstrap(), c.out, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, g.Close()) }()
	return g.Consume(ctx, []string{c.e.l.o.topic}, &saramaCopier{copying: c, id: id, p: p})
}

func (s *saramaCopier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (s *saramaCopier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim copies a partition of the load. After an error the session ends, and with it this instance.
func (s *saramaCopier) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		in := []*sarama.ConsumerMessage{first}
		for more := true; more && len(in) < 100; {
			select {
			case m, ok := <-claim.Messages():
				more = ok
				if ok {
					in = append(in, m)
				}
			default:
				more = false
			}
		}
		if session.Context().Err() != nil {
			return nil
		}
		if err := s.copy(in); err != nil {
			return err
		}
	}
	return nil
}

func (s *saramaCopier) copy(in []*sarama.ConsumerMessage) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.p.BeginTxn(); err != nil {
		return err
	}
	txn := fmt.Sprintf("%s-%d", s.id, time.Now().UnixNano())
	var out []*sarama.ProducerMessage
	for i, m := range in {
		value := fmt.Sprintf("%s %d %d %d@%d", txn, i, len(in), m.Partition, m.Offset)
		out = append(out, &sarama.ProducerMessage{
			Topic: s.out, Partition: int32(i % copyPartitions), Value: sarama.StringEncoder(value),
		})
	}
	if err := s.p.SendMessages(out); err != nil {
		return err
	}
	if err := s.p.AddMessageToTxn(in[len(in)-1], s.out, nil); err != nil {
		return err
	}
	if err := s.p.CommitTxn(); err != nil {
		return err
	}
	s.ended(txn, true)
	return nil
}
