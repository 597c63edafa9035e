package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"maps"
	"sync"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
	"chronik/internal/server/admin"
)

// Limits of the sessions of a node. A new session above a limit ends the oldest one.
const (
	sessionLength     = 12 * time.Hour
	maxSessionsOfUser = 50
	maxSessions       = 10_000
)

var errSessionOver = errors.New("the session has ended: authenticate again")

// session is a login at the web console. The browser keeps its random key instead of the password.
type session struct {
	user         string
	began, until time.Time
	// verifiers are those of the password at the login; empty after a login with a token.
	verifiers string
}

// sessions has the sessions of a node by the hashes of their keys. So the time of a search reveals nothing about a key.
type sessions struct {
	mu  sync.Mutex
	all map[[sha256.Size]byte]session
}

// add returns the key of a new session.
func (s *sessions) add(one session) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[[sha256.Size]byte]session{}
	}
	maps.DeleteFunc(s.all, func(_ [sha256.Size]byte, old session) bool { return !one.began.Before(old.until) })
	s.makeRoom(maxSessionsOfUser, func(old session) bool { return old.user == one.user })
	s.makeRoom(maxSessions, func(session) bool { return true })
	key := rand.Text()
	s.all[sha256.Sum256([]byte(key))] = one
	return key
}

// makeRoom ends the oldest of the sessions that count, if their number is at the limit.
func (s *sessions) makeRoom(limit int, counts func(session) bool) {
	var oldest [sha256.Size]byte
	n := 0
	for hash, one := range s.all {
		if !counts(one) {
			continue
		}
		if n == 0 || one.began.Before(s.all[oldest].began) {
			oldest = hash
		}
		n++
	}
	if n >= limit {
		delete(s.all, oldest)
	}
}

// find returns a session, unless its time is over or its user has no longer the same password.
func (s *sessions) find(key string, users *metadata.Security, now time.Time) (session, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one, ok := s.all[sha256.Sum256([]byte(key))]
	samePassword := one.verifiers == "" || one.verifiers == verifiersOf(users, one.user)
	return one, ok && samePassword && now.Before(one.until)
}

func (s *sessions) end(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, sha256.Sum256([]byte(key)))
}

func (s *sessions) endAllOf(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.all, func(_ [sha256.Size]byte, one session) bool { return one.user == user })
}

// verifiersOf returns a text that changes with each new password of a user. It is never empty.
func verifiersOf(users *metadata.Security, name string) string {
	u := users.Users[name]
	if u == nil {
		return "no user"
	}
	return string(u.Verifiers[sasl.ScramSHA256].StoredKey) + " " + string(u.Verifiers[sasl.ScramSHA512].StoredKey)
}

// OpenSession implements admin.Access.
func (c *Clients) OpenSession(ctx context.Context, by admin.Credentials) (string, *acl.Client, error) {
	one := session{began: time.Now()}
	if by.Basic { // before the check, so that a password that is replaced during it gives no valid session
		one.verifiers = verifiersOf(c.opt.Metadata.Image().Security(), by.User)
	}
	by.CertUser, by.Session = "", ""
	client, err := c.Login(ctx, by)
	if err != nil {
		return "", nil, err
	}
	client.Until = earliest(client.Until, one.began.Add(sessionLength))
	one.user, one.until = client.User, client.Until
	return c.sessions.add(one), client, nil
}

// CloseSession implements admin.Access.
func (c *Clients) CloseSession(key string) { c.sessions.end(key) }
