package scheduler

import (
	"context"
	"sync"
	"time"
)

const (
	// clockEvery is the interval at which a node reads the store's clock.
	clockEvery = 5 * time.Minute
	// clockWrite is the longest write that shows the store's time exactly enough.
	clockWrite = 2 * time.Second
)

// storeClock follows the clock of the store. The date of the node's mark shows it.
type storeClock struct {
	mu sync.Mutex
	// date is the store's time at read. written is the time of the last write of the mark.
	date, read, written time.Time
}

// measure writes the node's mark again and lists its date, unless it has done that lately. It returns the error of the
// write.
func (c *storeClock) measure(ctx context.Context, k *marks) error {
	began := time.Now()
	passed := began.Sub(c.written)
	// If the machine's date was set, that of the store may have changed with it.
	stepped := (began.Round(0).Sub(c.written) - passed).Abs() > clockWrite
	if passed < clockEvery && !stepped {
		return nil
	}
	if err := k.c.WriteMark(ctx, k.node); err != nil {
		return err
	}
	c.written = began
	took := time.Since(began)
	dates, _ := k.list(ctx) // the uploads report a failing store
	if date, ok := dates[k.node]; ok && took <= clockWrite {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.date, c.read = date, began.Add(took/2)
	}
	return nil
}

// ahead returns the difference between a date and the store's present time, 0 if that is unknown.
func (c *storeClock) ahead(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.date.IsZero() {
		return 0
	}
	return now.Round(0).Sub(c.date.Add(time.Since(c.read)))
}
