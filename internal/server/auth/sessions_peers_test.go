package auth

import (
	"context"
	"crypto/sha256"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// stalledOwner is the network to a node that answers nothing until a time.
type stalledOwner struct {
	transport.Sender
	methods      transport.Methods
	until        time.Time
	disconnected bool // meanwhile
}

func (o stalledOwner) Connected(ident.NodeID) bool {
	return !o.disconnected || !time.Now().Before(o.until)
}

func (o stalledOwner) Call(ctx context.Context, _ ident.NodeID, method string, req []byte) ([]byte, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(time.Until(o.until)):
		return o.methods.Call(ctx, transport.PeerInfo{}, method, req)
	}
}

// TestSessionOfAStalledNode checks that a stall neither signs a user out nor loses a sign-out, and that nobody waits
// for a node that has stopped.
func TestSessionOfAStalledNode(t *testing.T) {
	for name, c := range map[string]struct {
		stall, wait                 time.Duration
		disconnected, gone, answers bool
	}{
		"slow":         {stall: 20 * time.Second, wait: 20 * time.Second, answers: true},
		"disconnected": {stall: 20 * time.Second, wait: 20 * time.Second, disconnected: true, answers: true},
		"hung":         {stall: time.Hour, wait: ownerPatience},
		"stopped":      {stall: time.Hour, disconnected: true, gone: true},
	} {
		for _, end := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				began, owner, methods := time.Now(), &Clients{}, peers.NewMethods()
				methodSession.Handle(methods, owner.serveSession)
				key := owner.sessions.add(session{user: "anna", began: began, until: began.Add(sessionLength)})
				network := stalledOwner{methods: methods.Methods, until: began.Add(c.stall), disconnected: c.disconnected}
				asker := &Clients{opt: Options{
					Self: peers.Self{Node: 1, Sender: network},
					Gone: func(ident.NodeID, time.Duration) bool { return c.gone },
				}}

				answer, err := asker.awaitAnswer(t.Context(), 2, sessionRequest{sha256.Sum256([]byte(key)), end})
				if took := time.Since(began); (err == nil) != c.answers || took != c.wait {
					t.Errorf("%s, end=%v: %v after %v", name, end, err, took)
				}
				if (answer.User == "anna") != (c.answers && !end) {
					t.Errorf("%s, end=%v: the user is %q", name, end, answer.User)
				}
				if ended := !owner.sessions.has(key, nil, time.Now()); ended != (c.answers && end) {
					t.Errorf("%s, end=%v: the session has ended: %v", name, end, ended)
				}
			})
		}
	}
}
