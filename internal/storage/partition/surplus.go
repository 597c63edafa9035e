package partition

import (
	"time"

	"chronik/internal/storage/segment"
)

// RetainedFrom returns the log start that the limits of r give at the time now. It changes nothing.
func (p *Partition) RetainedFrom(now time.Time, r Retention) int64 {
	v := p.sm.view.Load()
	written := func(i segment.Info) int64 { return p.sm.written(v.dir, i) }
	return max(v.start, retained(v.log.Segments(), r, now.UnixMilli(), written))
}
