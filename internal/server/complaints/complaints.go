// Package complaints decides whether clients cannot reach this node. The node cannot see that alone, because it looks
// the same as clients that have nothing to do. So a probe complains to a node that it reaches, which passes it on.
//
// The probe may be the one with the broken network. So the evidence is safe only if all of this holds for a listener:
//
//  1. A probe has reached a majority of the nodes for some seconds, but not this one.
//  2. The listener has had no request at all for some seconds.
//  3. There is a second sign. Either steady clients fell silent when the probe began to fail, or a probe at another
//     address complains, too.
//
// After that, it stays safe until the next request arrives. Nothing is stored.
package complaints

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// methodComplain passes a complaint on to the node that it is about.
var methodComplain = peers.Method[api.Complaint, struct{}]{Name: "probe.complain", Timeout: time.Second}

// Box has the complaints about this node.
type Box struct {
	self  peers.Self
	heard func(listener string) (wire.Heard, bool)

	mu        sync.Mutex
	listeners map[string]*evidence // by name
}

// New returns an empty Box. heard is wire.Server.Heard.
func New(self peers.Self, heard func(listener string) (wire.Heard, bool)) *Box {
	return &Box{self: self, heard: heard, listeners: map[string]*evidence{}}
}

// AddMethods adds the methods that the Box answers.
func (b *Box) AddMethods(m peers.Methods) {
	methodComplain.Handle(m, func(_ context.Context, c api.Complaint) (struct{}, error) {
		return struct{}{}, b.take(c)
	})
}

// PassOn sends a complaint to the node that it is about.
func (b *Box) PassOn(ctx context.Context, node ident.NodeID, c api.Complaint) (none api.ComplaintReceipt, _ error) {
	img := b.self.Metadata.Image()
	if img.JoinedBroker(node) == nil {
		return none, api.Errorf(api.ErrNotFound, "node %d is not in the cluster", node)
	}
	if all := len(img.JoinedBrokers()); 2*c.Reached <= all {
		return none, api.Errorf(api.ErrRefused, "the probe reaches %d of %d nodes, which is no majority",
			c.Reached, all)
	}
	if _, err := methodComplain.Ask(ctx, b.self, node, c); err != nil {
		return api.ComplaintReceipt{Reason: err.Error()}, nil
	}
	return api.ComplaintReceipt{Delivered: true}, nil
}

func (b *Box) take(c api.Complaint) error {
	name := listenerAt(b.self.Metadata.Image().Broker(b.self.Node), c.Address)
	if _, serves := b.heard(name); !serves {
		return fmt.Errorf("it does not serve clients at %q", c.Address)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if e := b.listeners[name]; e == nil || e.address != c.Address {
		b.listeners[name] = newEvidence(c.Address)
	}
	return b.listeners[name].add(c, time.Now())
}

// listenerAt returns the name of the listener that is advertised with this address, or "".
func listenerAt(b *metadata.Broker, addr string) string {
	if b == nil {
		return ""
	}
	if b.KafkaAddr() == addr {
		return acl.MainListener
	}
	for _, l := range b.Listeners {
		if net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))) == addr {
			return l.Name
		}
	}
	return ""
}

// Addresses returns the addresses about which probes complain.
func (b *Box) Addresses() (all []api.UnreachedAddress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(b.listeners)) {
		heard, serves := b.heard(name)
		if !serves {
			continue
		}
		if a := b.listeners[name].weigh(heard, time.Now()); len(a.Probes) > 0 {
			all = append(all, a)
		}
	}
	return all
}

// Unreachable returns the safe evidence that clients cannot reach this node in words, or "". It does no I/O.
func (b *Box) Unreachable() string {
	for _, a := range b.Addresses() {
		if a.Caveat == "" {
			return fmt.Sprintf("clients have not reached it at %s for %d s (probed from %s)", a.Address, a.Seconds,
				strings.Join(a.Probes, ", "))
		}
	}
	return ""
}
