package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
)

const (
	// lease is the time for which a node writes after it has found no knock. The leader of the metadata also looks at
	// this interval.
	lease = 2 * time.Second
	// KnockWait is the time that a running cluster has to answer a knock.
	KnockWait = 3 * lease
	// maxSteps bounds the comparisons of one call. Only the tokens of other nodes make it need more than four.
	maxSteps = 12
)

var (
	errForeign = errors.New("the folder in the object store has another history of this cluster: a copy of its " +
		"disks has run, or they went back in time")
	// ErrOtherHistory reports that the cluster has lost its folder, and that its version allows no other one.
	ErrOtherHistory = hint.With(errForeign, "if its disks were put back, run 'chronik cluster upgrade finalize', and "+
		"then 'chronik cluster confirm restored'; or give it another object_store.url")
	errOvertaken = errors.New("other nodes keep replacing the fencing token")
)

// Fence decides whether this node may write to the object store.
type Fence struct {
	self   peers.Self
	bucket bucket.Bucket
	store  *layout.Store
	// covers counts the calls of Cover that have asked for a token.
	covers atomic.Uint64

	// turn is held during each exchange with the store, and guards the fields below.
	turn chan struct{}
	// started is an index that the metadata had after the start of this node, 0 until that is known.
	started ident.Index
	// covered is the last value of covers for which a token is stored.
	covered uint64
	// failingSince is when the metadata began to fail, zero if it has not since the last exchange.
	failingSince time.Time

	mu    sync.Mutex
	state state
}

// state is the knowledge of a node about the folder.
type state struct {
	// folder is where the node has last found that it may write, "" if it has not or no longer.
	folder string
	// checked is the beginning of the request that has shown this.
	checked time.Time
	// warm is the newest Fence that was committed after the node's start and found in the store, zero if there is none.
	warm metadata.Fence
	// refusal is ErrOtherHistory or nil.
	refusal error
	// contradicted is set if a backup has shown another history while the cluster could not move.
	contradicted bool
	// surveyed is the cluster's folder at the last survey, and standings its result.
	surveyed  string
	standings map[string]string
	// cleared is the beginning of that survey. It is zero if the survey has shown that this history is a copy.
	cleared time.Time
}

// New returns the Fence of a node. It sends nothing.
func New(self peers.Self, b bucket.Bucket) *Fence {
	return &Fence{self: self, bucket: b, store: layout.New(b), turn: make(chan struct{}, 1)}
}

func (f *Fence) read() state {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *Fence) change(do func(*state)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(&f.state)
}

// handoverGrace is how long exchanges wait for a new leader of the metadata, and handoverPause the time between tries.
const (
	handoverGrace = 2 * time.Second
	handoverPause = 50 * time.Millisecond
)

// inTurn runs an exchange, and repeats it if the metadata has only just begun to fail. Otherwise each handover of the
// metadata's leadership would fail the uploads of all nodes.
func (f *Fence) inTurn(ctx context.Context, do func() error) error {
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	for {
		err := do()
		if !errors.Is(err, errNoMetadata) {
			f.failingSince = time.Time{}
			return err
		}
		f.failingSince = cmp.Or(f.failingSince, time.Now())
		if time.Since(f.failingSince) >= handoverGrace || !task.Sleep(ctx, handoverPause) {
			return err
		}
	}
}

// isOff reports whether the cluster version allows no tokens.
func (f *Fence) isOff() bool {
	return f.self.Metadata.Image().Fence.Index == 0 && !f.self.Features.Supports(feature.Fencing)
}

func (f *Fence) isUnconfirmed() bool { return f.self.Metadata.Image().Fence.IsUnconfirmed() }

