package share

import (
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/coordinator/share/sharestate"
)

const (
	// messageBytes is the size from which a message gets no more state updates.
	messageBytes = 1 << 20
	// repeatAfter is the pause after a message that has failed.
	repeatAfter = 50 * time.Millisecond
)

// outbox has the state updates that wait for one shard.
type outbox struct {
	all   *Queues
	shard ident.RaftGroupID

	mu      sync.Mutex
	waiting []item
	running bool // a goroutine sends the messages
	done    sync.WaitGroup
}

// item is the question of a Reader, a Read for a queue, or else the changes of a queue.
type item struct {
	q      *queue
	reader *Reader
	// update, state and mark of a queue are set when its message is made.
	update sharestate.Update
	state  *sharestate.Queue
	mark   uint64
}

func (o *outbox) add(it item) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all.life.Err() != nil {
		return
	}
	o.waiting = append(o.waiting, it)
	if !o.running {
		o.running = true
		o.done.Go(o.run)
	}
}

// wait waits for the goroutine, after the end of the Queues' life.
func (o *outbox) wait() {
	o.mu.Lock()
	o.waiting = nil
	o.mu.Unlock()
	o.done.Wait()
}

// take removes the items that wait. Without any, the goroutine must end.
func (o *outbox) take() []item {
	o.mu.Lock()
	defer o.mu.Unlock()
	items := o.waiting
	o.waiting, o.running = nil, len(items) > 0
	return items
}

func (o *outbox) run() {
	for items := o.take(); len(items) > 0; items = o.take() {
		for len(items) > 0 {
			var message []item
			message, items = nextMessage(items)
			o.send(message)
		}
	}
}

// nextMessage makes the state updates of the first items, and leaves out those that are not needed any more.
func nextMessage(items []item) (message, rest []item) {
	for size := 0; len(items) > 0 && size < messageBytes; items = items[1:] {
		it, needed := items[0], true
		if it.reader != nil {
			needed = !it.reader.closed.Load()
		} else if it.update.Kind != sharestate.Read {
			it, needed = it.q.change()
		}
		if needed {
			message = append(message, it)
			size += it.update.Size()
		}
	}
	return message, items
}

// send sends a message and hands out its answers. After an error its items wait again.
func (o *outbox) send(message []item) {
	if len(message) == 0 {
		return
	}
	updates := make([]sharestate.Update, len(message))
	for i := range message {
		updates[i] = message[i].update
	}
	answers, err := o.all.opt.Send(o.all.life, o.shard, updates)
	if err != nil {
		o.all.opt.Log.Debug("share-partition state is sent again", "group", uint64(o.shard), "err", err)
		task.Sleep(o.all.life, repeatAfter)
	}
	for i := range message {
		switch it := &message[i]; {
		case err != nil && it.update.Kind != sharestate.Write:
			o.add(*it)
		case err != nil:
			it.q.mu.Lock()
			it.q.flush()
			it.q.mu.Unlock()
		case it.reader != nil:
			it.reader.answered(answers[i])
		case it.update.Kind == sharestate.Read:
			it.q.stateRead(answers[i].State)
		default:
			it.q.stored(it, answers[i])
		}
	}
}
