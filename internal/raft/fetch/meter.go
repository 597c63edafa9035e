package fetch

import "time"

// Meter measures a rate over the last two to four seconds. Not safe for concurrent use.
type Meter struct {
	start     time.Time // of the current window
	last, cur int64     // bytes of the window before, and of this
	lastFor   time.Duration
}

const meterWindow = 2 * time.Second

// Add counts n bytes.
func (m *Meter) Add(now time.Time, n int64) {
	m.roll(now)
	m.cur += n
}

func (m *Meter) roll(now time.Time) {
	if m.start.IsZero() {
		m.start = now
		return
	}
	passed := now.Sub(m.start)
	if passed < meterWindow {
		return
	}
	m.last = m.cur
	m.lastFor = passed
	m.cur = 0
	m.start = now
}

// Rate returns the bytes a second.
func (m *Meter) Rate(now time.Time) float64 {
	m.roll(now)
	d := m.lastFor + now.Sub(m.start)
	if m.start.IsZero() || d <= 0 {
		return 0
	}
	return float64(m.last+m.cur) / d.Seconds()
}
