package traffic

import (
	"time"

	"chronik/internal/client/adminapi"
)

// window is the time over which rates are measured. The first one begins at the start of the Meter.
const window = 10 * time.Second

// counter is a sum with a rate. Its owner knows which window is the current one.
type counter struct{ total, current, previous int64 }

func (c *counter) add(n int64) {
	c.total += n
	c.current += n
}

// advance moves on by one or more windows.
func (c *counter) advance(windows int64) {
	c.previous, c.current = c.current, 0
	if windows > 1 {
		c.previous = 0
	}
}

// read returns the count at a time in the current window. The previous window makes up for the rest of it.
func (c *counter) read(now time.Duration) adminapi.Count {
	rest := 1 - float64(now%window)/float64(window)
	recent := float64(c.current) + rest*float64(c.previous)
	return adminapi.Count{Total: c.total, PerSecond: rounded(recent / window.Seconds())}
}

// addPast counts one event that has happened so many windows ago.
func (c *counter) addPast(windows int64) {
	c.total++
	switch windows {
	case 0:
		c.current++
	case 1:
		c.previous++
	}
}
