package kafka

import (
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/invariant"
	"chronik/internal/server/usage"
)

// A panic in a handler is a bug. If it has left nothing shared half-changed, it ends only its connection: a client
// repeats the request at the next node, and would stop them all. Otherwise the node stops, because a table with a wrong
// entry or a lock that nobody releases is worse than a restart.
//
// The stack of the panic tells the two apart. Shared state is consistent between the calls of its owner. So a panic is
// contained if no owner of shared state is on the stack. A package counts as an owner unless it is listed below.
// Handlers must release by defer whatever they hold across calls, such as the token of a semaphore.

const handlerPrefix = "server/kafka."

// modulePrefix is the path of the folder internal, whatever the module is called.
var modulePrefix = strings.TrimSuffix(reflect.TypeFor[containedPanic]().PkgPath(), "server/kafka")

// statelessCode has the beginnings of the names of functions that change only what belongs to their request.
var statelessCode = []string{
	handlerPrefix,
	"base/codec.", "base/crc.", "base/ident.", "base/rawjson.", "base/task.",
	"cluster/groupconfig.", "cluster/topicconfig.", "security/acl.", "storage/record.",
	"cluster/metadata.", // handlers get only immutable Images
	"server/validation.(*Batch).Check",
	"schema/avro.", "schema/jsonschema.", "schema/jsontree.", "schema/protobuf.", "schema/walk.",
}

// statefulHandlerCode are the exceptions in this package: the types with a lock, and the requests that hold the turn of
// a share session.
var statefulHandlerCode = []string{
	"(*expiredBatches).", "(*fetchSessions).", "(*fetchWatch).", "(*latecomers).", "(*noRoom).", "(*panicLog).",
	"(*pendingRetries).", "(*quotas).", "(*shareSessions).", "(*streamsProblems).",
	"shareFetch", "shareAcknowledge",
}

// containedPanic is a panic that has left all shared state consistent.
type containedPanic struct {
	cause any
	stack []byte
}

func (p *containedPanic) Error() string { return fmt.Sprint(p.cause) }

// containOrCrash goes on with a panic unless it can be contained. The deferred function that has recovered it calls it.
func containOrCrash(cause any) *containedPanic {
	if _, broken := cause.(invariant.Violation); broken || sharedStateOnStack() {
		panic(cause)
	}
	if p, ok := cause.(*containedPanic); ok { // of another goroutine
		return p
	}
	return &containedPanic{cause, debug.Stack()}
}

// sharedStateOnStack reports whether an owner of shared state is on the caller's stack, above Handler.Serve.
func sharedStateOnStack() bool {
	var pcs [256]uintptr
	n := runtime.Callers(0, pcs[:])
	frames := runtime.CallersFrames(pcs[:n])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		name, ours := strings.CutPrefix(f.Function, modulePrefix)
		if name == handlerPrefix+"(*Handler).Serve" {
			return false
		}
		if ours && ownsSharedState(name) {
			return true
		}
	}
	return n == len(pcs) // the rest is unknown
}

func ownsSharedState(function string) bool {
	beginsWithAny := func(name string, prefixes []string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	return !beginsWithAny(function, statelessCode) ||
		beginsWithAny(strings.TrimPrefix(function, handlerPrefix), statefulHandlerCode)
}

// containPanic is deferred by Serve. The request gets no response, as if the node had crashed for this client alone.
func (c *exchange) containPanic() {
	cause := recover()
	if cause == nil {
		return
	}
	p := containOrCrash(cause)

	// Report first: when the client sees the closed connection, the reason is in the log.
	c.h.metrics.panics.Inc()
	client := c.req.Sender()
	if c.h.panics.add(c.api, client) {
		c.h.log.Error("handler panic: the connection is closed", "api", c.api.name,
			"api_version", c.req.Version, "client", client.Host.String(), "client_id", usage.Shortened(client.ID),
			"panic", p.Error(), "stack", string(p.stack))
	}

	if c.req.Conn != nil {
		c.req.Conn.Close()
	}
	if c.state.CompareAndSwap(exchangeOpen, exchangeAborted) {
		c.reply(nil) // it releases the request's memory
	}
}

const (
	// panicWarningTime is how long the problem stays after the last panic.
	panicWarningTime = time.Hour
	// panicLogInterval is the least time between two stacks of an API in the log.
	panicLogInterval = time.Minute
)

// panicLog has the contained panics by API.
type panicLog struct {
	mu    sync.Mutex
	byAPI map[*api]apiPanics
}

type apiPanics struct {
	last, logged time.Time
	client       usage.Client // of the last one
}

// add records a panic, and reports whether it shall be logged.
func (l *panicLog) add(a *api, client usage.Client) (log bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byAPI == nil {
		l.byAPI = map[*api]apiPanics{}
	}

	p := l.byAPI[a]
	p.last, p.client = time.Now(), client
	log = p.last.Sub(p.logged) >= panicLogInterval
	if log {
		p.logged = p.last
	}
	l.byAPI[a] = p
	return log
}

// Panics returns a warning for each API whose handler has panicked lately.
func (h *Handler) Panics() (all []baseapi.GroupProblem) {
	h.panics.mu.Lock()
	defer h.panics.mu.Unlock()
	for i := range apis {
		p, ok := h.panics.byAPI[&apis[i]]
		if !ok || time.Since(p.last) > panicWarningTime {
			continue
		}
		all = append(all, baseapi.GroupProblem{Problem: finding.HandlerPanic.Textf(
			"node %d closed a connection of the client %q at %s, because the handler of %s panicked",
			h.produce.cluster.Self(), usage.Shortened(p.client.ID), p.client.Host, apis[i].name)})
	}
	return all
}
