package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/storage/partition"
)

// AdmitProducer implements partition.Admitter. If the batch has waited for a mirror, it runs on another goroutine.
func (c *produce) AdmitProducer(p partition.NewProducer) (shortLived bool, err error) {
	if c.h.producers == nil {
		return false, nil
	}
	d := c.h.producers.Admit(c.from.Sender(), p)
	if int64(d.Pause) > c.pause.Load() {
		c.pause.Store(int64(d.Pause))
	}
	return d.ShortLived, d.Err
}

// slowFlood delays the next request of a client that makes too many producers. It delays the response too, because the
// next producer may have a new connection.
func (c *produce) slowFlood() {
	pause := time.Duration(c.pause.Load())
	if pause == 0 {
		return
	}
	c.from.Pause(pause)
	c.parked = true
	reply, due := c.reply, time.Now().Add(pause)
	c.reply = func(resp kmsg.Response) {
		go func() {
			began := time.Now()
			task.Sleep(c.ctx, due.Sub(began))
			c.from.Waited = time.Since(began) // the node must not take the pause for its own slowness
			reply(resp)
		}()
	}
}
