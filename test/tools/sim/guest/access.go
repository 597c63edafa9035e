//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/internal/base/config"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// access is the load of users and ACLs. Users appear, get the permission to read, lose it in one of several ways, and
// try to read from every node all the time. Meanwhile the ACL mode changes. The other clients of the run do not log in:
// an ACL allows them everything, so a wrong refusal also ends the run of their producers. One of accessEvery runs has
// this load, and none of the fixed seeds of 'make sim WHAT=ci', which must stay fast.
type access struct {
	w            *world
	wg           sync.WaitGroup
	admins       []*kgo.Client // one for each node, over its local socket
	salted, salt []byte        // of the password that all users have

	// abandoned: a request for another ACL mode got no answer, so a node may still carry it out.
	abandoned bool

	mu    sync.Mutex
	users []*user // those that got their right
}

const (
	accessEvery   = 4
	userLifetimes = 2 // users at a time
	password      = "correct horse"
	scramSHA256   = 1 // Kafka's number of the mechanism
)

// user is a user with one connection to each node.
type user struct {
	name    string
	clients []*kgo.Client
	// given and taken are the metadata indexes at which the user had got its right and had lost it; 0: not yet.
	given, taken uint64
	// sure: each request that gave the permission was answered at the first attempt. Otherwise a delayed one may give
	// it again.
	sure bool
}

func newAccess(w *world) *access {
	if w.rand("access").IntN(accessEvery) != 0 {
		return nil
	}
	return &access{w: w}
}

// userAddr is the address at which a node accepts clients that log in.
func userAddr(id int) string { return fmt.Sprintf("127.0.0.1:%d", 9300+id) }

func userListener(id int) config.Listener {
	return config.Listener{Name: "users", Accepts: "sasl_plaintext", Listen: userAddr(id), Advertised: userAddr(id)}
}

// prepare creates a superuser, allows everything to clients without a login, and turns the ACLs on.
func (a *access) prepare() bool {
	var err error
	if a.salted, a.salt, err = sasl.SaltPassword(sasl.ScramSHA256, password, sasl.GeneratedIterations); err != nil {
		panic(err)
	}
	for _, n := range a.w.nodes {
		a.admins = append(a.admins, a.client(kafkaAddr(n.id), a.w.net.dialLocal, kgo.MaxVersions(kversion.Stable())))
	}
	return a.w.await("the ACLs are on", convergence, func() error {
		for _, req := range []kmsg.Request{
			a.upsert("root"), setting("super.users", "User:root"), everything(), setting("acl.mode", "on"),
		} {
			if err := a.ask(context.Background(), 0, req); err != nil {
				return err
			}
		}
		return nil
	})
}

func (a *access) client(
	addr string, dial func(context.Context, string) (net.Conn, error), opts ...kgo.Opt,
) *kgo.Client {
	cl, err := kgo.NewClient(append(a.w.options(), append(opts, kgo.SeedBrokers(addr),
		kgo.Dialer(func(ctx context.Context, _, host string) (net.Conn, error) { return dial(ctx, host) }))...)...)
	if err != nil {
		panic(err)
	}
	return cl
}

func (a *access) start(ctx context.Context) {
	for i := range userLifetimes {
		rng := a.w.rand(fmt.Sprintf("users %d", i))
		a.wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				a.live(ctx, rng, fmt.Sprintf("user-%d-%d", i, n))
			}
		})
	}
	a.wg.Go(func() { a.changeModes(ctx) })
}

// live is the life of one user.
func (a *access) live(ctx context.Context, rng *rand.Rand, name string) {
	u := &user{name: name}
	for _, n := range a.w.nodes {
		dial := func(ctx context.Context, addr string) (net.Conn, error) { return a.w.net.dial(ctx, 0, addr) }
		// Fetch names its topics
		u.clients = append(u.clients, a.client(userAddr(n.id), dial, kgo.MaxVersions(kversion.V2_7_0()),
			kgo.SASL(scram.Auth{User: name, Pass: password}.AsSha256Mechanism())))
	}
	_, made := a.change(ctx, rng, a.upsert(name))
	given, allowed := a.change(ctx, rng, rule(name, acl.Allow))
	if given == 0 {
		u.close()
		return
	}
	u.given, u.sure = given, made && allowed
	a.mu.Lock()
	a.users = append(a.users, u)
	a.mu.Unlock()
	a.use(ctx, rng, u)
	if ctx.Err() == nil { // otherwise the end checks this user with its right
		u.taken, _ = a.change(context.Background(), rng, taking(rng, name))
		a.use(ctx, rng, u)
	}
}

// use tries to read from one node after another for a while.
func (a *access) use(ctx context.Context, rng *rand.Rand, u *user) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(500+rng.IntN(4000))*time.Millisecond)
	defer cancel()
	for ctx.Err() == nil {
		a.judge(ctx, u, a.w.nodes[rng.IntN(len(a.w.nodes))])
		time.Sleep(time.Duration(rng.IntN(200)) * time.Millisecond)
	}
}

