// Package addresscheck stops a rolling restart at the first node with a wrong advertised address. Such a node does not
// count as caught up, and Kubernetes waits for a pod that is not ready.
//
// The other nodes try the address, because a node reaches itself at addresses that are useless to clients, and often
// not through its own load balancer. But the nodes may be outside of the clients' network. So an address is wrong only
// if no node reaches it, while one reaches another node at the same listener. That holds for the first node of a
// rollout, and not for a cluster that starts before its DNS records or load balancers exist.
//
// The check begins with the first question for the node's readiness, and ends for good when it passes. So a later
// outage of DNS or of a load balancer makes no node unready.
package addresscheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

const (
	// reachTimeout limits the attempt to reach one address.
	reachTimeout = 2 * time.Second
	// retryEvery is the pause between two checks of an address that is wrong.
	retryEvery = 2 * time.Second
)

const advice = "correct the address, and restart only this node. If it is right, check its DNS record, its firewall, " +
	"and that its load balancer or service also leads to a node that is not ready"

// errUnchecked delays the node's readiness like a wrong address, but is no problem of its own.
var errUnchecked = errors.New("the advertised addresses are not checked yet")

// question asks a node to try the addresses of one listener.
type question struct {
	// Node is the one whose address is checked.
	Node     ident.NodeID `json:"node"`
	Listener string       `json:"listener"`
	TLS      bool         `json:"tls,omitempty"`
}

// outcome is what one node has found.
type outcome struct {
	// Failure is the reason why it has not reached the checked node, or "".
	Failure string `json:"failure,omitempty"`
	// TimedOut is set if that reason is silence.
	TimedOut bool `json:"timed_out,omitempty"`
	// ReachesOthers is set if it has reached a node other than that one and itself.
	ReachesOthers bool `json:"reaches_others,omitempty"`
}

var methodTry = peers.Method[question, outcome]{Name: "address.try", Timeout: 2 * reachTimeout}

// Options are the parts of the node that a Checker needs.
type Options struct {
	peers.Self
	Listeners []config.Listener
	// Serving reports whether the node serves clients.
	Serving func() bool
	// Spawn runs a goroutine of the node, and returns false if the node stops.
	Spawn func(func()) bool
	Dial  func(ctx context.Context, addr string) (net.Conn, error)
	// Certificate returns the node's certificate, for listeners that ask for one. It may be nil.
	Certificate func() *tls.Certificate
	// FullName returns the fully qualified name of this machine, or "".
	FullName func(context.Context) string
}

// Checker has the verdict on the addresses of this node.
type Checker struct {
	opt   Options
	begun atomic.Bool
	// checked is closed after the first check.
	checked chan struct{}
	// failure has the result of the last check.
	failure atomic.Pointer[error]
}

// New returns a Checker that answers the other nodes.
func New(opt Options) *Checker {
	c := &Checker{opt: opt, checked: make(chan struct{})}
	methodTry.Handle(opt.Methods, c.try)
	return c
}

// Objection returns an error while an address of this node is wrong. The first call waits for the check.
func (c *Checker) Objection() error {
	if !c.opt.Serving() {
		return nil // the node is not ready anyway
	}
	if !c.begun.Swap(true) && !c.opt.Spawn(c.run) {
		close(c.checked)
	}
	<-c.checked
	return c.verdict()
}

