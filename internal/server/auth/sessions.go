package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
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
	// maxGroupsBytes bounds the groups of all sessions.
	maxGroupsBytes = 64 << 20
)

var errSessionOver = errors.New("the session has ended: authenticate again")

// session is a login at the web console. The browser keeps its random key instead of the password.
type session struct {
	user         string
	profile      sasl.Profile
	groups       acl.Groups
	began, until time.Time
	// verifiers are those of the password at the login; empty after a login with a token.
	verifiers string
}

// isValid reports whether the session has time left, and its user still has the same password.
func (s *session) isValid(users *metadata.Security, now time.Time) bool {
	return now.Before(s.until) && (s.verifiers == "" || s.verifiers == verifiersOf(users, s.user, now))
}

// sessionHash is the hash of a session's key.
type sessionHash = [sha256.Size]byte

// sessions has the sessions of a node by the hashes of their keys. So the time of a search reveals nothing about a key.
type sessions struct {
	mu  sync.Mutex
	all map[sessionHash]session
}

// add returns the key of a new session.
func (s *sessions) add(one session) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[sessionHash]session{}
	}
	maps.DeleteFunc(s.all, func(_ sessionHash, old session) bool { return !one.began.Before(old.until) })
	s.makeRoom(maxSessionsOfUser, func(old session) bool { return old.user == one.user })
	s.makeRoom(maxSessions, func(session) bool { return true })
	for s.groupsBytes()+len(one.groups) > maxGroupsBytes {
		s.makeRoom(1, func(old session) bool { return old.groups != "" })
	}
	key := rand.Text()
	s.all[sha256.Sum256([]byte(key))] = one
	return key
}

func (s *sessions) groupsBytes() (n int) {
	for _, one := range s.all {
		n += len(one.groups)
	}
	return n
}

// makeRoom ends the oldest of the sessions that count, if their number is at the limit.
func (s *sessions) makeRoom(limit int, counts func(session) bool) {
	var oldest sessionHash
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

// get returns a session. If there is none, the result is never valid.
func (s *sessions) get(hash sessionHash) session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[hash]
}

func (s *sessions) end(hash sessionHash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, hash)
}

// endAllOf returns the number of the user's sessions that were still valid.
func (s *sessions) endAllOf(user string, users *metadata.Security, now time.Time) (ended int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for hash, one := range s.all {
		if one.user != user {
			continue
		}
		delete(s.all, hash)
		if one.isValid(users, now) {
			ended++
		}
	}
	return ended
}

// verifiersOf returns a text that changes whenever a password of a user begins or ends. It is never empty.
func verifiersOf(users *metadata.Security, name string, now time.Time) string {
	u := users.Users[name]
	if u == nil {
		return "no user"
	}
	keys := slices.Concat(u.Verifiers[sasl.ScramSHA256].StoredKey, u.Verifiers[sasl.ScramSHA512].StoredKey)
	for _, old := range u.OldPasswords(now) {
		keys = fmt.Append(keys, old.Until)
	}
	return fmt.Sprintf("%x", sha256.Sum256(keys))
}

// OpenSession implements admin.Access.
func (c *Clients) OpenSession(ctx context.Context, by admin.Credentials) (string, *acl.Client, error) {
	if !by.Basic && by.Token == "" {
		return "", nil, admin.ErrNoLogin
	}

	one := session{began: time.Now()}
	if by.Basic { // before the check, so that a password that is replaced during it gives no valid session
		one.verifiers = verifiersOf(c.opt.Metadata.Image().Security(), by.User, one.began)
	}
	by.CertUser, by.Session = "", ""
	client, err := c.Login(ctx, by)
	if err != nil {
		return "", nil, err
	}
	client.Until = earliest(client.Until, one.began.Add(sessionLength))
	one.user, one.groups, one.until = client.User, client.Groups, client.Until
	return c.keep(one), client, nil
}

// CloseSession implements admin.Access.
func (c *Clients) CloseSession(ctx context.Context, key string) error {
	_, err := c.askOwner(context.WithoutCancel(ctx), key, true)
	if owner, ok := errors.AsType[silentOwnerError](err); ok {
		return fmt.Errorf("this browser is signed out, but node %d has the session, and has not confirmed its end: "+
			"a copy of the cookie can work until that node restarts, or until 'chronik user disconnect'", owner.node)
	}
	return nil
}
