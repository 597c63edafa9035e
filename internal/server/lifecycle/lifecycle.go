// Package lifecycle starts the components of a node in the order in which they were added, and stops them in reverse.
//
// While a component is constructed, it registers its steps and its background work with a Group. The Group then does
// this:
//
//	Run    begins the work of GoEarly
//	       takes the steps of OnStart, and begins the work of Go, in the order of registration
//	       waits for the end of its context, or for Fail
//	Stop   cancels the start and the background work, and calls the functions of OnStopping
//	       waits for the start
//	       takes the steps of OnStop backwards
//	       ends Life, and waits for all goroutines
//	       takes the steps of OnClose backwards
//
// The goroutines are joined in one place and not with their components, because one may wait for something that only
// the stop step of an earlier component ends, such as a call to another node.
package lifecycle

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// Group has the steps and the goroutines of some components. One goroutine registers the steps, calls Run at most once,
// and then calls Stop once. Any goroutine may call Spawn, Fail, Failed, Life and EndLife.
type Group struct {
	earlyWork  []func(context.Context)
	startSteps []func(context.Context) error
	stopping   []func(context.Context)
	stopSteps  []func(context.Context)
	closeSteps []func() error

	// cancelStart ends the start and the background work. startEnded is closed when no start step runs any more. Both
	// are nil before Run.
	cancelStart context.CancelFunc
	startEnded  chan struct{}

	life    context.Context
	endLife context.CancelFunc
	failed  chan error

	mu sync.Mutex
	// joining is set once Stop waits for the goroutines. No further one may begin.
	joining    bool
	goroutines sync.WaitGroup
}

// New returns a Group without steps.
func New() *Group {
	life, endLife := context.WithCancel(context.Background())
	return &Group{life: life, endLife: endLife, failed: make(chan error, 1)}
}

// OnStart adds a step of the start. The next step waits for it, and an error ends Run. It must return when ctx ends.
func (g *Group) OnStart(step func(ctx context.Context) error) {
	g.startSteps = append(g.startSteps, step)
}

// Go adds background work that begins after the start steps that were added before it. ctx ends when the stop begins.
func (g *Group) Go(work func(ctx context.Context)) {
	g.OnStart(func(ctx context.Context) error {
		g.Spawn(func() { work(ctx) })
		return nil
	})
}

// GoEarly is Go for work that must not wait for any start step.
func (g *Group) GoEarly(work func(ctx context.Context)) { g.earlyWork = append(g.earlyWork, work) }

// OnStopping adds a function that learns of a stop before any stop step. It must not block, and a start step may still
// be running. ctx is that of Stop.
func (g *Group) OnStopping(notify func(ctx context.Context)) { g.stopping = append(g.stopping, notify) }

// OnStop adds a step that ends the activity of a component. It is also taken if the component has never started. When
// ctx ends, it should leave out what is optional.
func (g *Group) OnStop(step func(ctx context.Context)) { g.stopSteps = append(g.stopSteps, step) }

// OnClose adds a step that releases something, when no goroutine of the Group can use it any more.
func (g *Group) OnClose(step func() error) { g.closeSteps = append(g.closeSteps, step) }

// Spawn runs a goroutine for which Stop waits. It returns false, and runs nothing, once Stop waits for them.
func (g *Group) Spawn(run func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.joining {
		return false
	}
	g.goroutines.Go(run)
	return true
}

// Life returns the context for work that must go on during the stop. It ends at EndLife, or else after the stop steps.
func (g *Group) Life() context.Context { return g.life }

// EndLife ends Life. A stop step calls it if the remaining steps would wait for such work.
func (g *Group) EndLife() { g.endLife() }

// Fail ends Run with an error. The first error counts.
func (g *Group) Fail(err error) {
	select {
	case g.failed <- err:
	default:
	}
}

// Failed returns the channel from which Run takes the error of Fail.
func (g *Group) Failed() <-chan error { return g.failed }

// Run starts the components. It returns nil when ctx ends, or the error of a start step or of Fail. The start may
// still be under way then, so Stop must follow.
func (g *Group) Run(ctx context.Context) error {
	ctx, g.cancelStart = context.WithCancel(ctx)
	g.startEnded = make(chan struct{})

	for _, work := range g.earlyWork {
		g.Spawn(func() { work(ctx) })
	}
	g.Spawn(func() {
		defer close(g.startEnded)
		g.start(ctx)
	})

	select {
	case <-ctx.Done():
		return nil
	case err := <-g.Failed():
		return err
	}
}

func (g *Group) start(ctx context.Context) {
	for _, step := range g.startSteps {
		// A step may succeed although the stop has begun. The next one would undo a part of that stop.
		if ctx.Err() != nil {
			return
		}
		if err := step(ctx); err != nil {
			if ctx.Err() == nil {
				g.Fail(err)
			}
			return
		}
	}
}

// Stop stops all components, however far their construction or their start has come. It returns when all goroutines
// have ended, with the errors of the close steps. The end of ctx hurries the steps, but skips none.
func (g *Group) Stop(ctx context.Context) error {
	if g.cancelStart != nil {
		g.cancelStart()
	}
	for _, notify := range slices.Backward(g.stopping) {
		notify(ctx)
	}

	// A start step that hangs, for example on a disk, must not keep the stop steps from releasing it. It is still
	// joined below, and no start step follows it.
	if g.startEnded != nil {
		select {
		case <-g.startEnded:
		case <-ctx.Done():
		}
	}

	for _, step := range slices.Backward(g.stopSteps) {
		step(ctx)
	}

	g.endLife()
	g.mu.Lock()
	g.joining = true
	g.mu.Unlock()
	g.goroutines.Wait()

	var errs []error
	for _, step := range slices.Backward(g.closeSteps) {
		errs = append(errs, step())
	}
	return errors.Join(errs...)
}
