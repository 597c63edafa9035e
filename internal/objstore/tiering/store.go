package tiering

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// Reasons why a node does not use its object store for remote segments.
var (
	// ErrNoStore means that object_store.url is not set.
	ErrNoStore = errors.New("this node has no object store: object_store.url is not set")
	// ErrOtherStore means that the store answers, and does not have the id that the metadata has.
	ErrOtherStore = errors.New("this is not the object store with the remote segments")
	// ErrUnchecked means that the node has not been able to compare the ids yet.
	ErrUnchecked = errors.New("the id of the object store has not been checked yet")
)

const (
	// checkEvery is the time between two checks of the right store. Any other is checked every checkAgain.
	checkEvery = 10 * time.Second
	checkAgain = time.Second
)

// store compares the id in the node's object store with that in the metadata.
type store struct {
	opt Options

	mu      sync.Mutex
	right   bool      // the last answer of the store had the right id
	problem error     // why right is false; nil before the first attempt
	checked time.Time // the start of the attempt that decided this
}

// folder returns the folder of a cluster in the node's store.
func (s *store) folder(cluster string) (*layout.Cluster, error) {
	if s.opt.Bucket == nil {
		return nil, ErrNoStore
	}
	return layout.New(s.opt.Bucket).Cluster(cluster)
}

func (s *store) usable() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.right:
		return nil
	case s.opt.Bucket == nil:
		return ErrNoStore
	case s.problem == nil:
		return ErrUnchecked
	}
	return s.problem
}

// watch keeps the verdict up to date until ctx ends. Before the first tiered topic, it sends no request.
func (s *store) watch(ctx context.Context) {
	if s.opt.Bucket == nil {
		return
	}
	tiered := func(img *metadata.Image) bool { return !img.Tiers.IsZero() || hasTieredTopic(img) }
	for pause := time.Duration(0); task.Sleep(ctx, pause); {
		if _, err := s.opt.Metadata.WaitUntil(ctx, tiered); err != nil {
			return
		}
		pause = checkEvery
		if s.prepare(ctx) != nil {
			pause = checkAgain
		}
	}
}

func hasTieredTopic(img *metadata.Image) bool {
	for t := range img.Topics() {
		if t.Tiered() || t.Origin != nil {
			return true
		}
	}
	return false
}

// prepare is Tiers.Prepare.
func (s *store) prepare(ctx context.Context) error {
	if s.opt.Metadata.Image().Tiers.StoreID == "" {
		began := time.Now()
		if err := s.giveID(ctx); err != nil {
			s.note(began, err)
			return err
		}
	}
	return s.check(ctx)
}

// giveID writes the first id to the store, and then to the metadata.
func (s *store) giveID(ctx context.Context) error {
	img := s.opt.Metadata.Image()
	c, err := s.folder(img.Folder())
	if err != nil {
		return err
	}
	nodes := map[ident.NodeID]bool{}
	for _, b := range img.Brokers() {
		nodes[b.Node] = s.opt.Alive(b.Node)
	}
	id, err := c.NewStoreID(ctx, nodes)
	if err != nil {
		return fmt.Errorf("the object store has no id yet: %w", err)
	}
	_, err = s.opt.Submit(ctx, &metadata.SetObjectStore{ID: id})
	return err
}

// check reads the id from the store. It returns nil if that is the id in the metadata.
func (s *store) check(ctx context.Context) error {
	began := time.Now()
	err := s.compare(ctx, s.opt.Metadata.Image())
	if ctx.Err() == nil {
		s.note(began, err)
	}
	return err
}

// lacks is a check that ends soon, even if the store hangs. It reports whether the node lacks the right store.
func (s *store) lacks(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, checkAgain)
	defer cancel()
	return s.check(ctx) != nil
}

func (s *store) compare(ctx context.Context, img *metadata.Image) error {
	c, err := s.folder(img.Folder())
	if err != nil {
		return err
	}
	want := img.Tiers.StoreID
	if want == "" {
		return ErrUnchecked
	}
	id, err := c.StoreID(ctx)
	if err == nil && id == "" {
		id, err = s.inherit(ctx, c, img.Tiers)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the id of the object store cannot be read: %w", err)
	case id == "":
		return fmt.Errorf("%w: %s lacks the object %s/%s", ErrOtherStore, s.opt.Bucket, c.ID(), layout.StoreObject)
	case id != want:
		return fmt.Errorf("%w: %s has the id %q, and the cluster has %s", ErrOtherStore, s.opt.Bucket, id, want)
	}
	return nil
}

// inherit writes the id to the folder of a restored cluster, if the folder of an ancestor has it. It returns the id
// that the cluster's folder has afterwards.
func (s *store) inherit(ctx context.Context, own *layout.Cluster, tiers metadata.Tiers) (string, error) {
	for _, ancestor := range tiers.Ancestors {
		c, err := s.folder(ancestor)
		if err != nil {
			return "", err
		}
		id, err := c.StoreID(ctx)
		if err != nil {
			return "", err
		}
		if id == tiers.StoreID {
			return own.PutStoreID(ctx, id)
		}
	}
	return "", nil
}

// note records the result of an attempt that began at that time. A store that does not answer keeps its verdict.
func (s *store) note(began time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	other, wasOther := errors.Is(err, ErrOtherStore), errors.Is(s.problem, ErrOtherStore)
	answered := err == nil || other
	if began.Before(s.checked) || (!answered && (s.right || wasOther)) {
		return
	}
	switch {
	case other && !wasOther:
		s.opt.Log.Error("remote segments are neither written nor read", "err", err)
	case err == nil && !s.right:
		s.opt.Log.Info("the object store has the cluster's id: remote segments are written and read")
	}
	s.right, s.problem = err == nil, err
	if answered {
		s.checked = began
	}
}