// Hold returns nil if this node may now write to the folder that the metadata names. It may move the cluster to a new
// folder first, or make it wait for the operator.
func (f *Fence) Hold(ctx context.Context) error {
	isLeased := func() bool {
		s, img := f.read(), f.self.Metadata.Image()
		lowered := s.warm.Index > 0 && img.Fence.Index == 0 // the tokens must go before the node is downgraded
		return s.folder == img.Folder() && time.Since(s.checked) < lease && !lowered && !img.Fence.IsUnconfirmed()
	}
	if isLeased() {
		return nil
	}
	return f.inTurn(ctx, func() error {
		if isLeased() {
			return nil
		}
		return f.renew(ctx)
	})
}

// renew begins a new lease. One read is enough while nobody has knocked since the node's last token (rule Z4).
func (f *Fence) renew(ctx context.Context) error {
	s, img, began := f.read(), f.self.Metadata.Image(), time.Now()
	if s.folder != img.Folder() || s.warm.Index == 0 || img.Fence.Index == 0 || img.Fence.IsUnconfirmed() {
		return f.establish(ctx, 0)
	}

	folder, err := f.store.Cluster(s.folder)
	if err != nil {
		return err
	}
	knocked, err := folder.Knocked(ctx)
	if err != nil {
		return err
	}
	if knocked >= s.warm.Token.Number {
		return f.establish(ctx, 0)
	}
	f.change(func(s *state) { s.checked = began })
	return nil
}

// Ticket names the present moment for Cover. It does not block.
func (f *Fence) Ticket() uint64 { return f.covers.Load() }

// Cover returns nil when the store has a token that was committed after the moment of a ticket (rule Z3).
func (f *Fence) Cover(ctx context.Context, ticket uint64) error {
	if f.isOff() {
		return nil
	}
	return f.inTurn(ctx, func() error {
		if f.covered > ticket {
			return nil
		}
		number := f.covers.Add(1)
		if err := f.self.ReadMetadata(ctx); err != nil {
			return unavailable(err)
		}
		if err := f.establish(ctx, f.self.Metadata.Image().Index+1); err != nil {
			return err
		}
		f.covered = number
		return nil
	})
}

// CoverMetadata is Cover for the state of the metadata at an index. A state that ends with a token needs no other one.
func (f *Fence) CoverMetadata(ctx context.Context, index ident.Index) error {
	if f.isOff() {
		return nil
	}
	return f.inTurn(ctx, func() error {
		if f.read().warm.Index >= index {
			return nil
		}
		return f.establish(ctx, index)
	})
}

var errNoMetadata = errors.New("the fencing token needs a majority of the metadata")

// unavailable marks an error of the metadata, for which the store is not to blame.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w: %w", errNoMetadata, layout.ErrLocal, err)
}

// comparison is the Fence in the metadata beside the tokens in its folder.
type comparison struct {
	own    metadata.Fence
	folder *layout.Cluster
	layout.Tokens
	began time.Time
}

// isForeign reports whether the folder has a token that this history has not drawn. An object that cannot be read
// proves nothing, unless by its number.
func (c *comparison) isForeign() bool {
	own := c.own.Token
	return c.Last.Number > own.Number || (c.Last.Number == own.Number && c.Last.ID != "" && c.Last.ID != own.ID)
}

// compare only reads. A foreign token is one that the metadata lacks although it is newer than the listing (rule Z2).
func (f *Fence) compare(ctx context.Context) (c comparison, err error) {
	for range maxSteps {
		img := f.self.Metadata.Image()
		if img.Fence.IsUnconfirmed() {
			return c, confirm.ErrUnconfirmed
		}
		c = comparison{own: img.Fence, began: time.Now()}
		c.folder, err = f.store.Cluster(img.Folder())
		if err != nil {
			return c, err
		}
		c.Tokens, err = c.folder.Tokens(ctx, c.own.Token.Number)
		if err != nil || !c.isForeign() {
			return c, err
		}

		if err := f.self.ReadMetadata(ctx); err != nil {
			return c, unavailable(err)
		}
		if now := f.self.Metadata.Image(); now.Folder() == img.Folder() && !now.Fence.IsUnconfirmed() {
			c.own = now.Fence
			return c, nil
		}
	}
	return c, errOvertaken
}

