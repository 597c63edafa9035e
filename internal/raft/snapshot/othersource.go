package snapshot

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/raft/checkpoint"
)

const (
	// otherTimeoutShare is the part of the progress timeout that a ChunkSource may take for a chunk. The rest is for
	// the offer's sources, before the watchdog ends the Fetch.
	otherTimeoutShare = 4
	// otherStrikes is the number of failures in a row after which a ChunkSource is paused.
	otherStrikes = 2
	// firstRest is the first pause after failures. It doubles each time, up to maxRest.
	firstRest = 5 * time.Second
	maxRest   = 2 * time.Minute
)

// errBusySource reports that a ChunkSource has no free slot. It is paused at once.
var errBusySource = errors.New("source is busy")

// other is a ChunkSource in one transfer. It comes before the offer's sources and is optional: one that fails or is
// slow is paused for a while, and one that sent wrong bytes is not used again. The chunk then comes from the next
// source.
type other struct {
	ChunkSource
	// spared: it comes only after the offer's sources.
	spared atomic.Bool
	// nearer: it is in this node's rack, and the leader is not.
	nearer bool

	mu      sync.Mutex
	strikes int // failures in a row
	rest    time.Duration
	until   time.Time // it is paused until then
	wrong   bool
}

// available reports whether o may be used now.
func (o *other) available() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.wrong && (o.until.IsZero() || !time.Now().Before(o.until))
}

// preferred reports whether o may be used before the offer's sources.
func (o *other) preferred() bool { return !o.spared.Load() && o.available() }

// succeeded records that o sent the chunk, or correctly reported that it does not have it.
func (o *other) succeeded() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.strikes = 0
}

// failed counts a failure. first is true when o is paused for the first time.
func (o *other) failed(err error) (first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	first = o.rest == 0 && !o.wrong
	switch {
	case errors.Is(err, checkpoint.ErrCorrupt):
		o.wrong = true
		return first
	case errors.Is(err, errBusySource):
	case !o.until.IsZero() && !time.Now().Before(o.until): // it failed again after its pause
	default:
		o.strikes++
		if o.strikes < otherStrikes {
			return false
		}
	}
	if time.Now().Before(o.until) {
		return false // this call began before the pause
	}
	o.strikes = 0
	o.rest = min(max(2*o.rest, firstRest), maxRest)
	o.until = time.Now().Add(o.rest)
	return first
}

// sparePeer puts a peer last if it sends a large snapshot of its own to this node. It then has as much work as the
// leader. If the leader sends all bytes, only one disk reads them.
func (t *fetch) sparePeer(its Offer) {
	if i := slices.Index(t.offer.Peers, its.Sources[0].Node); i >= 0 && its.Bytes >= largeBytes {
		peer := t.others[len(t.opt.More)+i]
		peer.spared.Store(!peer.nearer)
	}
}

// preferOwnRack puts the peers in other racks last, if the leader or a peer is in this node's rack. Clouds charge for
// the bytes between their zones.
func (t *fetch) preferOwnRack() {
	near := t.r.opt.SameRack
	if near == nil || len(t.offer.Peers) == 0 {
		return
	}
	leaderIsNear := near(t.offer.Sources[0].Node)
	if !leaderIsNear && !slices.ContainsFunc(t.offer.Peers, near) {
		return
	}
	for i, node := range t.offer.Peers {
		peer := t.others[len(t.opt.More)+i]
		peer.nearer = near(node) && !leaderIsNear
		peer.spared.Store(!near(node))
	}
}

// fromOthers fetches a chunk from the ChunkSources: first those of the caller, then the followers. Each chunk
// starts with another follower, so that they share the work. nil means that no source has the chunk now. The
// result is verified and may be buf or part of reply. Only the sources for which ask is true are tried.
func (t *fetch) fromOthers(f *ManifestFile, i int, buf, reply []byte, ask func(*other) bool) []byte {
	named := len(t.opt.More)
	for k, o := range t.others {
		peers := len(t.others) - named
		if k >= named {
			o = t.others[named+(k-named+i)%peers]
		}
		if !ask(o) {
			continue
		}
		b, err := t.askOther(o, f, i, buf, reply)
		if err == nil {
			o.succeeded()
			_ = t.localProgress() // renews the pins of the offer and the watchdog
			return b
		}
		if t.ctx.Err() != nil {
			return nil
		}
		t.recordFailure(o, f, err)
	}
	return nil
}

// restFromPeers fetches the bytes of a chunk after the prefix in buf from a follower. If the hash of the
// whole chunk is wrong, the prefix or the follower may be the reason, so the caller uses the offer's source.
func (t *fetch) restFromPeers(f *ManifestFile, i int, buf, reply []byte, prefix int) bool {
	_, n := f.Range(i)
	for _, o := range t.others[len(t.opt.More):] {
		p, ok := o.ChunkSource.(*peerSource)
		if !ok || !o.preferred() {
			continue
		}
		ctx, cancel := context.WithTimeout(t.ctx, t.r.opt.ProgressTimeout/otherTimeoutShare)
		b, err := p.readChunk(ctx, f, i, buf, reply, prefix)
		cancel()
		if err != nil {
			t.recordFailure(o, f, err)
			continue
		}
		t.addReceived(n-prefix, o.Name())
		_ = t.localProgress()
		sum := sha256.Sum256(b)
		return slices.Equal(sum[:], f.Hash(i))
	}
	return false
}

// recordFailure counts a failure of o, unless o only does not have the bytes or the transfer has ended.
func (t *fetch) recordFailure(o *other, f *ManifestFile, err error) {
	if t.ctx.Err() != nil {
		return
	}
	if errors.Is(err, ErrNoChunk) {
		o.succeeded()
		return
	}
	t.progress() // it is paused after a few failures, so they are no stall
	if o.failed(err) {
		t.r.opt.Logger.Warn("Left a snapshot source alone", "group", t.offer.Group, "source", o.Name(),
			"index", t.offer.Index, "file", f.Name, "err", err)
	}
}

// askOther fetches a chunk from o in limited time and compares its hash.
func (t *fetch) askOther(o *other, f *ManifestFile, i int, buf, reply []byte) (b []byte, err error) {
	ctx, cancel := context.WithTimeout(t.ctx, t.r.opt.ProgressTimeout/otherTimeoutShare)
	defer cancel()
	if p, ok := o.ChunkSource.(*peerSource); ok {
		b, err = p.readChunk(ctx, f, i, buf, reply, 0) // saves a copy
	} else {
		b, err = o.ReadChunk(ctx, f, i, buf)
	}
	if err != nil {
		return nil, err
	}
	t.addReceived(len(b), o.Name())
	off, n := f.Range(i)
	if sum := sha256.Sum256(b); len(b) != n || !slices.Equal(sum[:], f.Hash(i)) {
		return nil, fmt.Errorf("file %s bytes %d to %d from %s: %w: %d bytes, their hash differs from the manifest's",
			f.Name, off, off+int64(n), o.Name(), checkpoint.ErrCorrupt, len(b))
	}
	return b, nil
}

// SourceBytes counts the bytes from one source.
type SourceBytes struct {
	Source string // "node 2", "object store"
	Bytes  int64
}

// ledger counts bytes by source. Not safe for concurrent use.
type ledger []SourceBytes

func (l *ledger) add(source string, n int64) {
	for i := range *l {
		if (*l)[i].Source == source {
			(*l)[i].Bytes += n
			return
		}
	}
	*l = append(*l, SourceBytes{source, n})
}
