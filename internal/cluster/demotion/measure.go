package demotion

import (
	"context"
	"errors"
	"math/rand/v2"
	"path"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/transport"
)

const (
	// interval is the mean time between two measurements, and between two reports.
	interval = 200 * time.Millisecond
	// paddingEvery is the number of reports for each large frame. Inequality: one lost frame is no stall, so
	// 2 * paddingEvery * interval < stallFrom.
	paddingEvery = 4
	// freshFor is how long the figures of a report count.
	freshFor    = 1500 * time.Millisecond
	pingTimeout = time.Second
	// probeName is the file that a disk is measured with. It keeps this name while it is open, because ZFS does not
	// sync a file without a name.
	probeName = "probe.tmp"
)

// methodPing does nothing. Its connection is quiet, so a lost packet shows as a delay.
const methodPing transport.Method[struct{}, struct{}] = "peers.ping"

// pause returns the time until the next measurement. It varies, because limits of containers work in fixed periods.
func pause() time.Duration { return interval*3/4 + rand.N(interval/2) }

// disk has the measurements of one disk. Judge.mu guards it.
type disk struct {
	writes window
	// open is when the running write began, or zero.
	open time.Time
}

func (d *disk) age() time.Duration {
	if d.open.IsZero() {
		return 0
	}
	return time.Since(d.open)
}

// measureDisk writes and syncs one block again and again, as the job with this name. An error counts as an answer of
// the disk. Full and failing disks have their own handling.
func (j *Judge) measureDisk(ctx context.Context, job, dir string, d *disk) {
	probe := &probeFile{fs: j.opt.FS, name: path.Join(dir, probeName), block: make([]byte, vfs.BlockBytes)}
	defer probe.close()
	j.opt.Jobs.Run(ctx, jobs.Job{
		Name: job, Delay: pause(), Pause: pause,
		Failure: "the node cannot measure the speed of a disk", Severity: jobs.Minor,
		Do: func(context.Context) error {
			j.mu.Lock()
			d.open = time.Now()
			j.mu.Unlock()
			err := probe.write()
			j.mu.Lock()
			defer j.mu.Unlock()
			d.writes.add(d.age())
			d.open = time.Time{}
			return err
		},
	})
}

// probeFile is created by its first write.
type probeFile struct {
	fs    vfs.FS
	name  string
	file  vfs.File
	block []byte
}

func (p *probeFile) write() error {
	if p.file == nil {
		_ = p.fs.Remove(p.name) // a crash may have left one, also of another user
		f, err := p.fs.Create(p.name)
		if err != nil {
			return err
		}
		p.file = f
	}
	p.block[0]++ // some file systems skip a write that changes nothing
	if _, err := p.file.WriteAt(p.block, 0); err != nil {
		return err
	}
	return p.file.SyncData()
}

func (p *probeFile) close() {
	if p.file != nil {
		_ = p.file.Close()      // nobody needs its bytes
		_ = p.fs.Remove(p.name) // otherwise the next start replaces it
	}
}

// peer has what this node knows of another one since that one's start, and its outages. Judge.mu guards it.
type peer struct {
	report   *report
	received time.Time
	// withoutLarge counts its reports since its last large frame. Unlike a time, the count stands still while either
	// process does, or while they are not connected.
	withoutLarge int
	outages      outages

	pinging bool
	pings   window
	// fastest has the shortest round trips of this hour and the one before. They stand for the distance.
	fastest   [2]time.Duration
	hourBegan time.Time
}

func (p *peer) isFresh() bool { return time.Since(p.received) < freshFor }

// addPing counts what a round trip took beyond twice the shortest one. So a distant node is not slow.
func (p *peer) addPing(took time.Duration) {
	switch {
	case p.hourBegan.IsZero():
		p.fastest, p.hourBegan = [2]time.Duration{took, took}, time.Now()
	case time.Since(p.hourBegan) >= time.Hour:
		p.fastest, p.hourBegan = [2]time.Duration{took, p.fastest[0]}, time.Now()
	}
	p.fastest[0] = min(p.fastest[0], took)
	p.pings.add(max(0, took-2*min(p.fastest[0], p.fastest[1])))
}

// restarted returns the peer for a new start of its node. p may be nil.
func (p *peer) restarted() *peer {
	next := &peer{report: &report{}}
	if p == nil {
		return next
	}

	next.outages = p.outages
	if !p.report.Stopping {
		next.outages.addCrash()
	}
	return next
}

func (p *peer) link() device {
	link := device{Slow: p.pings.delay()}
	if p.withoutLarge > paddingEvery+1 {
		gap := time.Duration(p.withoutLarge) * interval
		link.Stall = delay{Low: gap, High: gap}
	}
	return link
}

// ping measures one round trip. That to a silent node does not count, because it is dead and not slow.
func (j *Judge) ping(ctx context.Context, node ident.NodeID, p *peer) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	began := time.Now()
	_, err := methodPing.Call(ctx, j.opt.Sender, node, struct{}{})
	j.mu.Lock()
	defer j.mu.Unlock()
	p.pinging = false
	if (err == nil || errors.Is(err, context.DeadlineExceeded)) && p.isFresh() {
		p.addPing(time.Since(began))
	}
}

// measured returns this node's figures. j.mu is held.
func (j *Judge) measured() *report {
	logDisk := &j.logDisk
	dataAge := j.dataDisk.age()
	if j.opt.LogDir == "" {
		logDisk = &j.dataDisk
		dataAge = max(dataAge, j.opt.LogWriting())
	}
	r := &report{
		Started: j.started,
		Data:    device{Stall: j.dataStall.delay(dataAge), Slow: j.dataDisk.writes.delay()},
		Log:     device{Stall: j.logStall.delay(max(logDisk.age(), j.opt.LogWriting())), Slow: logDisk.writes.delay()},
		Process: j.wakeUps.delay(),
		Links:   map[ident.NodeID]device{},
	}
	for node, p := range j.peers {
		if link := p.link(); link != (device{}) && p.isFresh() {
			r.Links[node] = link
		}
	}
	return r
}