// establish makes sure that the folder's newest token is the cluster's own, that this node is warm, and that the
// token's entry has at least an index. The caller has the turn.
func (f *Fence) establish(ctx context.Context, least ident.Index) error {
	if !f.isOff() {
		if err := f.noteStart(ctx); err != nil {
			return err
		}
	}

	var waitedAt metadata.Token
	for range maxSteps {
		c, err := f.compare(ctx)
		if err != nil {
			return err
		}

		switch {
		case c.isForeign():
			err = f.leave(ctx, c)
		case c.own.Index == 0 && f.isOff():
			f.change(func(s *state) { s.warm = metadata.Fence{} })
			f.grant(c)
			return nil
		case c.Last.Number < c.own.Token.Number:
			err = f.complete(ctx, c)
		case f.started > 0 && c.own.Index > f.started:
			var done bool
			done, err = f.continueWarm(ctx, c, least)
			if done {
				return nil
			}
		case c.Last.Number > 0 && waitedAt != c.own.Token:
			waitedAt, err = c.own.Token, f.knock(ctx, c.own, layout.Histories{{Folder: c.folder.ID(), Last: c.Last}})
		default:
			err = f.draw(ctx, c.own, "")
		}
		if err != nil {
			return err
		}
	}
	return errOvertaken
}

// noteStart finds the index behind which a token makes this node warm. The caller has the turn.
func (f *Fence) noteStart(ctx context.Context) error {
	if f.started > 0 {
		return nil
	}
	if err := f.self.ReadMetadata(ctx); err != nil {
		return unavailable(err)
	}
	f.started = f.self.Metadata.Image().Index
	return nil
}

// continueWarm grants the lease, unless a further token is needed. Then it draws that.
func (f *Fence) continueWarm(ctx context.Context, c comparison, least ident.Index) (done bool, _ error) {
	f.change(func(s *state) { s.warm = c.own })
	if c.own.Index < least {
		return false, f.draw(ctx, c.own, c.own.Token.Run)
	}

	knocked, err := c.folder.Knocked(ctx)
	if err != nil {
		return false, err
	}
	if knocked == c.own.Token.Number {
		return false, f.draw(ctx, c.own, c.own.Token.Run)
	}
	f.grant(c)
	if f.isCleared(c.folder.ID()) {
		_ = c.folder.RemoveOldTokens(ctx, c.Tokens) // they do no harm, and the cleaner reports a store that keeps objects
	}
	return true, nil
}

func (f *Fence) grant(c comparison) {
	f.change(func(s *state) { s.folder, s.checked, s.refusal = c.folder.ID(), c.began, nil })
}

// draw commits the token after that of own, unless another node is faster. Without a run, the token begins one.
func (f *Fence) draw(ctx context.Context, own metadata.Fence, run string) error {
	next := metadata.NewToken(own.Token.Number+1, run)
	_, err := f.self.Submit(ctx, &metadata.AdvanceFence{After: own.Index, Token: next})
	return unavailable(err)
}

// complete stores the token that the metadata has. A new folder first gets the description of its branch.
func (f *Fence) complete(ctx context.Context, c comparison) error {
	if b := c.own.Branch; b != nil && c.Last.Number == 0 {
		if err := c.folder.Begin(ctx, b); err != nil {
			return err
		}
	}
	return c.folder.PutToken(ctx, c.own.Token)
}

// knock asks the writers of some folders for a new token, and gives them the time for it (rule Z5). The wait ends when
// another node of this cluster replaces own.
func (f *Fence) knock(ctx context.Context, own metadata.Fence, at layout.Histories) error {
	for _, h := range at {
		folder, err := f.store.Cluster(h.Folder)
		if err == nil && h.Last.Number > 0 {
			err = folder.Knock(ctx, h.Last.Number)
		}
		if err != nil {
			return err
		}
	}

	waiting, cancel := context.WithTimeout(ctx, KnockWait)
	defer cancel()
	_, err := f.self.Metadata.WaitUntil(waiting, func(img *metadata.Image) bool { return img.Fence.Index != own.Index })
	if waiting.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