func (c *Checker) verdict() error {
	if err := c.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Problems is a health check.
func (c *Checker) Problems() []api.GroupProblem {
	err := c.verdict()
	if !isWrong(err) {
		return nil
	}
	wrong := finding.KafkaAddress.On(int32(c.opt.Node)).RaiseIf(true).Advise(advice).Text(err.Error())
	return []api.GroupProblem{{Problem: wrong}}
}

func isWrong(err error) bool { return err != nil && !errors.Is(err, errUnchecked) }

// run checks the addresses until they pass, or the node stops.
func (c *Checker) run() {
	ctx, wasWrong := c.opt.Life, false
	firstDone := sync.OnceFunc(func() { close(c.checked) })
	for {
		err := c.check(ctx)
		c.failure.Store(&err)
		firstDone()

		switch {
		case isWrong(err) && !wasWrong:
			wasWrong = true
			c.opt.Log.Error("this node is not ready for a rolling restart", "err", err, "hint", advice)
		case err == nil && wasWrong:
			c.opt.Log.Info("the advertised addresses have passed their check")
		}
		if err == nil || !task.Sleep(ctx, retryEvery) {
			return
		}
	}
}

func (c *Checker) check(ctx context.Context) error {
	if len(c.opt.Others()) == 0 {
		return nil // no rollout follows, and there is nothing to compare with
	}
	return cmp.Or(task.Map(c.opt.Listeners, func(l config.Listener) error { return c.checkListener(ctx, l) })...)
}

func (c *Checker) checkListener(ctx context.Context, l config.Listener) error {
	if c.isOwnName(ctx, l) {
		return nil
	}
	if registered(c.opt.Metadata.Image().Broker(c.opt.Node), l.Name) == "" {
		return fmt.Errorf("%w: that of the listener %s is not published", errUnchecked, l.Name)
	}

	q := question{Node: c.opt.Node, Listener: l.Name, TLS: !l.Accepts.Plaintext()}
	replies := slices.DeleteFunc(methodTry.AskEach(ctx, c.opt.Self, c.opt.Others(), q),
		func(r peers.Reply[outcome]) bool { return r.Err != nil })
	if len(replies) == 0 { // as beside nodes of release 0.10
		own, err := c.try(ctx, q)
		if err != nil || own.TimedOut { // many load balancers drop the connections of a node to itself
			return err
		}
		replies = append(replies, peers.Reply[outcome]{Node: c.opt.Node, Answer: own})
	}

	isReached := slices.ContainsFunc(replies, func(r peers.Reply[outcome]) bool { return r.Answer.Failure == "" })
	i := slices.IndexFunc(replies, func(r peers.Reply[outcome]) bool { return r.Answer.ReachesOthers })
	if isReached || i < 0 {
		return nil
	}
	return fmt.Errorf("node %d advertises %s for its listener %s, where node %d does not reach it, although it reaches "+
		"others: %s", c.opt.Node, l.Advertised, l.Name, replies[i].Node, replies[i].Answer.Failure)
}

// isOwnName reports whether a listener advertises its own port at the machine's name, with at least a part of its
// domain. That needs no test, which would wait until the DNS caches have forgotten a pod's former IP address.
func (c *Checker) isOwnName(ctx context.Context, l config.Listener) bool {
	host, port, _ := net.SplitHostPort(l.Advertised) // both are valid after Load
	_, ownPort, _ := net.SplitHostPort(l.Listen)
	if port != ownPort || !strings.Contains(host, ".") || net.ParseIP(host) != nil {
		return false
	}
	return strings.HasPrefix(strings.ToLower(c.opt.FullName(ctx))+".", strings.ToLower(host)+".")
}

// try answers a question. It dials only addresses that the metadata has.
func (c *Checker) try(ctx context.Context, q question) (f outcome, _ error) {
	reading, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if err := c.opt.ReadMetadata(reading); err != nil { // an older Image may have the node's former address
		return f, fmt.Errorf("%w: %w", errUnchecked, err)
	}

	img := c.opt.Metadata.Image()
	if registered(img.Broker(q.Node), q.Listener) == "" {
		return f, fmt.Errorf("node %d has no listener %q", q.Node, q.Listener)
	}
	reach := func(b *metadata.Broker) error { return c.reach(ctx, img.ClusterID, b, q) }

	// The comparison runs meanwhile, so that two timeouts do not add up.
	nodes := slices.DeleteFunc(slices.Clone(img.JoinedBrokers()), func(b *metadata.Broker) bool {
		return b.Node == q.Node || b.Node == c.opt.Node || registered(b, q.Listener) == "" || !c.opt.Alive(b.Node)
	})
	errs := task.Map(slices.Insert(nodes, 0, img.Broker(q.Node)), reach)
	if err := errs[0]; err != nil {
		network, ok := errors.AsType[net.Error](err)
		f.Failure, f.TimedOut = err.Error(), ok && network.Timeout()
	}
	f.ReachesOthers = slices.Contains(errs[1:], nil)
	return f, nil
}

// registered returns the address that clients of a listener get for a node, or "". b may be nil.
func registered(b *metadata.Broker, listener string) string {
	if b == nil {
		return ""
	}
	if listener == config.MainListener {
		return b.KafkaAddr()
	}
	for _, l := range b.Listeners {
		if l.Name == listener {
			return net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port)))
		}
	}
	return ""
}
