package kafka

import (
	"hash/maphash"
	"log/slog"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/recent"
	"chronik/internal/server/wire"
)

// fencing returns err as AddPartitionsToTxn and AddOffsetsToTxn answer it: before version 2, clients do not know
// PRODUCER_FENCED.
func fencing(err error, version int16) error {
	if version < 2 && lookupError(err) == kerr.ProducerFenced {
		return kerr.InvalidProducerEpoch
	}
	return err
}

// latecomers finds requests that arrive after the client has given up their connection (correctness rule T21). Clients
// before KIP-890 part 2 keep their epoch from one transaction to the next. So an EndTxn that was delayed on a dead
// connection would end the client's next transaction.
type latecomers struct {
	log *slog.Logger

	mu sync.Mutex
	// newest has the newest connection that brought a kind of request of a producer.
	newest recent.Map[producerRequest, uint64]
}

// producerRequest is a kind of request of one producer.
type producerRequest struct {
	key      int16
	epoch    int16
	producer int64
	// id is a hash of the transactional id, which the client may use. Without it, a client could name the producer of
	// another one, and that producer's requests would count as late.
	id uint64
}

var latecomersSeed = maphash.MakeSeed()

// isLate reports whether the producer has sent a request of this kind over a newer connection.
func (l *latecomers) isLate(r *wire.Request, id string, producer int64, epoch int16) bool {
	k := producerRequest{r.Key, epoch, producer, maphash.String(latecomersSeed, id)}
	l.mu.Lock()
	defer l.mu.Unlock()
	if newest, _ := l.newest.Get(k); r.ConnNumber < newest {
		return true
	}
	l.newest.Put(k, r.ConnNumber)
	return false
}

// dropLate closes the connection of a late request, which gets no answer, and reports whether it was late. A client
// that does use the connection repeats the request over a new one.
func (l *latecomers) dropLate(r *wire.Request, id string, producer int64, epoch int16) bool {
	if !l.isLate(r, id, producer, epoch) {
		return false
	}
	l.log.Info("late request of a transactional producer dropped", "api", apiName(r.Key), "producer", producer, "epoch",
		epoch)
	if r.Conn != nil {
		r.Conn.Close()
	}
	return true
}