// judge checks the answer of a node that knows the last change of the user. A node accepts clients only when its
// metadata is as new as that of the cluster, so this holds also if the node starts again meanwhile.
func (a *access) judge(ctx context.Context, u *user, n *node) {
	index, mode := a.knows(n)
	switch {
	case u.taken == 0 && index >= u.given:
		if got := u.read(ctx, n); got == refused {
			a.w.fail("nobody with a right is refused",
				"node %d refuses %s, which may read since metadata index %d; the node was at %d", n.id, u.name, u.given,
				index)
		} else if got == served {
			a.w.count("rights used", 1)
		}
	case u.taken > 0 && index >= u.taken && u.sure && mode == "on":
		if a.serves(ctx, u, n) {
			a.w.fail("a right that was taken away has no effect",
				"node %d serves %s, which may not read since metadata index %d; the node was at %d", n.id, u.name,
				u.taken, index)
		}
	}
}

// serves reports whether a node serves a user twice, with the ACL mode on. Once is possible: the node closes the
// connections of a deleted user a moment after the deletion, and the mode may have changed meanwhile.
func (a *access) serves(ctx context.Context, u *user, n *node) bool {
	for range 2 {
		got := u.read(ctx, n)
		if got == refused {
			a.w.count("lost rights refused", 1)
		}
		if _, mode := a.knows(n); got != served || mode != "on" {
			return false
		}
		time.Sleep(time.Second)
	}
	return true
}

// knows returns the metadata index and the ACL mode of a node. Both are zero if it is down.
func (a *access) knows(n *node) (index uint64, mode string) {
	src := n.source()
	if src == nil {
		return 0, ""
	}
	return src.Cluster().MetaIndex, src.Security().ACLMode
}

// verdict is a node's answer to a user that wants to read.
type verdict int

const (
	silent verdict = iota // no answer
	served
	refused
)

func (u *user) read(ctx context.Context, n *node) verdict {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 << 10
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 1 << 10
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	got, err := u.clients[n.id-1].SeedBrokers()[0].Request(ctx, req)
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		return refused
	}
	resp, ok := got.(*kmsg.FetchResponse)
	if err != nil || !ok || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return silent
	}
	if resp.Topics[0].Partitions[0].ErrorCode == kerr.TopicAuthorizationFailed.Code {
		return refused
	}
	return served
}

// changeModes switches between the ACL modes "on" and "audit".
func (a *access) changeModes(ctx context.Context) {
	rng := a.w.rand("ACL modes")
	for ctx.Err() == nil {
		for _, mode := range []string{"audit", "on"} {
			wait := time.Duration(1000+rng.IntN(4000)) * time.Millisecond
			if mode == "on" {
				wait /= 4
			}
			select {
			case <-time.After(wait):
			case <-ctx.Done():
			}
			_, once := a.change(context.Background(), rng, setting("acl.mode", mode))
			a.abandoned = a.abandoned || !once
		}
	}
}

// change sends a request to one node after another until it succeeds. It returns the metadata index of the node that
// has carried it out, and whether there was only one attempt. The index is 0 if ctx ended before.
func (a *access) change(ctx context.Context, rng *rand.Rand, req kmsg.Request) (index uint64, once bool) {
	for once = true; ctx.Err() == nil && !a.w.failed(); once = false {
		n := rng.IntN(len(a.w.nodes))
		was := a.w.nodes[n].current()
		err := a.ask(ctx, n, req)
		index, _ = a.knows(a.w.nodes[n])
		if err == nil && index > 0 && was == a.w.nodes[n].current() {
			a.w.count("changes of users and rights", 1)
			return index, once
		}
		time.Sleep(step)
	}
	return 0, false
}

// end checks that every node has the same users and permissions, and acts accordingly.
func (a *access) end() {
	if a.abandoned {
		time.Sleep(10 * time.Second) // or that request could come after the following one
	}
	a.change(context.Background(), a.w.rand("ACL modes"), setting("acl.mode", "on"))
	a.w.await("users and rights are the same everywhere", convergence, func() error {
		first := ""
		for i, n := range a.w.nodes {
			all, err := a.describe(i)
			if err != nil {
				return fmt.Errorf("node %d: %w", n.id, err)
			}
			if _, mode := a.knows(n); mode != "on" {
				return fmt.Errorf("node %d has the ACL mode %s", n.id, mode)
			}
			if i == 0 {
				first = all
			} else if all != first {
				return fmt.Errorf("node %d has %s, node 1 has %s", n.id, all, first)
			}
		}
		return nil
	})
	for _, u := range a.users {
		for _, n := range a.w.nodes {
			a.judge(context.Background(), u, n)
		}
	}
	a.close()
}

func (a *access) close() {
	for _, u := range a.users {
		u.close()
	}
	for _, cl := range a.admins {
		cl.Close()
	}
}

func (u *user) close() {
	for _, cl := range u.clients {
		cl.Close()
	}
}

// describe returns the users and ACLs of a node as text.
func (a *access) describe(node int) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.ResourceType, acls.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	acls.Operation, acls.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	var all []string
	for _, req := range []kmsg.Request{acls, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()} {
		got, err := a.admins[node].SeedBrokers()[0].Request(ctx, req)
		if err != nil {
			return "", err
		}
		switch r := got.(type) {
		case *kmsg.DescribeACLsResponse:
			for _, one := range r.Resources {
				all = append(all, fmt.Sprintf("%+v", one))
			}
		case *kmsg.DescribeUserSCRAMCredentialsResponse:
			for _, one := range r.Results {
				all = append(all, fmt.Sprintf("%+v", one))
			}
		}
	}
	slices.Sort(all)
	return fmt.Sprint(all), nil
}
