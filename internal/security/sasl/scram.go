package sasl

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"chronik/internal/security/acl"
)

// Limits of the client's tokens. They bound the work of a login.
const (
	maxName  = 1024 // bytes of a user name, also in other mechanisms
	maxNonce = 1024
)

var (
	errWrongPassword = errors.New("wrong password")
	errUnknownUser   = errors.New("unknown user")
	errNoPassword    = errors.New("the user has no password")
	errExchangeOver  = errors.New("a token after the end of the authentication")
)

// scram is the server's side of SCRAM (RFC 5802), without channel binding.
//
//	client  n,,n=user,r=NONCE              the name
//	server  r=NONCE+MORE,s=SALT,i=4096
//	client  c=biws,r=NONCE+MORE,p=PROOF    proves that it knows the password
//	server  v=SIGNATURE                    proves that it knows the verifier
type scram struct {
	users     Users
	mechanism string
	step      int
	user      string
	known     bool
	verifier  Verifier
	header    string // the client's "n,,"
	own       string // the client's nonce
	nonce     string // the client's and the server's
	// auth is the text that both sides sign. It grows with each token.
	auth string
}

// NewScram begins a login with SCRAM-SHA-256 or SCRAM-SHA-512.
func NewScram(mechanism string, users Users) Exchange {
	return &scram{users: users, mechanism: mechanism}
}

func (s *scram) User() string       { return s.user }
func (s *scram) Groups() acl.Groups { return "" }
func (s *scram) Until() time.Time   { return time.Time{} }

func (s *scram) Next(_ context.Context, token []byte) (answer []byte, done bool, err error) {
	s.step++
	switch s.step {
	case 1:
		answer, err = s.first(string(token))
	case 2:
		answer, err = s.final(string(token))
		done = err == nil
	default:
		err = errExchangeOver
	}
	return answer, done, err
}

// first reads the name and returns the salt.
func (s *scram) first(msg string) ([]byte, error) {
	binding, rest, _ := strings.Cut(msg, ",")
	as, bare, ok := strings.Cut(rest, ",")
	switch {
	case !ok:
		return nil, errors.New("the first SCRAM message is malformed")
	case strings.HasPrefix(binding, "p="):
		return nil, errors.New("the client asks for channel binding, which Kafka does not have")
	case binding != "n" && binding != "y":
		return nil, errors.New("the first SCRAM message is malformed")
	}
	s.header = msg[:len(msg)-len(bare)]
	attrs := strings.Split(bare, ",")
	if strings.HasPrefix(attrs[0], "m=") {
		return nil, errors.New("the client asks for an unknown SCRAM extension")
	}
	if len(attrs) < 2 || !strings.HasPrefix(attrs[0], "n=") || !strings.HasPrefix(attrs[1], "r=") {
		return nil, errors.New("the first SCRAM message is malformed")
	}
	name, err := unescape(attrs[0][2:])
	if err != nil {
		return nil, err
	}
	s.user = name
	if as != "" && as != "a="+attrs[0][2:] {
		return nil, errors.New("the client asks to act as another user")
	}
	nonce := attrs[1][2:]
	if !validNonce(nonce) {
		return nil, errors.New("the client's nonce is malformed")
	}
	s.own, s.nonce = nonce, nonce+rand.Text()
	s.verifier = unknown(s.users, s.mechanism, name) // always, so that both cases take the same time
	if v, ok := s.users.Verifier(s.mechanism, name); ok {
		s.verifier, s.known = v, true
	}
	answer := fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString(s.verifier.Salt),
		s.verifier.Iterations)
	s.auth = bare + "," + answer
	return []byte(answer), nil
}

// final checks the client's proof.
func (s *scram) final(msg string) ([]byte, error) {
	at := strings.LastIndex(msg, ",p=")
	if at < 0 {
		return nil, errors.New("the last SCRAM message is malformed")
	}
	unsigned := msg[:at]
	proof, err := base64.StdEncoding.DecodeString(msg[at+3:])
	if err != nil {
		return nil, errors.New("the client's proof is malformed")
	}
	binding, rest, _ := strings.Cut(unsigned, ",")
	nonce, _, _ := strings.Cut(rest, ",") // extensions may follow
	if binding != "c="+base64.StdEncoding.EncodeToString([]byte(s.header)) {
		return nil, errors.New("the last SCRAM message has another header than the first")
	}
	// librdkafka before 2.6.1 puts its own nonce in front once more.
	if nonce != "r="+s.nonce && nonce != "r="+s.own+s.nonce {
		return nil, errors.New("the last SCRAM message has another nonce")
	}
	h := hashes[s.mechanism]
	s.auth += "," + unsigned
	valid := append(s.users.Old(s.mechanism, s.user), s.verifier)
	right := slices.IndexFunc(valid, func(v Verifier) bool { return proves(h, v, s.auth, proof) })
	switch {
	case !s.known:
		return nil, whyNoVerifier(s.users, s.user)
	case right < 0:
		return nil, errWrongPassword
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(mac(h, valid[right].ServerKey, s.auth))), nil
}

// proves reports whether the proof was made with the key that belongs to the verifier.
func proves(h func() hash.Hash, v Verifier, auth string, proof []byte) bool {
	key := mac(h, v.StoredKey, auth)
	if len(proof) != len(key) {
		return false
	}
	subtle.XORBytes(key, key, proof)
	return hmac.Equal(digest(h, key), v.StoredKey)
}

// validNonce reports whether a client's nonce consists of printable characters without a comma.
func validNonce(s string) bool {
	if s == "" || len(s) > maxNonce {
		return false
	}
	return strings.IndexFunc(s, func(r rune) bool { return r < '!' || r > '~' || r == ',' }) < 0
}

// unescape returns a user name from its form in SCRAM, where "=2C" is a comma and "=3D" an equals sign.
func unescape(s string) (string, error) {
	name := strings.ReplaceAll(strings.ReplaceAll(s, "=2C", ","), "=3D", "=")
	if strings.Count(s, "=") != strings.Count(s, "=2C")+strings.Count(s, "=3D") {
		return "", errors.New("the user name is malformed: an equals sign must be written as =3D")
	}
	return name, checkName(name)
}

// checkName refuses names that no user can have.
func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("the user name is empty")
	case len(name) > maxName:
		return fmt.Errorf("the user name has %d bytes, at most %d are allowed", len(name), maxName)
	case !utf8.ValidString(name) || bytes.IndexByte([]byte(name), 0) >= 0:
		return errors.New("the user name is not text")
	}
	return nil
}
