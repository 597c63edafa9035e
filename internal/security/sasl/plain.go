package sasl

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"chronik/internal/security/acl"
)

// maxRemembered is how many successful checks a node remembers. Each takes less than 100 bytes.
const maxRemembered = 50_000

// Passwords checks passwords that clients send. A check takes up to 15 ms of processor time. Therefore one check runs
// at a time, and a successful one is remembered. All methods are safe for concurrent use.
type Passwords struct {
	// key makes the hashes of remembered passwords useless outside this process.
	key []byte
	// turn has room for the check that runs.
	turn chan struct{}
	// lanes let one check of each client address wait for the turn. So a client that guesses passwords on many
	// connections delays the others by one check at most. Addresses share the lanes.
	lanes [256]chan struct{}
	seed  maphash.Seed

	mu   sync.Mutex
	seen map[[sha256.Size]byte]struct{}
}

// NewPasswords returns a Passwords that remembers nothing yet.
func NewPasswords() *Passwords {
	p := &Passwords{
		key:  make([]byte, sha256.Size),
		turn: make(chan struct{}, 1),
		seed: maphash.MakeSeed(),
		seen: map[[sha256.Size]byte]struct{}{},
	}
	_, _ = rand.Read(p.key) // never fails
	for i := range p.lanes {
		p.lanes[i] = make(chan struct{}, 1)
	}
	return p
}

// Check returns nil if the password is right. addr is the client's address. The text of the error is for the log.
func (p *Passwords) Check(ctx context.Context, users Users, addr, user, password string) error {
	mechanism := ScramSHA256 // its check is the faster one
	v, known := users.Verifier(mechanism, user)
	if !known {
		if v, known = users.Verifier(ScramSHA512, user); known {
			mechanism = ScramSHA512
		} else {
			v = unknown(users, mechanism, user)
		}
	}
	// When a password ends, the keys and so the hash are other ones.
	var keys [][]byte
	for _, valid := range append(users.Old(mechanism, user), v) {
		keys = append(keys, valid.StoredKey)
	}
	id := [sha256.Size]byte(mac(sha256.New, mac(sha256.New, p.key, string(slices.Concat(keys...))), password))
	if p.remembers(id) {
		return nil
	}
	right, err := p.check(ctx, addr, func() bool {
		key := v.storedKeyOf(mechanism, password)
		return slices.ContainsFunc(keys, func(valid []byte) bool { return hmac.Equal(key, valid) })
	})
	switch {
	case err != nil:
		return err
	case !known:
		return whyNoVerifier(users, user)
	case !right:
		return errWrongPassword
	}
	p.remember(id)
	return nil
}

// check runs f when it is the turn of this address.
func (p *Passwords) check(ctx context.Context, addr string, f func() bool) (bool, error) {
	for _, c := range []chan struct{}{p.lane(addr), p.turn} {
		select {
		case c <- struct{}{}:
			defer func() { <-c }()
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return f(), nil
}

func (p *Passwords) lane(addr string) chan struct{} {
	return p.lanes[maphash.String(p.seed, addr)%uint64(len(p.lanes))]
}

func (p *Passwords) remembers(id [sha256.Size]byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.seen[id]
	return ok
}

func (p *Passwords) remember(id [sha256.Size]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.seen) >= maxRemembered {
		for old := range p.seen { // any one: its client pays one check
			delete(p.seen, old)
			break
		}
	}
	p.seen[id] = struct{}{}
}

// plain is the server's side of PLAIN (RFC 4616): one token with the name and the password.
type plain struct {
	passwords *Passwords
	users     Users
	addr      string
	user      string
	over      bool
}

// NewPlain begins a login with PLAIN. addr is the client's address.
func NewPlain(passwords *Passwords, users Users, addr string) Exchange {
	return &plain{passwords: passwords, users: users, addr: addr}
}

func (p *plain) User() string       { return p.user }
func (p *plain) Groups() acl.Groups { return "" }
func (p *plain) Until() time.Time   { return time.Time{} }

func (p *plain) Next(ctx context.Context, token []byte) (answer []byte, done bool, err error) {
	if p.over {
		return nil, false, errExchangeOver
	}
	p.over = true
	parts := bytes.Split(token, []byte{0})
	if len(parts) != 3 {
		return nil, false, errors.New("the PLAIN message is malformed")
	}
	name := string(parts[1])
	if err := checkName(name); err != nil {
		return nil, false, err
	}
	p.user = name
	if as := string(parts[0]); as != "" && as != name {
		return nil, false, errors.New("the client asks to act as another user")
	}
	if err := p.passwords.Check(ctx, p.users, p.addr, name, string(parts[2])); err != nil {
		return nil, false, err
	}
	return nil, true, nil
}
