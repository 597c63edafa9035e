package auth

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

func withPassword(user, storedKey string) *metadata.Security {
	verifiers := map[string]metadata.Verifier{sasl.ScramSHA512: {StoredKey: []byte(storedKey)}}
	return &metadata.Security{Users: map[string]*metadata.User{user: {Name: user, Verifiers: verifiers}}}
}

func (s *sessions) has(key string, users *metadata.Security, now time.Time) bool {
	one := s.get(sha256.Sum256([]byte(key)))
	return one.isValid(users, now)
}

// TestSessionEnds lists the events that end a session. The user of a token need not be known to the cluster.
func TestSessionEnds(t *testing.T) {
	began := time.Unix(1000, 0)
	users, nobody := withPassword("anna", "a"), &metadata.Security{}
	var s sessions
	open := func(user, verifiers string) string {
		return s.add(session{user: user, began: began, until: began.Add(time.Hour), verifiers: verifiers})
	}
	password, token := open("anna", verifiersOf(users, "anna", time.Time{})), open("bob", "")
	closed, disconnected := open("bob", ""), open("carl", "")
	s.end(sha256.Sum256([]byte(closed)))
	s.endAllOf("carl", &metadata.Security{}, time.Now())
	for _, c := range []struct {
		name, key string
		users     *metadata.Security
		age       time.Duration
		valid     bool
	}{
		{"the last second", password, users, time.Hour - time.Second, true},
		{"a token", token, nobody, 0, true},
		{"the time is over", password, users, time.Hour, false},
		{"a new password", password, withPassword("anna", "b"), 0, false},
		{"a deleted user", password, nobody, 0, false},
		{"a logout", closed, users, 0, false},
		{"a disconnected user", disconnected, users, 0, false},
		{"no key", "", users, 0, false},
	} {
		if valid := s.has(c.key, c.users, began.Add(c.age)); valid != c.valid {
			t.Errorf("%s: valid is %v", c.name, valid)
		}
	}
}

// TestSessionsAreBounded checks that many logins of one user end only the sessions of that user.
func TestSessionsAreBounded(t *testing.T) {
	var s sessions
	now := time.Unix(1000, 0)
	open := func(user string) string {
		now = now.Add(time.Second)
		return s.add(session{user: user, began: now, until: now.Add(sessionLength)})
	}
	valid := func(key string) bool { return s.has(key, nil, now) }
	other, first, second := open("bob"), open("anna"), open("anna")
	for range maxSessionsOfUser - 1 {
		open("anna")
	}
	if !valid(other) || valid(first) || !valid(second) {
		t.Errorf("valid: of another user %v, the first %v, the second %v", valid(other), valid(first), valid(second))
	}
	for i := 0; len(s.all) < maxSessions; i++ {
		s.all[[32]byte{byte(i), byte(i >> 8)}] = session{user: fmt.Sprint(i), began: now, until: now.Add(time.Hour)}
	}
	open("carl")
	if len(s.all) != maxSessions || valid(other) {
		t.Errorf("%d sessions; the oldest is valid: %v", len(s.all), valid(other))
	}
	now = now.Add(sessionLength)
	open("carl")
	if len(s.all) != 1 {
		t.Errorf("%d sessions are kept after their end", len(s.all)-1)
	}
}

func TestGroupsOfSessionsAreBounded(t *testing.T) {
	var s sessions
	now, large := time.Unix(1000, 0), acl.Groups(strings.Repeat("g", maxGroupsBytes/2))
	open := func(user string, groups acl.Groups) string {
		now = now.Add(time.Second)
		return s.add(session{user: user, groups: groups, began: now, until: now.Add(time.Hour)})
	}
	keys := []string{open("a", ""), open("b", large), open("c", large), open("d", "g\n")}
	for i, want := range []bool{true, false, true, true} {
		if s.has(keys[i], nil, now) != want {
			t.Errorf("session %d: valid is %v", i, !want)
		}
	}
}

func TestOnlyValidSessionsCount(t *testing.T) {
	var s sessions
	now, users := time.Now(), &metadata.Security{}
	s.add(session{user: "anna", until: now.Add(time.Hour)})
	s.add(session{user: "anna", until: now})
	s.add(session{user: "anna", until: now.Add(time.Hour), verifiers: "of a former password"})
	s.add(session{user: "ben", until: now.Add(time.Hour)})

	listed := len(s.list(1, users, now))
	if ended := s.endAllOf("anna", users, now); listed != 2 || ended != 1 || len(s.all) != 1 {
		t.Errorf("%d listed, %d ended, %d left", listed, ended, len(s.all))
	}
}
